// A data directory that was copied and started twice: a peer in contact with one of the two
// processes rejects the other.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Message, Sender } from '../../../server/base/contract.ts'
import { PEER_DUPLICATE_MS, PEER_DUPLICATE_PING_MS } from '../../../server/base/limits.ts'
import type { PeerHello } from '../../../server/network/identity.ts'
import { PeerStarts, type Presence } from '../../../server/network/starts.ts'
import { StrayLearners } from '../../../server/runtime/discovery/stray-learners.ts'
import {
  introduce,
  type PeerNode,
  type PeerNodeOptions,
  startPeer,
  until,
} from '../../support/network/peer-node.ts'
import { dialRaw, rawFrame } from '../../support/network/raw-peer.ts'

const test = suite('duplicate processes of a replica')

const ONE: Sender = { gid: 1, replica: 1, incarnation: 'aa' }
const open: PeerNode[] = []

test.after.each(async () => {
  for (const node of open.splice(0)) await node.close()
})

async function start(options: PeerNodeOptions): Promise<PeerNode> {
  const node = await startPeer(options)
  open.push(node)
  return node
}

const beat = (decided: number): Message => ({
  type: 'heartbeat',
  ballot: { round: 1, replica: 1, incarnation: 'aa' },
  decided,
  confirm: 0,
  sentAt: 0,
})
const decidedOf = (node: PeerNode) =>
  node.received.map(({ message }) => ('decided' in message ? message.decided : null))

function speaker(from: Sender, start: string): PeerHello {
  const first = { from: 0, to: 0 }
  return { from, start, count: 0, versions: { wire: 3, wires: first, rules: first } }
}

/** It has entered, by one more connection. */
function present(presence: Presence | null): Presence {
  if (presence === null) throw new Error('turned away')
  presence.links.add({ ping: () => {} })
  return presence
}

/** One of its connections is closed. */
function leave(starts: PeerStarts, presence: Presence): void {
  const [link = null] = presence.links
  starts.leave(presence, link)
}

test('the process that was heard last keeps its replica id until it falls silent', () => {
  let now = 0
  const starts = new PeerStarts(
    () => {},
    () => now,
  )
  const first = present(starts.enter(speaker(ONE, 'first')))
  now = PEER_DUPLICATE_MS - 1
  assert.is(starts.enter(speaker(ONE, 'second')), null)
  assert.is(starts.onHeard(first), true)
  now += PEER_DUPLICATE_MS - 1
  assert.is(starts.enter(speaker(ONE, 'second')), null, 'it was heard meanwhile')
  now += 1
  const second = present(starts.enter(speaker(ONE, 'second')))
  assert.is(starts.onHeard(first), false, 'and comes too late now')
  leave(starts, first)
  assert.is(starts.onHeard(second), true)
  assert.is(starts.enter(speaker(ONE, 'first')), null)
})

test('a process that is gone frees its replica id at once, when its last connection is closed', () => {
  const starts = new PeerStarts(() => 0)
  const first = present(starts.enter(speaker(ONE, 'first')))
  assert.is(present(starts.enter(speaker(ONE, 'first'))), first, 'each process may have several')
  leave(starts, first)
  assert.is(starts.enter(speaker(ONE, 'second')), null)
  leave(starts, first)
  present(starts.enter(speaker(ONE, 'second')))
})

test('another incarnation of the replica, or another replica, is no duplicate', () => {
  const starts = new PeerStarts(() => 0)
  const first = present(starts.enter(speaker(ONE, 'first')))
  present(starts.enter(speaker({ ...ONE, replica: 2 }, 'second')))
  assert.is(starts.onHeard(first), true)
  present(starts.enter(speaker({ ...ONE, incarnation: 'bb' }, 'third')))
  assert.is(starts.onHeard(first), false, 'an emptied directory has no use for the former one')
})

test('the duplicate that starts later is rejected, and both processes are told which it is', async () => {
  const told: (Sender | null)[] = []
  const saidOfItself: (Sender | null)[] = []
  const a = await start({ replica: 0, onDuplicate: peer => told.push(peer) })
  const b = await start({ replica: 1, start: 'b1' })
  introduce(a, b)
  b.transport.send([a.self], beat(1))
  await until(() => a.received.length === 1, 'the first process')
  const copy = await start({
    replica: 1,
    start: 'b2',
    onDuplicate: peer => saidOfItself.push(peer),
  })
  introduce(a, copy)
  copy.transport.send([a.self], beat(2))
  await until(() => saidOfItself.length > 0, 'a refusal')
  assert.equal([told[0], saidOfItself[0]], [b.self, null])
  assert.is(copy.transport.counters.failures.twin, saidOfItself.length)
  b.transport.send([a.self], beat(3))
  await until(() => a.received.length === 2, 'the first one goes on')
  assert.equal(decidedOf(a), [1, 3])
})

test('a restart is no duplicate: it is admitted once the former process is gone', async () => {
  const a = await start({ replica: 0 })
  const b = await start({ replica: 1, start: 'b1' })
  introduce(a, b)
  b.transport.send([a.self], beat(1))
  await until(() => a.received.length === 1, 'the first process')
  await b.kill()
  const again = await start({ replica: 1, start: 'b2' })
  introduce(a, again)
  again.transport.send([a.self], beat(2))
  await until(() => a.received.length === 2, 'the second one')
  assert.is(a.transport.counters.failures.twin, 0)
})

