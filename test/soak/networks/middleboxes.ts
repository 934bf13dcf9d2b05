/** What stands between the hosts of a shape: address translation, firewalls, proxies and health checks. */

import { fileURLToPath } from 'node:url'
import { type Host, MEMBERS, type Network, outerIpOf, ROUTER_IP, SECOND_IP, VIRTUAL_IP } from './network.ts'

const HEALTH_CHECK = fileURLToPath(new URL('./health-check.js', import.meta.url))

export function addSecondAddress(network: Network): void {
  network.run('alpha', ['ip', 'address', 'add', `${SECOND_IP}/24`, 'dev', 'eth0'])
}

/** Each connection to the virtual address goes to a random member, as with a ClusterIP of Kubernetes. */
export function routeVirtualAddress(network: Network): void {
  const targets = MEMBERS.map((member, index) => `${index} : ${network.ipOf(member)}`)
  const choice = `numgen random mod ${MEMBERS.length} map { ${targets.join(', ')} }`
  translate(network, [`ip daddr ${VIRTUAL_IP} tcp dport 7001 dnat to ${choice}`])
}

/** As `docker run -p 17001:7001` on three machines: members reach each other only at the published ports. */
export function publishPorts(network: Network): void {
  const toRule = (member: Host) =>
    `ip daddr ${outerIpOf(member)} tcp dport 17001 dnat to ${network.ipOf(member)}:7001`
  translate(network, MEMBERS.map(toRule))
  for (const member of MEMBERS) {
    const allowed = `{ ${ROUTER_IP}, 127.0.0.0/8, ${network.ipOf(member)} }`
    dropIncoming(network, member, `tcp dport 7001 ip saddr != ${allowed}`)
  }
}

export function allowOnlyOutbound(network: Network): void {
  dropIncoming(network, 'charlie', 'iifname eth0 tcp dport 7001')
}

export function startBalancer(network: Network): void {
  const servers = MEMBERS.map((member) => `server ${member} ${network.ipOf(member)}:7001 check inter 2s`)
  startProxy(network, 'router', {
    listen: [`bind ${ROUTER_IP}:7001`, 'balance roundrobin', 'option redispatch', 'retries 3', ...servers],
  })
}

/** The clients can reach only the balancer. */
export function hideBehindBalancer(network: Network): void {
  startBalancer(network)
  for (const member of MEMBERS) dropIncoming(network, member, `ip saddr ${network.ipOf('app')}`)
}

/** As Istio: a proxy on the same host accepts each outgoing connection, and then dials its destination. */
export function startSidecars(network: Network): void {
  for (const member of MEMBERS) {
    // The proxy has another user, so that its own connections are not redirected.
    startProxy(network, member, {
      global: ['uid 1337'],
      listen: ['bind 127.0.0.1:15001', 'retries 0', 'server original 0.0.0.0'],
    })
    const redirect = 'meta skuid 0 tcp dport 7001 redirect to :15001'
    setChains(network, member, 'ip', { 'nat hook output priority -100': [redirect] })
  }
}

export function startHealthCheck(network: Network): void {
  network.start('router', [process.execPath, HEALTH_CHECK, ...MEMBERS.map((member) => network.ipOf(member))])
}

function translate(network: Network, rules: readonly string[]): void {
  setChains(network, 'router', 'ip', {
    'nat hook prerouting priority -100': rules,
    'nat hook postrouting priority 100': ['ct status dnat masquerade'],
  })
}

function dropIncoming(network: Network, host: Host, match: string): void {
  setChains(network, host, 'inet', { 'filter hook input priority 0': [`${match} drop`] })
}

/** Replaces the rules of a host in one transaction. `chains` has the rules for each type of chain. */
function setChains(
  network: Network,
  host: Host | 'router',
  family: 'ip' | 'inet',
  chains: Readonly<Record<string, readonly string[]>>,
): void {
  const table = `table ${family} shape`
  const texts = Object.entries(chains).map(
    ([type, rules], index) => `chain c${index} { type ${type}; ${rules.join('; ')}; }`,
  )
  const script = [table, `flush ${table}`, `${table} {`, ...texts, '}', ''].join('\n')
  network.run(host, ['nft', '-f', network.write(`${host}.nft`, script)])
  // A healthy mesh would pass some shapes without their rules.
  const ruleset = network.run(host, ['nft', 'list', 'ruleset'])
  if (!ruleset.includes(table)) throw new Error(`nft has set no rules on ${host}`)
}

/** HAProxy, with the timeouts of Debian's haproxy.cfg. */
function startProxy(network: Network, host: Host | 'router', { global = [], listen }): void {
  const lines = [
    ...['global', 'maxconn 200', 'nbthread 1', ...global],
    ...['listen mesh', 'mode tcp', 'timeout connect 5s', 'timeout client 50s', 'timeout server 50s'],
    ...listen,
  ]
  network.start(host, ['haproxy', '-db', '-f', network.write(`${host}.haproxy`, `${lines.join('\n')}\n`)])
}
