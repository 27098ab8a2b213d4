// What an operator reads of the core's events.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Event } from '../../../../server/base/contract.ts'
import { RULES } from '../../../../server/base/rules.ts'
import type { StepDownReason } from '../../../../server/paxos/event.ts'
import type { Fields } from '../../../../server/process/log.ts'
import { eventLines } from '../../../../server/telemetry/logs/event-lines.ts'
import { ranges } from '../../../../server/telemetry/logs/move-lines.ts'
import { DirectedGroup } from '../../../support/core/directed-group.ts'
import { DirectedShards, KEYS } from '../../../support/core/directed-shards.ts'

const test = suite('lines from events')
const ballot = { round: 3, replica: 1, incarnation: 'aa' }

/** The lines of a replica of group 1, each as `level text key=value…`. */
function reader(replica = 0, incarnation = 'a0') {
  const lines: string[] = []
  const log = (level: string, text: string, { event: _, ...fields }: Fields = {}) => {
    const pairs = Object.entries(fields).map(([key, value]) => ` ${key}=${value}`)
    lines.push(`${level} ${text}${pairs.join('')}`)
  }
  const sink = eventLines({ log, gid: 1, replica, incarnation })
  const tell = (events: readonly Event[], ms = 0): readonly string[] => {
    lines.length = 0
    sink(events, { micros: ms * 1000, wallMs: 0 })
    return [...lines]
  }
  return { lines, sink, tell }
}

test('a change of leaders is logged on every side, writes are not', () => {
  const group = new DirectedGroup(3)
  const readers = group.lives.map(({ incarnation }, id) => reader(id, incarnation))
  group.onTold = (replica, events, micros) => readers[replica]?.sink(events, { micros, wallMs: 0 })
  group.campaign(1)
  group.settle()
  for (let count = 0; count < 20; count++) group.request(1, 'x')
  group.settle()
  assert.is(group.life(1).machine.log.length, 20)
  const [first, second] = readers.map(({ lines }) => lines.join('\n').replaceAll(/ms=\d+/g, 'ms='))
  assert.is(
    first,
    `info recovered state from disk applied=0 decided=0
info leader changed leader=1 ballot=1.1
info ready to serve requests`,
  )
  assert.is(
    second,
    `info recovered state from disk applied=0 decided=0
debug starting an election ballot=1.1
info elected leader ballot=1.1 ms= inherited=0
info ready to serve requests`,
  )
})

test('a lost majority is logged once a minute, until there is a leader', () => {
  const { tell } = reader()
  const lost: Event = {
    type: 'electionLost',
    ...{ ballot, reason: 'timeout', startedAt: 0, preparedAt: 0, promises: [] },
  }
  const warnings = () => {
    let count = 0
    for (let ms = 0; ms < 120_000; ms += 700) {
      count += tell([lost], ms).filter(line => line.startsWith('warn cannot elect a')).length
    }
    return count
  }
  assert.is(warnings(), 2)
  tell([{ type: 'leaderChanged', leader: 1, ballot }])
  assert.is(warnings(), 2, 'and anew after a leader')
})

test('a replica that starts before the others logs no warning yet', () => {
  const { tell } = reader()
  const asked = { ballot, startedAt: 0, preparedAt: 0, promises: [] } as const
  const lost: Event = { type: 'electionLost', reason: 'timeout', ...asked }
  const data = { formation: null, promised: ballot, applied: 0, decided: 0, entries: 0 }
  tell([{ type: 'recovered', ...data }], 1_000)
  const told: number[] = []
  for (let ms = 1_700; ms < 40_000; ms += 700) {
    if (tell([lost], ms).some(line => line.startsWith('warn'))) told.push(ms)
  }
  assert.equal(told, [31_100])
})

test('the reason why a leader stepped down shows whether something is wrong', () => {
  const levels = { ballot: 'info', handedOver: 'info', noQuorum: 'warn', unreachable: 'warn' }
  for (const [reason, level] of Object.entries({ ...levels, slowDisk: 'warn' })) {
    const event: Event = { type: 'steppedDown', ballot, reason: reason as StepDownReason }
    assert.match(reader().tell([event])[0] ?? '', new RegExp(`^${level} stepped down: .*${reason}`))
  }
})

