/** Which needs a scope meets, and which scopes an authority signs. */

import test from 'ava'
import { compileAllowList } from '../../../src/core/security/allow.ts'
import { scopeRefusal } from '../../../src/core/security/scopes.ts'
import { MAX_TEXT_BYTES } from '../../../src/core/wire/limits.ts'
import { FilterIndex, validateFilter } from '../../../src/features/topics/protocol/filters.ts'
import { Authority } from '../../../src/keys/authority.ts'
import { readInvite } from '../../../src/keys/invite.ts'

const refusal = (scopes, needs, allow = []) =>
  scopeRefusal({ from: 'till', scopes, allows: compileAllowList(allow) }, needs)
const permits = (kind, scope, name) => refusal({ [kind]: [scope] }, [{ kind, name }]) === undefined

function namesOf(levels: string[], depth: number): string[] {
  if (depth === 1) return levels
  return [...levels, ...namesOf(levels, depth - 1).flatMap((rest) => levels.map((top) => `${top}/${rest}`))]
}

test('J2: a subscribe scope permits a filter only if it matches every topic that the filter matches', (t) => {
  const isValid = (name) => validateFilter(name) === undefined
  const topics = namesOf(['a', 'b', ''], 4).filter(isValid)
  const matches = namesOf(['a', '', '+', '#'], 3)
    .filter(isValid)
    .map((filter) => {
      const tree = new FilterIndex()
      tree.add(filter, { name: 'x' })
      return { filter, all: new Set(topics.filter((topic) => tree.match(topic).length > 0)) }
    })
  const wrong = matches.flatMap((scope) =>
    matches
      .filter(
        ({ filter, all }) =>
          permits('subscribe', scope.filter, filter) !== [...all].every((one) => scope.all.has(one)),
      )
      .map(({ filter }) => `${scope.filter} ${filter}`),
  )
  // The empty topic is not valid, so these two match the same. The scope is then too strict.
  t.deepEqual(wrong, ['/+/# /#', '+/+/# /#'])
})

test('even the subscribe scope "#" refuses an invalid or reserved filter', (t) => {
  for (const name of ['$SYS/a', '$share/g/a', '', 'a/#/b', 'a+', '\ud83d', undefined, 7, ['a'], {}])
    t.regex(refusal({ subscribe: ['#'] }, [{ kind: 'subscribe', name }]), /the name is not valid/)
})

test('scopes compare names literally, without case folding, Unicode normalization or wildcards in key prefixes', (t) => {
  for (const key of ['caf\u00e9/', 'caf\u00e9/😀', 'caf\u00e9/../x'])
    t.true(permits('read', 'caf\u00e9/', key))
  for (const key of ['cafe\u0301/', 'Caf\u00e9/', 'caf\u00e9', '/caf\u00e9/', ''])
    t.false(permits('read', 'caf\u00e9/', key))
  t.false(permits('read', 'a/#', 'a/b'))
  t.false(permits('publish', 'caf\u00e9/#', 'cafe\u0301/a'))
})

test('a scope permits only its own kind of operation, except that write includes read', (t) => {
  const kinds = ['publish', 'subscribe', 'read', 'write']
  const met = (scope) => kinds.filter((kind) => !refusal({ [scope]: ['a'] }, [{ kind, name: 'a' }]))
  t.deepEqual(kinds.map(met), [['publish'], ['subscribe'], ['read'], ['read', 'write']])
  t.deepEqual(met('group'), [])
})

test('scopeRefusal refuses a request that declares no topic or key to check', (t) => {
  t.regex(refusal({ publish: ['#'] }, []), /no scope permits this request/)
})

test('the message of scopeRefusal is printable and fits into a REJECT, even for the longest name', (t) => {
  for (const letter of ['\u2028', "'", '€']) {
    const text = refusal({}, [{ kind: 'publish', name: letter.repeat(1024) }])
    t.true(Buffer.byteLength(text) < MAX_TEXT_BYTES - 64 && !text.includes('\u2028'))
  }
})

function certificateOf(options) {
  const { line } = Authority.create('shop').invite('till', { client: true, ...options })
  const { allow, scopes } = readInvite('client', { invite: line }, {}).certificate
  return { allow, scopes }
}

test('an invitation with scopes has an empty allow list by default, and its certificate stores both', (t) => {
  t.deepEqual(certificateOf({}), { allow: ['message', 'status', 'services'], scopes: undefined })
  t.deepEqual(certificateOf({ read: ['a/'] }), { allow: [], scopes: { read: ['a/'] } })
  t.deepEqual(certificateOf({ publish: [] }), { allow: [], scopes: { publish: [] } })
  t.deepEqual(certificateOf({ write: ['a/'], allow: ['store.read', 'z*'] }).allow, ['store.read', 'z*'])
})

test('Authority.invite throws CONFIG for invalid, redundant or oversized scopes, and records no invitation', (t) => {
  const authority = Authority.create('shop')
  const many = (count, length) => Array.from({ length: count }, (_, index) => `${index}`.padEnd(length, 'x'))
  for (const [options, message] of [
    [{ client: false, read: ['a'] }, /scopes are for clients/],
    [{ read: 'a/' }, /"read" must be a list of strings/],
    [{ read: ['flags/*'] }, /a prefix has no wildcard/],
    [{ publish: ['shop.*'] }, /the wildcards are/],
    [{ read: [7] }, /it is number/],
    [{ write: [''] }, /--write '' is not valid: it is empty/],
    [{ read: ['\ud83d'] }, /lone surrogate/],
    [{ publish: ['a/#/b'] }, /# is only allowed as the last level/],
    [{ subscribe: ['$SYS/#'] }, /reserved/],
    [{ publish: ['a'], allow: ['publish'] }, /"publish" in --allow permits all that --publish/],
    [{ subscribe: ['a'], allow: ['greet', '*'] }, /"\*" in --allow/],
    [{ subscribe: ['a'], allow: ['zmqnet.subscribe'] }, /in --allow permits all/],
    [{ read: ['a'], allow: ['store.read'] }, /in --allow permits all/],
    [{ read: ['a'], allow: ['store.write'] }, /in --allow permits all/],
    [{ write: ['a'], allow: ['zmqnet.store.*'] }, /in --allow permits all/],
    [{ read: many(17, 3), write: many(16, 3) }, /33 scopes, and the limit is 32/],
    [{ read: many(32, 120) }, /the limit is 4096/],
    [{ allow: many(400, 10) }, /the limit is 4096/],
  ])
    t.throws(() => authority.invite('till', { client: true, ...options }), { code: 'CONFIG', message })
  t.deepEqual(authority.list().invited, [])
})
