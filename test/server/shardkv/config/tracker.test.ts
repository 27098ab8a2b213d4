// Polling for configurations when requests, responses and shardmasters get lost.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Message } from '../../../../server/base/contract.ts'
import {
  CONFIG_POLL_MS,
  CONFIG_POLL_REPEAT_MS,
  CONFIG_POLL_TIMEOUT_MS,
} from '../../../../server/base/limits.ts'
import type { MachineContext } from '../../../../server/base/machine.ts'
import { Pacer } from '../../../../server/base/pacer.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { ConfigTracker } from '../../../../server/shardkv/config/tracker.ts'
import { RateEstimator } from '../../../../server/shardkv/handoff/rate-estimator.ts'
import { Loads } from '../../../../server/shardkv/load/loads.ts'
import { GroupState } from '../../../../server/shardkv/state.ts'
import type { ShardkvReply } from '../../../../server/shardkv/wire/reply.ts'
import { type Config, initialConfig } from '../../../../server/shardmaster/config/config.ts'
import { fixedRules } from '../../../support/core/fixed-rules.ts'
import { TinyStore } from '../../../support/storage/tiny-store.ts'

const test = suite('polling for configurations')

const EMPTY = initialConfig(10, 'hash')

/** A group's leader that has adopted `config`, in the hands of a test. */
class Leader {
  micros = 0
  readonly polls: { replica: number; after: number }[] = []
  proposals = 0
  /** As the last poll has told it. */
  pauseMicros = 0
  readonly follow: ConfigTracker
  private readonly context: MachineContext<ShardkvReply>

  constructor(config: Config, more: Partial<MachineContext<ShardkvReply>> = {}) {
    const state = new GroupState(1)
    const store = new TinyStore()
    store.transact(transaction => state.setConfig(config, transaction))
    this.follow = new ConfigTracker(state, 3, {
      loads: new Loads(),
      keyCounts: { of: () => null },
      source: { rates: new RateEstimator() },
    })
    const leader = this
    this.context = {
      get now() {
        return { micros: leader.micros, wallMs: 0 }
      },
      self: { gid: 1, replica: 0 },
      isLeader: true,
      leader: 0,
      life: null,
      leaderSilentMicros: 0,
      hasStraggler: false,
      pacer: new Pacer(),
      timeRequest: () => undefined,
      space: 'free',
      hasTightDisk: false,
      answerMicros: 0,
      rules: fixedRules(),
      store,
      propose: () => {
        leader.proposals += 1
        return 'taken'
      },
      read: () => 'notLeader',
      reply: () => {},
      send: (to, message) => {
        for (const { replica } of to) leader.note(replica, message)
      },
      event: () => {},
      ...more,
    }
    this.follow.tick(this.context)
  }

  private note(replica: number, message: Message): void {
    if (message.type !== 'configPoll') return
    this.polls.push({ replica, after: message.after })
    this.pauseMicros = message.pace?.pauseMicros ?? 0
  }

  /** Wakes it when it wants to be woken, until the time is over. */
  pass(ms: number): void {
    const until = this.micros + ms * 1000
    while (this.follow.wakeAt() <= until) {
      this.micros = this.follow.wakeAt()
      this.follow.tick(this.context)
    }
    this.micros = until
  }

  tell(version: number): void {
    this.follow.onClusterVersion({ rules: version, without: [] }, this.context)
  }

  answer(replica: number, after: number, configs: readonly Config[]): void {
    const from = { gid: 0, replica, incarnation: 'm' }
    this.follow.onConfigs(from, { type: 'configs', after, configs, latest: 9 }, this.context)
  }
}

test('an unanswered poll soon goes to the next shardmaster', () => {
  const leader = new Leader(EMPTY)
  leader.pass(2 * CONFIG_POLL_REPEAT_MS + 10)
  assert.equal(
    leader.polls.map(({ replica }) => replica),
    [0, 1, 2],
  )
})

test('a new configuration from any shardmaster is adopted once', () => {
  const leader = new Leader(EMPTY)
  leader.pass(CONFIG_POLL_REPEAT_MS + 10)
  const next = { ...EMPTY, num: 1 }
  leader.answer(0, 0, [next])
  leader.answer(1, 0, [next])
  assert.is(leader.proposals, 1)
  assert.equal(leader.polls.at(-1), { replica: 1, after: 1 })
})

