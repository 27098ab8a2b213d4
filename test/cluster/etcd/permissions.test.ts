// Random calls by random users, on a front and on a real etcd with authentication. Where etcd 3.5.16
// skips a check that later releases make, the verdict is that of calls in which it makes the check.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Rights } from '../../../server/base/rights.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { spanOfPrefix } from '../../../server/shardkv/keyspaces/calls.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { ETCDCTL, hasEtcd, startRealEtcd } from '../../support/etcd/real-etcd.ts'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'
import { until } from '../../support/until.ts'

const test = suite('permissions')
const SEED = Number(process.env.SEED ?? 1)
const random = new Random(SEED, 'permissions')
const PREFIXES = ['', 'a', 'b', 'c', 'a/', 'a/1', 'b/', 'b0']
const KEYS = ['0', 'a', 'a/', 'a/1', 'a/12', 'a/2', 'a0', 'b', 'b/1', 'b0', 'b01', 'c', 'c/1', 'd']
const LEASES = [1n, 2n, 3n, 4n]
const EVERYTHING = { key: '\0', range_end: '\0' }
const DENIED = /permission denied/
const grants = (...lines) => lines.map(([access, prefix]) => ({ access, prefix }))
const PERMISSIONS = [
  grants(['read', '']),
  grants(['write', '']),
  grants(['readwrite', 'a'], ['readwrite', 'b']),
  grants(['readwrite', 'a/'], ['read', 'b'], ['write', 'c']),
  ...Array.from({ length: 5 }, () =>
    Array.from({ length: random.between(1, 4) }, (_, at) => ({
      access: random.pick(['read', 'write', 'readwrite', 'readwrite']),
      prefix: PREFIXES[1 + ((random.between(0, 1) + 2 * at) % 7)],
    })).filter((one, at, all) => all.findIndex(({ prefix }) => prefix === one.prefix) === at),
  ),
]
const tokens = new Map()
const listeners = new Set()
let rig: Awaited<ReturnType<typeof startFrontCluster>>
let etcd: Awaited<ReturnType<typeof startRealEtcd>>
let users: Awaited<ReturnType<typeof logIn>>[]

const etcdctl = (...words) => promisify(execFile)(ETCDCTL, ['--endpoints', etcd.url, ...words])

async function addUser(name, permissions) {
  await etcdctl('user', 'add', `${name}:secret`)
  if (permissions !== undefined) await etcdctl('role', 'add', name)
  for (const { access, prefix } of permissions ?? [])
    await etcdctl('role', 'grant-permission', name, access, prefix, '--prefix')
  await etcdctl('user', 'grant-role', name, name)
  const keyspaces = [{ name: 'default', id: 1 }]
  tokens.set(hashToken(name), { name, keyspaces, rights: Rights.of({ permissions }) })
}

async function logIn(name) {
  const ours = rig.connect(rig.url)
  const theirs = rig.connect(etcd.url)
  ours.metadata.set('token', name)
  theirs.metadata.set(
    'token',
    (await theirs.call('Authenticate', { name, password: 'secret' })).token,
  )
  return { name, ours, theirs }
}

test.before(async () => {
  if (!hasEtcd('the comparison of permissions with etcd')) return
  const onChange = listener => {
    listeners.add(listener)
    return () => listeners.delete(listener)
  }
  rig = await startFrontCluster({ tokens: { byHash: hash => tokens.get(hash), onChange } })
  etcd = await startRealEtcd(['--bcrypt-cost', '4'])
  await Promise.all([addUser('root'), ...PERMISSIONS.map((one, at) => addUser(`u${at}`, one))])
  await etcdctl('auth', 'enable')
  users = await Promise.all(['root', ...PERMISSIONS.map((_, at) => `u${at}`)].map(logIn))
})
test.after(async () => {
  await rig?.stop()
  await etcd?.stop()
})

function keysOf() {
  const key = random.pick(KEYS)
  const later = KEYS.filter(one => one > key)
  return { key, range_end: random.pick(['', '', spanOfPrefix(key).to, '\0', ...later.slice(0, 2)]) }
}

const leaseOf = () => random.pick([0n, 0n, ...LEASES])
const putOf = key => ({
  key,
  value: Buffer.from('v'),
  lease: leaseOf(),
  prev_kv: random.chance(0.3),
})
const deleteOf = () => ({ ...keysOf(), prev_kv: random.chance(0.3) })

