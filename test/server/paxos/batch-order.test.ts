import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeBatch, encodeVersionChange } from '../../../server/paxos/batch.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'
import { AppendMachine, elect, ledGroup } from '../../support/core/directed-group.ts'

const test = suite('the order of batches')

/** Replica 0 alone accepts four commands. Replica 1 succeeds it, and then replica 0 leads again. */
function deposeAndReturn(group, successorRequests) {
  for (const letter of 'wxyz') group.request(0, letter)
  group.sync(0)
  group.drop(() => true)
  elect(group, 1, [2])
  group.settle([1, 2])
  for (const request of successorRequests) group.request(1, request)
  group.pass(500, [1, 2])
  group.pass(500)
  elect(group, 0, [2])
  group.pass(500)
  group.request(0, '.')
  group.pass(500)
  return group.lives.map(({ machine }) => machine.log)
}

function eventsOf(group, replica, type) {
  const events = group.told.flatMap(told => (told.replica === replica ? told.events : []))
  return events.filter(event => event.type === type)
}

test("a deposed leader's batches have no effect after its successor's", () => {
  const group = ledGroup()
  assert.equal(deposeAndReturn(group, ['N']), ['N.', 'N.', 'N.'])
  const skipped = eventsOf(group, 0, 'batchSkipped')
  assert.equal(
    skipped.map(({ commands, isLeader }) => ({ commands, isLeader })),
    Array(2).fill({ commands: 1, isLeader: true }),
  )
})

test('nor after a successor that has only served reads', () => {
  assert.equal(deposeAndReturn(ledGroup(), ['read']), ['.', '.', '.'])
})

test('an inherited batch behind a gap is applied', () => {
  const group = ledGroup()
  group.request(0, 'x')
  group.drop(() => true)
  group.request(0, 'y')
  group.deliver(({ to }) => to === 1)
  group.sync(1)
  group.drop(() => true)
  elect(group, 1, [2])
  group.pass(500, [1, 2])
  assert.is(group.life(2).machine.log, 'y')
})

const members = [0, 1, 2].map(replica => ({ replica, incarnation: 'a' }))
const ballotOf = round => (round === 0 ? null : { round, ...members[1] })
const batch = (round, letters) =>
  encodeBatch({
    wallMs: 0,
    ballot: ballotOf(round),
    commands: [...letters].map(letter => Buffer.from(letter)),
  })
const VERSION_6 = encodeVersionChange({ rules: 6, without: [] })
const TICKET = {
  formation: 'f+1.0',
  rules: 3,
  prelude: Buffer.from('<'),
  command: Buffer.from('>'),
}

/** Replica 0, which has learned `decided`, and accepted `undecided` under a ballot of round 1. */
function start({ decided = [], undecided = [], voters = members, ...options }) {
  const known = decided.length + 1
  const records = [
    { type: 'formed', formation: { id: 'f', members: voters } },
    { type: 'marked', rules: 6 },
    ...[VERSION_6, ...decided].map((value, at) => ({ type: 'learn', slot: at + 1, value })),
    ...undecided.map((value, at) => {
      return { type: 'accept', slot: known + at + 1, value, ballot: ballotOf(1), decided: known }
    }),
  ]
  const machine = new AppendMachine()
  const core = createReplica({
    gid: 1,
    self: members[0],
    peers: voters.map(({ replica }) => replica),
    nowMicros: 0,
    settings: { ...DEFAULT_SETTINGS, membersWindow: 2 },
    random: () => 0.5,
    store: new MemoryStore(),
    records,
    machine,
    ...options,
  })
  let micros = 0
  let upTo = 0
  const events = []
  const replies = []
  const step = inputs => {
    const output = core.step({ micros, wallMs: 1 }, inputs)
    upTo += output.records.length
    events.push(...output.events)
    replies.push(...output.replies)
    if (output.hasMore) step([])
  }
  /** Lets seconds pass, with a disk that keeps up. The inputs arrive in the first. */
  const run = (seconds, ...inputs) => {
    for (let left = seconds; left > 0; left--) {
      micros += 1_000_000
      step([{ type: 'durable', upTo }, ...inputs.splice(0)])
    }
  }
  return { machine, run, events, replies }
}

const request = text => ({ type: 'request', id: 1, request: text })

test('batches without a ballot apply until the first with one', () => {
  const decided = [batch(0, 'a'), batch(0, 'b'), batch(2, 'c'), batch(0, 'x'), batch(2, 'd')]
  assert.is(start({ decided }).machine.log, 'abcd')
})

test('the applied ballot is part of the store', async () => {
  const store = new MemoryStore()
  start({ decided: [batch(2, 'a')], store })
  await store.flush()
  const decided = [batch(2, 'a'), batch(1, 'x'), batch(2, 'b')]
  assert.is(start({ decided, store }).machine.log, 'ab')
})

const RECOVERY = {
  isForcedRecovery: true,
  self: { replica: 0, incarnation: 'b' },
  recovery: TICKET,
}

test('a recovery raises the epoch before the first undecided batch that is not skipped', () => {
  const undecided = [batch(1, 'x'), batch(0, 'y'), batch(7, 'b')]
  assert.is(start({ ...RECOVERY, decided: [batch(7, 'a')], undecided }).machine.log, 'a<b>')
})

test("a recovery's own command is applied, whether the highest ballot is stored or only logged", async () => {
  const store = new MemoryStore()
  start({ decided: [batch(7, 'a')], store })
  await store.flush()
  assert.is(start({ ...RECOVERY, decided: [batch(7, 'a')], store }).machine.log, 'a>')
  assert.is(start({ ...RECOVERY, undecided: [batch(7, 'a')] }).machine.log, '<a>')
})

test('a survivor that has promised less than it has applied leads above that at once', () => {
  for (const recovery of [TICKET, null]) {
    const { machine, run, events } = start({ ...RECOVERY, recovery, decided: [batch(7, 'a')] })
    run(5)
    run(3, request('b'))
    assert.is(machine.log, recovery === null ? 'ab' : 'a>b')
    assert.is(events.filter(({ type }) => type === 'electionWon').length, 1)
  }
})

test('a leader that applies a higher ballot reports its writes as not run, and is elected anew', () => {
  const alone = { voters: [members[0]], undecided: [batch(7, 'a')] }
  const { machine, run, events, replies } = start(alone)
  while (!events.some(({ type }) => type === 'electionStarted')) run(1)
  run(8, request('x'))
  assert.equal(
    replies.map(({ reply }) => reply.type),
    ['notLeader'],
  )
  run(3, request('b'))
  assert.is(machine.log, 'ab')
})

test.run()