/** A group at the floor with a silent member, in a release that supports more than the cluster. */
function unversioned() {
  const wanted = []
  const members = () => [{ replica: 2, knows: null, marked: 0 }]
  const rules = {
    ...fixedRules(RULES[6]),
    newest: 8,
    members,
    change: one => wanted.push(one),
  }
  return { rules, wanted }
}

test('a new group takes the version in force, not its newest, before a configuration', () => {
  const { rules, wanted } = unversioned()
  const leader = new Leader(EMPTY, { rules })
  leader.tell(7)
  assert.equal(wanted, [{ rules: 7, without: [], isNewGroup: true }])
  leader.answer(0, 0, [{ ...EMPTY, num: 1 }])
  assert.is(leader.proposals, 0)
  rules.current = RULES[7]
  leader.pass(2 * CONFIG_POLL_REPEAT_MS)
  assert.is(leader.proposals, 1)
})

test('a new group that is at the version in force adopts a configuration once it hears so', () => {
  const leader = new Leader(EMPTY, { rules: unversioned().rules })
  leader.answer(0, 0, [{ ...EMPTY, num: 1 }])
  leader.tell(6)
  assert.is(leader.proposals, 1)
})

test('a new group that has not heard the version waits, and asks again', () => {
  let reports = 0
  const send = (_to, { type }) => {
    if (type === 'groupRules') reports += 1
  }
  const leader = new Leader(EMPTY, { rules: unversioned().rules, send })
  leader.answer(0, 0, [{ ...EMPTY, num: 1 }])
  reports = 0
  leader.pass(2 * CONFIG_POLL_REPEAT_MS)
  assert.equal([leader.proposals, reports > 0], [0, true])
})

test('polls stay few, however many are answered late with nothing new', () => {
  const leader = new Leader(EMPTY)
  for (let step = 0; step < 100; step++) {
    leader.pass(100)
    for (const replica of [0, 1, 2]) leader.answer((replica + step) % 3, 0, [])
  }
  const most = 100 + (100 * 100) / CONFIG_POLL_REPEAT_MS
  assert.ok(leader.polls.length <= most, `${leader.polls.length} in 10 s`)
})

test('shardmasters that respond late are not searched for', () => {
  const leader = new Leader(EMPTY)
  for (let step = 0; step < 20; step++) {
    leader.pass(1_000)
    leader.answer((leader.polls.at(-1).replica + 2) % 3, 0, [])
  }
  assert.ok(leader.polls.every(({ replica }) => replica < 3))
})

test('a slow group repeats its poll later, yet often enough to count as running', () => {
  const leader = new Leader(EMPTY, { answerMicros: 3e6 })
  leader.pass(CONFIG_POLL_TIMEOUT_MS - 1)
  assert.is(leader.polls.length, 1)
  leader.pass(1)
  assert.is(leader.polls.length, 2)
})

test('each of thousands of groups polls only as often as it is answered', () => {
  const groups = Object.fromEntries(
    Array.from({ length: 5_000 }, (_, index) => [String(index + 1), ['http://a:1']]),
  )
  const leader = new Leader({ ...EMPTY, groups })
  leader.pass(CONFIG_POLL_MS + 100)
  assert.is(leader.polls.length, 1)
  leader.pass(CONFIG_POLL_TIMEOUT_MS)
  assert.is(leader.polls.length, 2)
})

test('when the known shardmasters are silent, a group polls former and possible new ones', () => {
  const leader = new Leader({ ...EMPTY, addresses: { 0: ['', 'http://b:1'] } })
  const wasAsked = (id: number) => leader.polls.some(({ replica }) => replica === id)
  leader.pass(CONFIG_POLL_TIMEOUT_MS)
  assert.equal([1, 2, 8].map(wasAsked), [true, false, false])
  leader.pass(2 * CONFIG_POLL_TIMEOUT_MS)
  assert.equal([2, 8].map(wasAsked), [true, true])
  leader.answer(8, 0, [{ ...EMPTY, num: 1 }])
  assert.is(leader.proposals, 1)
})

test('a poll reports a longer pause where followers answer more slowly', () => {
  const pacer = { hasBusyClients: () => true }
  const told = (answerMicros: number) =>
    new Leader(EMPTY, { answerMicros, pacer, rules: fixedRules(RULES[1]) }).pauseMicros
  assert.is(told(3_000) / told(1_000), 3)
})

test.run()