/** No key is put twice, and none is put beside a delete. */
function txnOf(isDeleting = random.chance(0.3), free = random.shuffled(KEYS), depth = 0) {
  const some = make => Array.from({ length: random.pick([0, 1, 1, 2]) }, make)
  const opOf = () => {
    if (depth < 2 && random.chance(0.25)) return { request_txn: txnOf(isDeleting, free, depth + 1) }
    if (free.length === 0 || random.chance(0.3)) return { request_range: keysOf() }
    return isDeleting ? { request_delete_range: deleteOf() } : { request_put: putOf(free.pop()) }
  }
  return { compare: random.chance(0.4) ? [keysOf()] : [], success: some(opOf), failure: some(opOf) }
}

/** A call that changes nothing, and that etcd denies unless the user may do this operation. */
const unrun = op => ['Txn', { failure: [op] }]

/** A put that fails after its check, since the key does not exist. */
const leaseProbes = (key, lease) =>
  lease ? [['Put', { key: `${key}/none`, lease, ignore_value: true }]] : []

function probesOf({ compare, success, failure }) {
  const ofOp = op => {
    if (op.request_txn) return probesOf(op.request_txn)
    const { key, lease, prev_kv } = op.request_put ?? {}
    return [unrun(op), ...(prev_kv ? [['Range', { key }]] : []), ...leaseProbes(key, lease)]
  }
  return [...compare.map(keys => ['Range', keys]), ...[...success, ...failure].flatMap(ofOp)]
}

let names = 0
/** Nobody contends for the name, so the call does not wait. */
function claim(method) {
  const request = { name: `${random.pick(KEYS)}~${names++}`, lease: random.pick(LEASES) }
  return [method, request, leaseProbes(request.name, request.lease)]
}

const candidateOf = () => ({
  name: 'e',
  key: random.pick(KEYS),
  rev: 1n,
  lease: random.pick(LEASES),
})

/** Each gives a method, its request, and the probes for the checks that etcd skips. */
const CALLS = {
  range: () => ['Range', keysOf()],
  put: () => ['Put', putOf(random.pick(KEYS))],
  delete: () => ['DeleteRange', deleteOf()],
  txn: (txn = txnOf()) => ['Txn', txn, probesOf(txn)],
  compact: () => ['Compact', { revision: 1e6 }, [unrun({ request_delete_range: EVERYTHING })]],
  revoke: () => ['LeaseRevoke', { ID: random.pick(LEASES) }],
  timeToLive: () => ['LeaseTimeToLive', { ID: random.pick(LEASES), keys: random.chance(0.7) }],
  watch: (keys = keysOf()) => ['Watch', { create_request: keys }, [['Range', keys]]],
  lock: () => claim('Lock'),
  campaign: () => claim('Campaign'),
  unlock: () => ['Unlock', { key: random.pick(KEYS) }],
  leader: () => ['Leader', { name: random.pick(KEYS) }],
  proclaim: (leader = candidateOf()) => [
    'Proclaim',
    { leader },
    leaseProbes(leader.key, leader.lease),
  ],
  resign: () => ['Resign', { leader: candidateOf() }],
  forRoot: () => [random.pick(['Defragment', 'AuthStatus']), {}],
}
const FOR_ALL = {
  leases: () => ['LeaseLeases', {}],
  keepAlive: () => ['LeaseKeepAlive', { ID: random.pick(LEASES) }],
  status: () => [random.pick(['Status', 'MemberList', 'Alarm']), {}],
}

async function isDenied(client, [method, request]) {
  if (method !== 'Watch' && method !== 'LeaseKeepAlive')
    return DENIED.test(
      await client.call(method, request).then(
        () => '',
        error => error.details,
      ),
    )
  const { call } = client.stream(method)
  call.write(request)
  const { promise, resolve } = Promise.withResolvers()
  call.once('data', response => resolve(response.cancel_reason)).once('error', resolve)
  return DENIED.test(await promise.finally(() => call.cancel()))
}

