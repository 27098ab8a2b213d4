// The Lock and Election services under hang-ups, retries and faults. The oracle compares their
// ordinary behaviour with etcd's.

import { request } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { LINGER_MS, Queue } from '../../../server/etcd/concurrency/queue.ts'
import { CODES, ERRORS } from '../../../server/etcd/errors.ts'
import { startFront } from '../../../server/etcd/front.ts'
import { FrontState } from '../../../server/etcd/front-state.ts'
import { Budget } from '../../../server/etcd/shares/budget.ts'
import { Feed } from '../../../server/etcd/watch/feed.ts'
import { encodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { Meter } from '../../../server/http/gate/meters.ts'
import { decodeCalls, kindOf } from '../../../server/shardkv/keyspaces/calls.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { methodOf } from '../../support/etcd/oracle/endpoint.ts'
import { sized } from '../../support/size.ts'
import { until } from '../../support/until.ts'

const test = suite('locks and elections')
const closing = []
let rig = null
let name = ''
let lastLease = 0n

test.before(async () => {
  rig = await startFrontCluster()
})
test.before.each(() => {
  name = `name${++lastLease}`
})
test.after.each(async () => {
  for (const close of closing.splice(0)) await close()
  assert.equal(rig.faults, [])
})
test.after(() => rig.stop())

/** A front whose batches the test can count, delay or fail, by their kind. */
async function tappedFront(tokens = 'open') {
  const inner = linkOf(rig.clerk)
  const tap = { calls: [], answered: [], before: {}, after: {} }
  const link = async batch => {
    const calls = decodeCalls(batch.calls)
    const kind = kindOf(calls[0])
    tap.calls.push(...calls)
    await tap.before[kind]?.()
    const results = await inner(batch)
    tap.answered.push(...calls)
    const replaced = await tap.after[kind]?.(results)
    return replaced ?? results
  }
  const address = { host: '127.0.0.1', port: 0 }
  const log = (_level, text, fields) => rig.faults.push({ text, ...fields })
  const front = await startFront({ address, tls: null, link, tokens, members: () => [], log })
  closing.push(front.stop)
  const url = `http://127.0.0.1:${front.port}`
  const count = (kind, list = 'calls') => tap[list].filter(call => kindOf(call) === kind).length
  return { ...tap, url, stop: front.stop, etcd: rig.connect(url), count }
}

/** Holds up what passes `hooks[kind]`, until `open` is called. */
function gate(hooks, kind: string) {
  const { promise, resolve } = Promise.withResolvers()
  const held = { count: 0, open: () => resolve(undefined) }
  hooks[kind] = () => {
    held.count += 1
    return promise
  }
  return held
}

function unreachable(): never {
  throw new ShardglassError({ code: 'timeout', detail: 'no group', outcome: 'not_applied' })
}

async function newLease(TTL = 600): Promise<bigint> {
  return (await rig.etcd.call('LeaseGrant', { ID: ++lastLease, TTL })).ID
}

const keyOf = (lease: bigint) => `${name}/${lease.toString(16)}`

/** Begins a Lock or a Campaign. Its `outcome` is null until it has a response or an error. */
function begin(etcd, lease: bigint, method = 'Lock') {
  const { path, request } = methodOf(method)
  const waiter = { lease, outcome: null, hangUp: () => call.cancel() }
  const done = error => {
    waiter.outcome = error ? `${error.code} ${error.details}` : 'holds'
  }
  const codec = [path, message => encodeProtobuf(request, message), bytes => bytes]
  const call = etcd.channel.makeUnaryRequest(...codec, { name, lease }, etcd.metadata, done)
  return waiter
}

async function outcomeOf(waiter): Promise<string> {
  await until('an outcome', () => waiter.outcome !== null)
  return waiter.outcome
}

const textOf = ({ code, message }) => `${code} ${message}`

async function queued() {
  const range = { key: `${name}/`, range_end: `${name}0`, sort_order: 1, sort_target: 2 }
  return (await rig.etcd.call('Range', range)).kvs
}

async function queuedLeases(): Promise<bigint[]> {
  return (await queued()).map(({ lease }) => lease)
}

function untilQueued(...leases: bigint[]): Promise<void> {
  return until(`the queue ${leases}`, async () => String(await queuedLeases()) === String(leases))
}

async function holder(method = 'Lock'): Promise<bigint> {
  const lease = await newLease()
  await rig.etcd.call(method, { name, lease })
  return lease
}

async function waiterAt({ etcd }, method = 'Lock') {
  const before = await queuedLeases()
  const waiter = begin(etcd, await newLease(), method)
  await untilQueued(...before, waiter.lease)
  return waiter
}

const release = (lease: bigint) => rig.etcd.call('Unlock', { key: keyOf(lease) })

/** Resolves once the front has polled all changes so far. */
async function untilSeen({ calls }): Promise<void> {
  const { revision } = (await rig.etcd.put('other', '')).header
  await until('a poll', () => calls.some(({ start }) => start?.revision > revision))
}

/** Resolves once the front has seen the hang-up, which precedes this call on its connection. */
async function hangUp(waiter, { etcd }): Promise<void> {
  waiter.hangUp()
  await etcd.call('AuthStatus')
  await etcd.call('AuthStatus')
}

test('many waiters are served in order, and a release wakes one', async () => {
  const count = sized(100, 1_000)
  const fronts = [await tappedFront(), await tappedFront()]
  const first = await holder()
  const leases = await Promise.all(Array.from({ length: count }, () => newLease()))
  const served = []
  let holding = null
  const turns = leases.map(async (lease, index) => {
    const { key } = await fronts[index % 2].etcd.call('Lock', { name, lease })
    assert.is(holding, null)
    holding = lease
    served.push(lease)
    await rig.etcd.call('Range', { key })
    holding = null
    await release(lease)
  })
  const allWait = until('all wait', async () => (await queued()).length === count + 1)
  await Promise.race([allWait, ...turns])
  const order = await queuedLeases()
  assert.equal(served, [])
  await Promise.all([release(first), ...turns])
  assert.equal([first, ...served], order)
  for (const front of fronts) {
    const scans = front.calls.flatMap(({ success = [] }) => success)
    // One look by the first caller, and one listing. All other reads are of one key.
    assert.is(scans.filter(({ from }) => from === `${name}/`).length, 2)
    assert.is(front.count('write'), count / 2)
    assert.is(front.count('read'), count / 2 + 1)
  }
})

test('an Unlock hands over to a waiter at its front in one call, unless its lease has ended', async () => {
  const front = await tappedFront()
  const first = await holder()
  const next = await waiterAt(front)
  const expired = await waiterAt(front)
  await untilSeen(front)
  const polls = gate(front.after, 'poll')
  await front.etcd.call('Unlock', { key: keyOf(first) })
  assert.is(await outcomeOf(next), 'holds')
  assert.is(front.count('read'), 1)
  polls.open()
  await untilSeen(front)
  const lagging = gate(front.after, 'poll')
  await rig.etcd.call('LeaseRevoke', { ID: expired.lease })
  await front.etcd.call('Unlock', { key: keyOf(next.lease) })
  lagging.open()
  assert.is(await outcomeOf(expired), '2 mutex: session is expired')
})

test('a lock that is free takes one call', async () => {
  const front = await tappedFront()
  await front.etcd.call('Lock', { name, lease: await newLease() })
  assert.is(front.calls.length, 1)
})

test('a lock is found behind more than a page of released keys', async () => {
  const front = await tappedFront()
  const put = index => ({ request_put: { key: `${name}/-${index}` } })
  for (let first = 0; first < 3_200; first += 128)
    await rig.etcd.call('Txn', { success: Array.from({ length: 128 }, (_, at) => put(first + at)) })
  await rig.etcd.call('DeleteRange', { key: `${name}/`, range_end: `${name}0` })
  const first = await holder()
  const waiter = await waiterAt(front)
  await until('the listing', () => front.count('poll') > 0 || waiter.outcome !== null)
  assert.is(waiter.outcome, null)
  await release(first)
  assert.is(await outcomeOf(waiter), 'holds')

  // The copy of a queue whose listing takes several pages outlives its last user for a while.
  const putLong = index => ({ request_put: { key: `${name}/${index}`.padEnd(1_024, '-') } })
  for (let first = 0; first < 1_400; first += 128) {
    const success = Array.from({ length: 128 }, (_, at) => putLong(first + at))
    await rig.etcd.call('Txn', { success })
  }
  const pause = Promise.withResolvers()
  let skippedMs = 0
  const environment = {
    ...REAL_ENVIRONMENT,
    nowMs: () => REAL_ENVIRONMENT.nowMs() + skippedMs,
    idle: ms => (ms > LINGER_MS / 2 ? pause.promise : REAL_ENVIRONMENT.idle(ms)),
  }
  const feed = new Feed(
    new KeyspaceClient({ id: 1, caller: null, link: linkOf(rig.clerk), environment }),
    new Budget(2 ** 34, environment).shareOf(null),
  )
  const isKept = () => {
    const again = Queue.use(feed, name)
    again.release()
    return again === queue
  }
  const queue = Queue.use(feed, name)
  queue.start()
  await until('the listing', () => queue.revision > 0)
  queue.release()
  assert.ok(isKept())
  skippedMs = LINGER_MS
  pause.resolve()
  await until('the copy is dropped', () => queue.revision === 0)
  assert.not(isKept())
})

test('names and values have the limits of their keyspace', async () => {
  name = name.padEnd(1_800, 'n')
  const value = Buffer.alloc(1_500_000)
  const first = await newLease()
  const { leader } = await rig.etcd.call('Campaign', { name, lease: first, value })
  const waiter = await waiterAt(rig)
  waiter.hangUp()
  await untilQueued(first)
  assert.is((await rig.etcd.call('Leader', { name })).kv.value.length, value.length)
  await rig.etcd.call('Resign', { leader })
  await untilQueued()
  const errorOf = (method, request) => rig.etcd.call(method, request).catch(error => error.details)
  const large = { name, lease: first, value: Buffer.alloc(1_600_000) }
  assert.is(await errorOf('Campaign', large), ERRORS.tooLarge.message)
  const long = { name: 'n'.repeat(5_000), lease: first }
  assert.match(await errorOf('Lock', long), /a key has 500\d bytes/)
  assert.is(await errorOf('Leader', long), 'election: no leader')
})

for (const method of ['Lock', 'Campaign']) {
  test(`${method}: the key of a waiter that hangs up goes at once, and the next waits on`, async () => {
    const first = await holder(method)
    const leaving = await waiterAt(rig, method)
    const lease = await newLease()
    const body = JSON.stringify({ name: btoa(name), lease: String(lease) })
    const url = `${rig.url}/v3/${methodOf(method).jsonPaths[0]}`
    const posted = request(url, { method: 'POST' }).on('error', () => {})
    posted.end(body)
    await untilQueued(first, leaving.lease, lease)
    const last = await waiterAt(rig, method)
    leaving.hangUp()
    posted.destroy()
    await untilQueued(first, last.lease)
    assert.is(last.outcome, null)
    await release(first)
    assert.is(await outcomeOf(last), 'holds')
  })

  test(`${method}: a waiter whose lease has ended is not told that it holds`, async () => {
    const front = await tappedFront()
    const first = await holder(method)
    const second = await waiterAt(front, method)
    const third = await waiterAt(front, method)
    const error = method === 'Lock' ? '2 mutex: session is expired' : '2 election: not leader'
    await rig.etcd.call('LeaseRevoke', { ID: third.lease })
    assert.is(await outcomeOf(third), error)
    // The front learns of the release only after the lease has ended too.
    const reads = gate(front.before, 'read')
    await release(first)
    await until('the front wakes the waiter', () => reads.count > 0 || second.outcome !== null)
    await rig.etcd.call('LeaseRevoke', { ID: second.lease })
    reads.open()
    assert.is(await outcomeOf(second), error)
  })

  test(`${method}: a late withdrawal spares the key of a retry that holds`, async () => {
    const front = await tappedFront()
    const first = await holder(method)
    const waiter = await waiterAt(front, method)
    const next = await waiterAt(rig, method)
    const writes = gate(front.before, 'write')
    waiter.hangUp()
    await until('the withdrawal', () => writes.count > 0)
    await release(first)
    assert.is(await outcomeOf(begin(rig.etcd, waiter.lease, method)), 'holds')
    writes.open()
    await until('its result', () => front.count('write', 'answered') === 2)
    assert.equal(await queuedLeases(), [waiter.lease, next.lease])
  })
}

test('a hang-up that races with the put leaves no key', async () => {
  const front = await tappedFront()
  const results = gate(front.after, 'write')
  const waiter = begin(front.etcd, await newLease())
  await untilQueued(waiter.lease)
  await hangUp(waiter, front)
  results.open()
  await untilQueued()
})

test('a put that arrives after its retry holds the lock does not take the key back', async () => {
  const front = await tappedFront()
  const meter = limitWatchers(2)
  const writes = gate(front.before, 'write')
  const waiter = begin(front.etcd, await newLease())
  await until('the put', () => writes.count > 0)
  await hangUp(waiter, front)
  await rig.etcd.call('Lock', { name, lease: waiter.lease })
  writes.open()
  await until('the call ends', () => meter.watchers === 0)
  assert.equal(await queuedLeases(), [waiter.lease])
})

test('a repeated call that hangs up leaves the queue, unless its key has become first', async () => {
  const front = await tappedFront()
  const first = await holder()
  const isRewritten = async () => (await queued()).at(-1).version === 2
  const leaving = await waiterAt(rig)
  const repeated = begin(front.etcd, leaving.lease)
  await until('the repetition', isRewritten)
  repeated.hangUp()
  await untilQueued(first)

  const staying = await waiterAt(rig)
  const late = begin(front.etcd, staying.lease)
  await until('the repetition', isRewritten)
  const writes = gate(front.before, 'write')
  late.hangUp()
  await until('the withdrawal', () => writes.count > 0)
  await release(first)
  assert.is(await outcomeOf(staying), 'holds')
  writes.open()
  await until('its result', () => front.count('write', 'answered') === front.count('write'))
  assert.equal(await queuedLeases(), [staying.lease])
})

test('a waiter whose front is lost blocks nobody beyond its lease', async () => {
  const front = await tappedFront()
  const first = await holder()
  const lease = await newLease(2)
  const renewing = setInterval(() => rig.etcd.stream('LeaseKeepAlive').call.end({ ID: lease }), 200)
  closing.push(() => clearInterval(renewing))
  begin(front.etcd, lease)
  await untilQueued(first, lease)
  const next = await waiterAt(rig)
  for (const kind of ['read', 'write', 'poll']) gate(front.after, kind)
  gate(front.before, 'write')
  await release(first)
  clearInterval(renewing)
  assert.is(await outcomeOf(next), 'holds')
})

test('a waiter and an observer outlast a move, a lost group and a compaction', async () => {
  const front = await tappedFront()
  const first = await holder('Campaign')
  const waiter = await waiterAt(front, 'Campaign')
  const observer = front.etcd.stream('Observe')
  await observer.ask({ name })
  await rig.move()
  let failures = 0
  const fail = () => {
    failures += 1
    unreachable()
  }
  Object.assign(front.after, { read: fail, poll: fail })
  await release(first)
  const { header } = await rig.etcd.put('other', '')
  await rig.etcd.call('Compact', { revision: header.revision, physical: true })
  await until('failed polls', () => failures > 2)
  delete front.after.poll
  const reads = front.count('read')
  await until('failed reads', () => front.count('read') > reads + 2)
  assert.is(waiter.outcome, null)
  delete front.after.read
  assert.is(await outcomeOf(waiter), 'holds')
  await until('the next leader', () => observer.responses.length > 1)
  const leaders = observer.responses.map(({ kv }) => kv.lease)
  assert.equal([observer.error, leaders], [null, [first, waiter.lease]])
})

/** A waiter and an observer of one election, with the errors that end them. */
async function waitingAt(front) {
  const first = await holder('Campaign')
  const waiter = await waiterAt(front, 'Campaign')
  const observer = front.etcd.stream('Observe')
  await observer.ask({ name })
  return async (error, waiterError = error) => {
    assert.is(await outcomeOf(waiter), textOf(waiterError))
    await until('the end of Observe', () => observer.error !== null)
    assert.is(`${observer.error.code} ${observer.error.details}`, textOf(error))
    front.after.poll = undefined
    await untilQueued(first)
  }
}

test('a wait that requires a leader ends without one', async () => {
  const front = await tappedFront()
  front.etcd.metadata.set('hasleader', 'true')
  const endsWith = await waitingAt(front)
  front.after.poll = unreachable
  await rig.etcd.put('other', '')
  // `no leader` would tell the waiter's client that its call has written nothing.
  await endsWith(ERRORS.noLeader, ERRORS.timeout)
})

test('a front that stops ends its waits with Unavailable', async () => {
  const front = await tappedFront()
  const endsWith = await waitingAt(front)
  const stopped = front.stop()
  assert.is(ERRORS.stopped.code, CODES.unavailable)
  await endsWith(ERRORS.stopped)
  await stopped
})

test('revoked credentials end a wait', async () => {
  const listeners = new Set<() => void>()
  const valid = new Map([
    [hashToken('app'), { name: 'app', keyspaces: [{ name: 'default', id: 1 }] }],
  ])
  const front = await tappedFront({
    byHash: hash => valid.get(hash),
    onChange: listener => listeners.add(listener) && (() => listeners.delete(listener)),
  })
  front.etcd.metadata.set('token', 'app')
  const endsWith = await waitingAt(front)
  valid.clear()
  for (const listener of [...listeners]) listener()
  await endsWith(ERRORS.invalidToken)
  assert.is(listeners.size, 1, 'only the front itself still listens')
})

test('waiters and observers count against the limit on watchers', async () => {
  const first = await holder('Campaign')
  const meter = limitWatchers(2)
  const waiter = await waiterAt(rig, 'Campaign')
  const observer = rig.etcd.stream('Observe')
  await observer.ask({ name })
  assert.match(await outcomeOf(begin(rig.etcd, await newLease())), /^8 .*limit of 2 watchers/)
  const refused = rig.etcd.stream('Observe')
  await refused.ask({ name })
  assert.is(refused.error.code, CODES.resourceExhausted)
  assert.equal(await queuedLeases(), [first, waiter.lease])
  waiter.hangUp()
  observer.call.cancel()
  await until('both have left', () => meter.watchers === 0)
})

/** Gives all fronts one limit on watchers, until the test ends. */
function limitWatchers(watchers: number) {
  const meter = new Meter()
  meter.limit({ kind: 'keyspace', name: 'default', watchers })
  const { metersOf } = FrontState.prototype
  FrontState.prototype.metersOf = () => [meter]
  closing.unshift(() => Object.assign(FrontState.prototype, { metersOf }))
  return meter
}

test.run()
