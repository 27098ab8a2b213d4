import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { LIMITED_PREFIXES_MAX } from '../../../server/base/tenant-limits.ts'
import { mergeTokens, NO_TOKENS, tokenState, withFileTokens } from '../../../server/base/tokens.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { Group } from './group.ts'

const test = suite('token table')

const token = (name, more = {}) => ({ name, role: 'writer', hash: hashToken(name), ...more })
const admin = (name, more = {}) => token(name, { role: 'admin', ...more })

function masters(rules = {}) {
  const group = new Group({ replicas: 2 })
  group.begin()
  group.rules = { ...group.rules, current: { ...RULES[3], ...rules } }
  const ask = action => group.pass(1).ask({ type: 'tokens', action })
  const list = () => group.first.machine.tokens.list()
  const stored = entry => list().entries.find(({ hash }) => hash === entry.hash) ?? entry
  const terms = { op: 'revoke', fileAdmins: [], force: false, actor: 'a' }
  return {
    ...{ group, ask, list },
    create: entry => ask({ op: 'create', entry, actor: 'a' }),
    revoke: (entry, more = {}) => ask({ ...terms, entries: [stored(entry)], ...more }),
  }
}

const validIn = entries =>
  entries.filter(one => tokenState(one, 0) === 'valid').map(one => one.name)

test('a retry changes nothing, and a name is free again once revoked', () => {
  const { create, revoke } = masters()
  const second = token('app', { hash: hashToken('second') })
  assert.equal([create(token('app')).revision, create(token('app')).revision], [1, 1])
  assert.match(create(second).detail, 'already exists')
  assert.equal([revoke(token('app')).revision, revoke(token('app')).revision], [2, 2])
  assert.match(create(token('app')).detail, 'used before')
  assert.is(create(second).revision, 3)
})

test('the last admin is kept, counting tokens files and expiry', () => {
  const { create, revoke, group } = masters()
  const fileAdmins = [admin('root')]
  assert.match(revoke(admin('root'), { fileAdmins }).detail, 'last admin')
  create(admin('temporary', { expiresAt: group.wallMs + 60_000 }))
  assert.match(revoke(admin('root'), { fileAdmins }).detail, 'expire earlier')
  create(admin('ops'))
  assert.is(revoke(admin('root'), { fileAdmins }).type, 'tokens')
  assert.is(revoke(admin('ops'), { fileAdmins }).type, 'refused', 'root was revoked meanwhile')
  assert.is(revoke(admin('ops'), { force: true }).type, 'tokens')
})

test('no old copy brings a token back, even after its entry was forgotten', () => {
  const { create, revoke, list, ask, group } = masters({ tokenEntriesKept: 3 })
  create(token('kept'))
  const copies = [NO_TOKENS]
  for (const name of 'abcdef') {
    create(token(name))
    copies.push(list())
    revoke(token(name))
    group.replicas[1].restart()
  }
  assert.is(list().entries.length, 3)
  for (const copy of copies) {
    ask({ op: 'merge', entries: copy.entries })
    for (const merged of [list(), mergeTokens(copy, list()), mergeTokens(list(), copy)]) {
      assert.equal(validIn(merged.entries), ['kept'])
    }
  }
  assert.equal(group.replicas[1].dump(), group.first.dump())
})

test("revoking a file's token covers other hashes under its name", () => {
  const { revoke, list } = masters()
  revoke(token('app'))
  const file = [token('app', { hash: hashToken('elsewhere') }), token('other')]
  assert.equal(validIn(withFileTokens(list().entries, file)), ['other'])
})

test('the limit counts valid tokens only', () => {
  const { create, revoke } = masters({ validTokensMax: 1 })
  create(token('a'))
  assert.match(create(token('b')).detail, 'limit')
  revoke(token('a'))
  assert.is(create(token('b')).type, 'tokens')
})

test('permissions enter the log only from cluster version 7 on, and never change', () => {
  const entry = token('app', { permissions: [{ access: 'read', prefix: 'a' }] })
  const old = masters(RULES[6])
  const restored = { ...entry, created: { at: 1, by: 'a' } }
  for (const reply of [old.create(entry), old.ask({ op: 'merge', entries: [restored] })])
    assert.match(reply.detail, 'cluster version 7')
  const { create, list } = masters(RULES[7])
  assert.equal([create(entry).revision, create(entry).revision], [1, 1])
  assert.match(create(token('app')).detail, 'used before')
  assert.equal(list().entries[0].permissions, entry.permissions)
})

test('limits enter the log only from cluster version 7 on, and the later list wins', () => {
  const limit = amounts => ({ op: 'limit', limits: { kind: 'token', name: 'app', ...amounts } })
  const merge = (at, entries = []) => ({ op: 'mergeLimits', list: { at, entries } })
  for (const action of [limit({ watchers: 1 }), merge(1)])
    assert.match(masters(RULES[6]).ask(action).detail, 'cluster version 7')
  const { ask, list, create } = masters(RULES[7])
  ask(limit({ watchers: 1, connections: 2 }))
  const earlier = list()
  ask(limit({ watchers: 0, callsPerSecond: 3 }))
  create(token('other'))
  const entries = [{ kind: 'token', name: 'app', callsPerSecond: 3, connections: 2 }]
  ask(merge(earlier.limits.at))
  assert.equal(list().limits.entries, entries)
  for (const copies of [
    [earlier, list()],
    [list(), earlier],
    [NO_TOKENS, list()],
  ])
    assert.equal(mergeTokens(...copies).limits.entries, entries)
  ask(merge(list().limits.at + 1))
  assert.equal(list().limits.entries, [])
})

test('only so many prefixes have a quota', () => {
  const { ask } = masters(RULES[7])
  const set = (name, quota = 1) => ask({ op: 'limit', limits: { kind: 'prefix', name, quota } })
  for (let at = 0; at < LIMITED_PREFIXES_MAX; at++) set(`p${at}`)
  assert.match(set('more').detail, 'at most 100')
  assert.equal([set('p0', 0).type, set('more').type], ['tokens', 'tokens'])
})

test('a keyspace token never gains a keyspace', () => {
  const entry = token('etcd', { role: 'keyspace', keyspaces: [{ name: 'shop', id: 70 }] })
  const current = masters(RULES[6])
  assert.equal([current.create(entry).revision, current.create(entry).revision], [1, 1])
  assert.equal(current.list().entries[0].keyspaces, entry.keyspaces)
  const other = { ...entry, keyspaces: [{ name: 'bank', id: 71 }] }
  assert.match(current.create(other).detail, 'used before')
})

test.run()