test('random calls by random users are denied exactly where etcd denies them', async () => {
  if (users === undefined) return
  const [root] = users
  const sides = [root.ours, root.theirs]
  const grant = ID => Promise.all(sides.map(one => one.call('LeaseGrant', { ID, TTL: 3_600 })))
  await Promise.all(LEASES.map(grant))
  const kinds = [...Object.keys({ ...CALLS, ...FOR_ALL }), 'put', 'put', 'txn', 'txn', 'txn', 'txn']
  const seen = new Set()
  for (let number = 0; number < sized(1_200, 30_000); number++) {
    const { name, ours, theirs } = random.pick(users)
    const kind = random.pick(kinds)
    const [method, request, probes = []] = (CALLS[kind] ?? FOR_ALL[kind])()
    const verdicts = await Promise.all(probes.map(probe => isDenied(theirs, probe)))
    const isExpected = verdicts.includes(true) || (await isDenied(theirs, [method, request]))
    const text = JSON.stringify(request, (_, one) => (typeof one === 'bigint' ? `${one}` : one))
    const where = `seed ${SEED}, call ${number}: ${name} ${method} ${text}`
    assert.is(await isDenied(ours, [method, request]), isExpected, where)
    seen.add(`${kind} ${isExpected}`)
    if (kind === 'revoke' && !isExpected) await grant(request.ID)
  }
  const missing = Object.keys(CALLS).flatMap(kind => [`${kind} true`, `${kind} false`])
  assert.equal(
    missing.filter(one => !seen.has(one)),
    [],
  )
  const keysAt = async one =>
    (await one.call('Range', EVERYTHING)).kvs.map(({ key, lease }) => `${key} ${lease}`)
  assert.equal(await keysAt(root.ours), await keysAt(root.theirs))
})

test('adjacent prefixes allow the ranges that etcd allows', async () => {
  if (users === undefined) return
  const { ours, theirs } = users[3]
  for (const key of KEYS)
    for (const range_end of KEYS.filter(one => one > key)) {
      const call = ['Range', { key, range_end }]
      assert.is(await isDenied(ours, call), await isDenied(theirs, call), `${key} to ${range_end}`)
    }
})

test('Observe needs the right to read the election, and a revocation ends an open watch', async () => {
  if (users === undefined) return
  const { name, ours } = users[4]
  const observer = ours.stream('Observe')
  assert.is(await observer.ask({ name: 'd' }), undefined)
  assert.match(observer.error.details, DENIED)
  const watch = ours.stream('Watch')
  assert.not((await watch.ask({ create_request: { key: 'b' } })).canceled)
  tokens.delete(hashToken(name))
  for (const listener of [...listeners]) listener()
  await until('the watch ends', () => watch.error !== null)
})

test("an import prints commands with the users' prefixes, and widens no other permission", async () => {
  if (users === undefined) return
  const asRoot = (...words) => etcdctl('--user', 'root:secret', ...words)
  await asRoot('role', 'grant-permission', 'u2', 'read', 'one\nkey')
  await asRoot('role', 'grant-permission', 'u2', 'write', "it's ", '--prefix')
  await asRoot('role', 'grant-permission', 'u3', 'write', '*', '--prefix')
  await asRoot('user', 'add', 'idle:secret')
  const { shardmasters, token } = rig.cluster.access
  const env = { SHARDGLASS_SHARDMASTERS: shardmasters.join(), SHARDGLASS_TOKEN: token }
  const importAs = async (name, user) => {
    const flags = ['--from', etcd.url, '--user', `${user}:secret`, '--idle-for', '0']
    const { code, out, err } = await runShardctl(['keyspace', 'import', name, ...flags], env)
    assert.is(code, 0, err)
    return String(out).trim().split('\n').slice(1)
  }
  const command = 'shardctl keyspace credentials moved --user='
  assert.equal((await importAs('moved', 'root')).slice(0, 8), [
    '# idle has no prefix',
    `${command}root`,
    `${command}u0 --read='*'`,
    `${command}u1 --write='*'`,
    '# u2 also has read on the key one\\u000akey, which is no prefix',
    `${command}u2 --readwrite=a --readwrite=b --write='it'\\''s '`,
    '# u3 also has write on [*, +), which is no prefix',
    `${command}u3 --readwrite=a/ --read=b --write=c`,
  ])
  assert.match((await importAs('other', 'u0')).join(), 'needs its role root')
})

test.run()