test("a replica that was paused meanwhile still recognises a peer's restart", async () => {
  const told: (Sender | null)[] = []
  const onDuplicate = (peer: Sender | null) => told.push(peer)
  const a = await start({ replica: 0, onDuplicate })
  // Its last words are read only now, right before its next process comes: it cannot answer any more.
  const dead = await dialRaw(a)
  dead.write(rawFrame('{"type":"ping"}'))
  await until(() => a.transport.counters.received.ping === 1, 'the last words')
  const again = await start({ replica: 4, incarnation: 'ee', start: 'b2', onDuplicate })
  introduce(a, again)
  again.transport.send([a.self], beat(1))
  a.transport.send([again.self], beat(2))
  await new Promise(resolve => setTimeout(resolve, PEER_DUPLICATE_PING_MS / 5))
  assert.equal([a.received.length, again.received.length], [0, 0], 'it may be a copy')
  dead.destroy()
  await until(() => a.received.length === 1, 'the restarted one, at once')
  assert.equal(told, [])
  assert.equal(
    [a, again].map(({ transport }) => transport.counters.failures.twin),
    [0, 0],
  )
})

test("a replica that hears a peer's former process does not take itself for a duplicate", async () => {
  const told: (Sender | null)[] = []
  const a = await start({ replica: 0, onDuplicate: peer => told.push(peer) })
  const former = await start({ replica: 1 })
  a.urls.set('1/1', former.url)
  a.transport.send([former.self], beat(1))
  await until(() => former.received.length === 1, 'the former life')
  a.urls.delete('1/1') // the process at the replica's address would keep its place
  const next = await dialRaw(a, former.self)
  former.transport.send([a.self], beat(2))
  await until(() => a.transport.counters.failures.twin === 1, 'its last words')
  assert.equal([told, a.received], [[], []])
  next.destroy()
})

test("a duplicate at the original's address is sent nothing while the original runs", async () => {
  const told: (Sender | null)[] = []
  const a = await start({ replica: 0, onDuplicate: peer => told.push(peer) })
  const b = await start({ replica: 1, start: 'b1' })
  introduce(a, b)
  const copy = await start({ replica: 1, start: 'b2' })
  a.urls.set('1/1', copy.url)
  b.transport.send([a.self], beat(1))
  await until(() => a.received.length === 1, 'the first process')
  // Its own channel stays; a dial, begun because it is better, finds the other one.
  a.transport.send([b.self], beat(2))
  await until(() => told.length > 0, 'the copy')
  assert.equal(told[0], b.self)
  assert.equal(decidedOf(copy), [])
})

/** Replica 0, which has dialled replica 1, and another incarnation of replica 1 elsewhere. */
async function withStray() {
  const notes = []
  const a = await start({ replica: 0, onNote: note => notes.push(note) })
  const rightful = await start({ replica: 1, isListed: true })
  const stray = await start({ replica: 1, incarnation: 'bb', isListed: true })
  introduce(a, rightful)
  stray.urls.set('1/0', a.url)
  a.transport.send([rightful.self], beat(0))
  await until(() => rightful.received.length === 1, 'the dial')
  return { a, rightful, stray, notes }
}

function untilHeard(a: PeerNode, sender: PeerNode): Promise<void> {
  return until(() => {
    sender.transport.send([a.self], beat(9))
    return a.received.some(({ from }) => from.incarnation === sender.self.incarnation)
  }, `a message from ${sender.self.incarnation}`)
}

test("another incarnation does not displace the process at the replica's address", async () => {
  const { a, rightful, stray, notes } = await withStray()
  stray.transport.send([a.self], beat(1))
  await until(() => notes.length > 0, 'the rejection')
  assert.equal([notes[0].type, notes[0].status, notes[0].from], ['peerRefused', 409, '127.0.0.1'])
  rightful.transport.send([a.self], beat(2))
  await until(() => a.received.length > 0, 'the rightful process')
  assert.equal([decidedOf(a), a.transport.counters.failures.twin], [[2], 0])
})

test('another incarnation is admitted once the address of the replica has changed', async () => {
  const { a, stray } = await withStray()
  a.urls.set('1/1', stray.url)
  await untilHeard(a, stray)
})

test("a learner's progress counts only if the learner is reached at its replica's address", async () => {
  const { a, rightful, stray } = await withStray()
  const lines = []
  let [now, voters] = [0, [rightful.self]]
  const strays = new StrayLearners({
    strayOf: peer => a.transport.strayOf(peer),
    voters: () => voters,
    log: (_level, _text, fields) => lines.push(fields),
    nowMs: () => now,
  })
  const isIgnored = () => strays.intercepts(stray.self, { type: 'heartbeatReply' })
  await rightful.kill()
  await untilHeard(a, stray)
  assert.equal([isIgnored(), isIgnored(), lines], [true, true, []])
  now += 5_000
  assert.equal([isIgnored(), isIgnored()], [true, true])
  const named = { peer: '1/1', incarnation: 'bb', from: '127.0.0.1', url: rightful.url }
  assert.equal(lines, [{ event: 'strayLearner', ...named }])
  voters = [stray.self]
  assert.is(isIgnored(), false, 'a voter is heard from anywhere')
  voters = []
  a.urls.set('1/1', stray.url)
  a.transport.meet([stray.self])
  await until(() => !isIgnored(), 'the corrected address')
})

test("a learner's machine arrives with its heartbeat reply", async () => {
  const [a, b] = [await start({ replica: 0 }), await start({ replica: 1 })]
  introduce(a, b)
  const reply = { ...beat(1), type: 'heartbeatReply', applied: 1, machine: '0123456789abcdef' }
  b.transport.send([a.self], reply)
  await until(() => a.received.length === 1, 'the reply')
  assert.equal(a.received[0].message, reply)
})

test.run()
