// Groups whose disks take longer than an election may: they get slow, and do not stop.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  DirectedGroup,
  LEARNED_TIMEOUTS,
  ledGroup,
  ofType,
} from '../../support/core/directed-group.ts'
import { Random } from '../../support/random.ts'

const test = suite('slow disks')

const TICK_MS = 10
const SEEDS = Number(process.env.SEEDS ?? 40)
const NEVER = Number.POSITIVE_INFINITY

/** Each disk writes what was there when it began, in its own time, and then what has come meanwhile. */
class SlowGroup {
  readonly group: DirectedGroup
  diskMs: readonly number[]
  /** Replicas that do nothing, and hear nothing. */
  gone: readonly number[] = []
  /** Makes disks uneven, and has messages take their time. */
  private readonly random: Random | null
  private readonly writes = new Map<number, { readonly upTo: number; ms: number }>()

  constructor(diskMs: readonly number[], random: Random | null = null) {
    this.group = new DirectedGroup(diskMs.length, LEARNED_TIMEOUTS)
    this.diskMs = diskMs
    this.random = random
  }

  get leader(): number {
    return this.diskMs.findIndex((_, replica) => this.group.status(replica).role === 'leader')
  }

  /** Who told such an event, for each of them. */
  tellers(type: 'electionStarted' | 'steppedDown'): readonly number[] {
    const told = this.group.told.filter(({ events }) => events.some(one => one.type === type))
    return told.map(({ replica }) => replica)
  }

  /** How long it took, ms; throws after `most`. */
  until(isOver: () => boolean, most: number): number {
    for (let passed = 0; passed <= most; passed += TICK_MS) {
      if (isOver()) return passed
      this.tick()
    }
    throw new Error(`not within ${most} ms, with disks of ${this.diskMs.join(', ')} ms`)
  }

  /** One more at each `everyMs`, whether the last is answered or not; all of them have to be. */
  write(count: number, everyMs: number): void {
    const { group, leader } = this
    const ids = Array.from({ length: count }, () => {
      for (let passed = 0; passed < everyMs; passed += TICK_MS) this.tick()
      return group.request(leader, 'x')
    })
    this.until(() => ids.every(id => group.replies.has(id)), 20_000)
    assert.equal(new Set(ids.map(id => group.replies.get(id)?.type)), new Set(['ok']))
  }

  private tick(): void {
    const { group, gone, random } = this
    for (const life of group.lives) life.micros += TICK_MS * 1_000
    for (const replica of group.lives.keys()) {
      if (gone.includes(replica)) continue
      this.spin(replica)
      group.step(replica, { type: 'tick' })
    }
    do group.drop(({ to }) => gone.includes(to))
    while (group.deliver(() => random?.chance(0.3) ?? true).length > 0)
  }

  /** A write takes half to all of its disk's time. */
  private headStart(replica: number): number {
    return this.random === null ? 0 : (this.random.next() * (this.diskMs[replica] ?? 0)) / 2
  }

  private spin(replica: number): void {
    const life = this.group.life(replica)
    if (life.durable === life.records.length) return
    const write = this.writes.get(replica) ?? {
      upTo: life.records.length,
      ms: this.headStart(replica),
    }
    this.writes.set(replica, write)
    write.ms += TICK_MS
    if (write.ms < (this.diskMs[replica] ?? 0)) return
    this.writes.delete(replica)
    life.durable = write.upTo
    this.group.step(replica, { type: 'durable', upTo: write.upTo - life.base })
  }
}

/** Replica 0 misses a leader before the others do. */
function standing(diskMs: readonly number[]): SlowGroup {
  const slow = new SlowGroup(diskMs)
  slow.group.campaign(0)
  return slow
}

/** Replica 0 stands, and replica 1 is writing its promise to it. */
function promising(): DirectedGroup {
  const group = new DirectedGroup(3)
  group.campaign(0)
  for (const type of ['preVote', 'preVoteReply'] as const) group.deliver(ofType(type))
  group.sync(0)
  group.deliver(item => ofType('prepare')(item) && item.to === 1)
  return group
}

for (const ms of [400, 1_000, 4_000]) {
  const kinds = {
    'all disks': [ms, ms, ms],
    'all of five': [ms, ms, ms, ms, ms],
    'those of the voters': [0, ms, ms],
    'those of most voters': [0, 0, ms, ms, ms],
    'the only one': [ms],
  }
  for (const [kind, diskMs] of Object.entries(kinds)) {
    test(`no replica campaigns twice, and the leader stays: ${kind}, ${ms} ms`, () => {
      const slow = standing(diskMs)
      slow.until(() => slow.leader >= 0, 3 * ms + 100)
      slow.write(10, 300)
      const stood = slow.tellers('electionStarted')
      assert.equal(stood, [...new Set(stood)])
      assert.equal(slow.tellers('steppedDown'), [])
    })
  }
}

