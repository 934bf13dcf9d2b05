/** Where the spellings of 0.1 end, and today's begin. */

import test from 'ava'
import { currentArguments } from '../../src/compat/command-line.ts'
import { oneWaysOf } from '../../src/compat/one-way.ts'
import { currentOptions } from '../../src/compat/options.ts'
import { newKeyPair } from '../../src/index.ts'
import { simulate } from '../../src/sim/index.ts'
import { libraryOf, messageResult, nodeStatus, peerView, runFake } from '../cli/fake-io.ts'

test('send() uses the 0.1 signature (peer, verb, body) only if the current signature does not match', async (t) => {
  const got: unknown[] = []
  await using sim = await simulate({
    seed: 1,
    nodes: ['alpha', 'bravo', 'charlie'],
    setup(node, name) {
      for (const verb of ['bravo', 'mail']) node.handle(verb, (body) => got.push([name, verb, body]))
    },
  })
  const alpha = sim.node('alpha')
  await sim.settle(alpha.send('bravo', 'mail', { to: 'charlie' }))
  await sim.settle(alpha.send('bravo', 'mail', { to: 'charlie' }, {}))
  await sim.settle(alpha.send('bravo', 'mail', { to: 'ann@example.org' }))
  await sim.settle(alpha.send('bravo', 'mail'))
  t.deepEqual(got, [
    ['charlie', 'bravo', 'mail'],
    ['bravo', 'mail', { to: 'charlie' }],
    ['bravo', 'mail', { to: 'ann@example.org' }],
    ['bravo', 'mail', undefined],
  ])
  await t.throwsAsync(alpha.send('bravo', 'mail', { to: 'gone' }), { message: /no such peer/ })
  await t.throwsAsync(alpha.send('mail', 'text'), { message: /option "to"/ })
  await t.throwsAsync(alpha.send('bravo', 'mail', 1, { signal: AbortSignal.abort() }), { code: 'ABORTED' })
})

test('request() on a node without peers fails with an error that mentions PEERS_PATH', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha'] })
  await t.throwsAsync(sim.node('alpha').request('bravo', 'greet'), { message: /PEERS_PATH/ })
})

test('the result of client.message() counts a lost attempt in its attempts field', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha'] })
  const client = await sim.client('alpha')
  t.is((await sim.settle(client.message('one'))).attempts, 1)
  sim.setFaults({ loss: 1 })
  sim.after(100, () => sim.setFaults({ loss: 0 }))
  t.like(await sim.settle(client.message('two', { timeout: 200 })), { attempts: 2, id: `${client.name}/2` })
})

test('the 0.1 option key is ignored with an invitation, and otherwise throws CONFIG with a migration hint', (t) => {
  const cure = { code: 'CONFIG', message: /zmqnet keys migrate/ }
  t.deepEqual(currentOptions({ key: 'a.key', invite: 'a.invite', sameHost: true }), { invite: 'a.invite' })
  t.throws(() => currentOptions({ key: 'a.key' }), cure)
  t.deepEqual(currentArguments(['serve', '--key', 'a.key'], { ZMQNET_INVITE: 'a.invite' }), ['serve'])
  t.throws(() => currentArguments(['serve', '--key=a.key'], {}), cure)
  t.throws(() => currentArguments(['-p', 'mesh.json', 'keys', 'new'], {}), cure)
  t.throws(newKeyPair, cure)
})

test('currentArguments translates 0.1 command lines, and leaves the message text of send unchanged', (t) => {
  const translated = (line: string): string => currentArguments(line.split(' '), {}).join(' ')
  t.is(translated('keys revoke -n ops --client'), 'keys revoke ops')
  t.is(translated('status -wi 1s'), 'status -w -i 1s')
  for (const line of ['send keys new', 'send -- --key -c5 --no-same-host']) t.is(translated(line), line)
})

test('send --delay and status --interval set how long the command sleeps', async (t) => {
  const library = libraryOf({
    message: async () => messageResult(),
    status: async () => nodeStatus('bravo', []),
  })
  for (const line of ['send -n bravo -d 7s hello', 'status -n bravo -w -i 7s']) {
    const waited: number[] = []
    await runFake(line.split(' '), {
      library,
      onSleep(ms, io) {
        waited.push(ms)
        io.interruptBy('SIGINT')
      },
    })
    t.deepEqual(waited, [7000])
  }
})

test('oneWaysOf lists the node pairs whose link works in only one direction', (t) => {
  const alpha = nodeStatus('alpha', [peerView('bravo'), peerView('charlie')])
  const bravo = nodeStatus('bravo', [peerView('alpha', { link: 'down' })])
  t.deepEqual(oneWaysOf([alpha, bravo]), [{ sees: 'alpha', seen: 'bravo' }])
})