test('a replica whose data was lost logs that it has no vote', () => {
  const members = [{ replica: 0, incarnation: 'a0' }]
  const recovered = { type: 'recovered', promised: ballot, applied: 5, decided: 7, entries: 2 }
  const event = { ...recovered, formation: { id: 'f', members } } as Event
  assert.equal(reader(0, 'a0').tell([event]), [
    'info recovered state from disk applied=5 decided=7',
  ])
  assert.match(reader(0, 'b0').tell([event])[0] ?? '', /^warn cannot vote/)
})

const about = { config: 4, slot: 9, loggedMs: 0 }
const size = { keys: 10, bytes: 100 }
const adopted = { type: 'configAdopted', ...about, gained: 0, lost: 3 } as const

test('the leader logs members that are ahead of the adopted configuration', () => {
  const event = { type: 'membersConfigLogged', ...about, adopted: 2, isLeader: true } as const
  assert.equal(reader().tell([event]), [
    'info took the members of a later configuration config=4 adopted=2',
  ])
})

test('a move is two lines, however many shards it has', () => {
  for (const isLeader of [true, false]) {
    const { tell } = reader()
    const of = { ...about, isLeader }
    const frozen = [5, 3, 4].map((shard): Event => {
      return { type: 'handoffFrozen', ...of, ...size, shard, to: 2 }
    })
    const level = isLeader ? 'info' : 'debug'
    assert.equal(tell([...frozen, { ...adopted, isLeader }], 1_000), [
      `${level} adopted a configuration config=4 gained=0 lost=3`,
      `${level} started moving shards away to=2 config=4 shards=3-5`,
    ])
    const released = [3, 5, 4].map((shard): Event => {
      return { type: 'handoffReleased', ...of, shard, to: 2 }
    })
    assert.equal(tell(released.slice(0, 2), 2_000), [])
    assert.equal(tell(released.slice(2), 3_000), [
      `${level} finished moving shards away to=2 config=4 count=3 keys=30 bytes=300 ms=2000`,
    ])
  }
})

test('shards that are copied one after the other are one move, at every cluster version', () => {
  for (const rules of RULES.keys()) {
    const { lines, sink } = reader()
    const world = new DirectedShards(2, {}, () => rules)
    world.configure(1, 1, 1, 2)
    world.settle()
    for (const key of KEYS.slice(0, 3)) world.put(1, key, 'value')
    world.settle()
    world.onTold = (gid, events, now) => void (gid === 1 && sink(events, now))
    world.configure(2, 2, 2, 2)
    world.pass(2_000)
    const told = lines.filter(line => /^info \w+ moving shards/.test(line))
    assert.equal(
      told.map(line => line.replace(/ ms=\d+/, '')),
      [
        'info started moving shards away to=2 config=2 shards=0-2',
        'info finished moving shards away to=2 config=2 count=3 keys=3 bytes=18',
      ],
    )
  }
})

test('a move that began before this replica started is logged at its end', () => {
  const event: Event = {
    type: 'handoffInstalled',
    ...{ ...about, ...size, shard: 7, from: 2, isFirst: false, isLeader: true },
  }
  assert.equal(reader().tell([event]), [
    'info finished moving shards here from=2 config=4 count=1 keys=10 bytes=100 ms=0',
  ])
})

test('shards that are left without a group, and taken up again, move nowhere', () => {
  const { tell } = reader()
  const of = { ...about, ...size, isLeader: true }
  const frozen = [0, 1].map((shard): Event => ({ type: 'handoffFrozen', ...of, shard, to: 0 }))
  const resumed = [0, 1].map((shard): Event => {
    return { type: 'handoffInstalled', ...of, shard, from: 1, isFirst: false }
  })
  const adoption: Event = { ...adopted, isLeader: true }
  assert.match(tell([...frozen, adoption])[1] ?? '', /^info keeping shards .* shards=0-1$/)
  assert.match(tell([...resumed, adoption])[1] ?? '', /^info resumed kept shards .* shards=0-1$/)
})

test("a configuration's log line says who changed it, and why", () => {
  const cause = { op: 'join', gid: 3, servers: [], actor: 'ann', reason: 'more room' } as const
  const decided = { type: 'configDecided', num: 5, cause, movedShards: 21, groups: 3 } as const
  assert.equal(reader().tell([{ ...decided, ...about, isLeader: true }]), [
    'info group joined gid=3 movedShards=21 config=5 groups=3 actor=ann reason=more room',
  ])
})

test('shards are listed as ranges', () => {
  assert.is(ranges([9, 3, 5, 4]), '3-5,9')
  assert.is(ranges([1]), '1')
})

test.run()