test('candidates that campaign at about the same time agree, however few are left', () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new Random(seed, 'slow disks')
    const count = random.pick([3, 5])
    const ms = random.between(200, 3_000)
    const slow = new SlowGroup(Array(count).fill(ms), random)
    slow.gone = [0, 1].slice(0, random.between(0, (count - 1) / 2))
    for (const life of slow.group.lives) life.micros += random.between(0, 300_000)
    slow.until(() => slow.leader >= 0 && slow.group.status(slow.leader).isReady, 8 * ms + 3_000)
    slow.write(2, 100)
  }
})

test('a leader goes on when all disks get slow at once', () => {
  const slow = standing([0, 0, 0])
  slow.until(() => slow.leader >= 0, 100)
  slow.write(3, 100)
  slow.diskMs = [2_000, 2_000, 2_000]
  slow.write(10, 300)
  assert.equal(slow.tellers('steppedDown'), [])
})

test('a slow leader steps down the sooner, the faster the other disks are', () => {
  const givesWaySeconds = (othersMs: number): number => {
    const slow = standing([0, 0, 0])
    slow.until(() => slow.leader >= 0, 100)
    slow.write(1, 100)
    slow.diskMs = [NEVER, othersMs, othersMs]
    slow.group.request(0, 'x')
    return Math.round(slow.until(() => slow.leader !== 0, 11_000) / 1_000)
  }
  assert.equal([0, 1_000, NEVER].map(givesWaySeconds), [1, 4, 9])
})

test('a leader is judged by its quickest follower, slot by slot', () => {
  const slow = standing([0, 0, 0])
  slow.until(() => slow.leader >= 0, 100)
  slow.write(1, 100)
  slow.diskMs = [400, 0, 200]
  const life = slow.group.life(0)
  const { durable } = life
  // The second slot is answered while the first is being written, and its own write never ends.
  slow.write(2, 20)
  slow.until(() => life.durable > durable, 500)
  assert.ok(life.durable < life.records.length)
  slow.diskMs = [NEVER, 0, 200]
  slow.until(() => slow.leader !== 0, 1_500)
})

test('a candidate whose disk stands still does not keep the others from electing', () => {
  const slow = standing([NEVER, 0, 0])
  slow.until(() => slow.leader > 0, 2_000)
  slow.write(3, 100)
})

test('a candidate has a whole timeout to win from when a promise to it is written', () => {
  const group = promising()
  group.drop(() => true)
  group.campaign(2)
  group.life(1).micros += 30_000_000
  group.sync(1)
  group.deliver(item => ofType('preVote')(item) && item.to === 1)
  assert.is(group.status(1).role, 'follower')
  const said = group.wire.flatMap(({ message }) =>
    message.type === 'preVoteReply' ? [message.isGranted] : [],
  )
  assert.equal(said, [false])
})

test('a candidate that has lost still waits for its promise to be written', () => {
  const group = ledGroup()
  group.campaign(1)
  group.deliver(item => ofType('preVote')(item) && item.to === 2)
  group.deliver(ofType('preVoteReply'))
  group.drop(() => true)
  const ballot = { round: 9, replica: 2, incarnation: 'a2' }
  const message = { type: 'heartbeat', ballot, decided: 0, confirm: 0, sentAt: 0 } as const
  group.inject({ from: { gid: 1, replica: 2, incarnation: 'a2' }, to: 1, message })
  assert.is(group.status(1).role, 'follower')
  assert.ok(group.step(1).isDurableAwaited)
  group.sync(1)
  assert.not(group.step(1).isDurableAwaited)
})

test('a late promise does not count once the candidate has promised more to another one', () => {
  const group = promising()
  group.sync(1)
  const late = group.drop(ofType('promise'))
  assert.is(late.length, 1)
  group.campaign(0)
  // Above the ballot that it has prepared, below the one that it asks about now.
  const ballot = { round: 1, replica: 2, incarnation: 'a2' }
  const from = { gid: 1, replica: 2, incarnation: 'a2' }
  group.inject({ from, to: 0, message: { type: 'prepare', ballot, from: 1 } })
  for (const promise of late) group.inject(promise)
  assert.is(group.status(0).role, 'follower')
})

test.run()
