// When a machine lets a rollout go on, and what an operator's override changes.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Exits } from '../../../../ops/machine/agent/exits.ts'
import { replicaProblem } from '../../../../ops/machine/agent/readiness/decision.ts'
import { parseSubjects } from '../../../../ops/machine/agent/readiness/override.ts'
import { Readiness } from '../../../../ops/machine/agent/readiness/readiness.ts'
import { readinessRoutes } from '../../../../ops/machine/agent/readiness/routes.ts'
import { currentProblem, SILENT_MS } from '../../../../ops/machine/agent/running-replica.ts'

const test = suite('readiness for rollouts')

const entry = (gid, more = {}) => ({
  gid,
  replica: 0,
  since: 7,
  order: 'run',
  founders: null,
  ...more,
})
const FOUNDERS = { founders: ['https://m1.test:4203'] }
const UNHEARD = { isHeard: false, ordersProblem: 'no orders' }

/** A healthy machine with these differences. `down`: the groups and services that do not serve. */
function factsOf({
  replicas = [entry(0), entry(1), entry(2)],
  unlisted = [],
  awaited = undefined,
  assignment = { record: { replicas, services: ['archive'] }, awaited },
  refusal = null,
  down = [],
  ...more
}) {
  return {
    state: { assignment, unlisted, refusal },
    ...{
      isStopping: false,
      ordersProblem: null,
      isHeard: true,
      isCutOff: false,
      isApiServed: true,
    },
    problemOf: ({ gid }) => (down.includes(gid) ? 'has no leader' : null),
    isServing: service => !down.includes(service),
    front: null,
    ...more,
  }
}

function startMachine() {
  const lines = []
  let facts = null
  const log = (level, text, fields = {}) =>
    lines.push([level, text, ...Object.values(fields)].join(': '))
  const readiness = new Readiness(() => facts, log)
  const shown = ({ blocking }) =>
    blocking.map(({ type, subject }) => `${type}${subject ?? ''}`).join()
  const sees = differences => {
    facts = factsOf(differences)
    return shown(readiness.check())
  }
  const override = (...subjects) => shown(readiness.override(subjects, 'ada'))
  return { readiness, lines, sees, override }
}

/** What blocks a machine after its start, and what blocks one that has been ready. */
const CASES = [
  ['all is well', {}, '', ''],
  ['a spare', { replicas: [] }, '', ''],
  ['a new disk before its first copy', { replicas: [], awaited: [0, 1] }, 'copy0,copy1', ''],
  ['a new disk between two copies', { replicas: [entry(0)], awaited: [1] }, 'copy1', ''],
  ['a learner, or a dead group', { down: [2] }, 'replica2', ''],
  ['frozen shardmasters', { ...UNHEARD, down: [0] }, 'orders0,replica0', ''],
  ['a spare without shardmasters', { ...UNHEARD, replicas: [] }, 'orders0', ''],
  ['a partition', { ...UNHEARD, isCutOff: true, down: [1] }, 'orders0,replica1', 'orders0'],
  ['a first group', { replicas: [entry(3, { ...FOUNDERS, since: 0 })], down: [3] }, 'replica3', ''],
  ['a group that is being added', { replicas: [entry(3, FOUNDERS)], down: [3] }, '', ''],
  ['refounded shardmasters', { replicas: [entry(0, FOUNDERS)], down: [0] }, 'replica0', ''],
  ['a replica that has moved away', { replicas: [entry(1, { order: 'stop' })], down: [1] }, '', ''],
  ['a replica that the orders omit', { unlisted: [entry(3)], down: [3] }, 'replica3', ''],
  ['a setting that the archive rejects', { down: ['archive'] }, 'servicearchive', ''],
  ['a front that is starting', { front: { isServing: false } }, 'servicefront', ''],
  ['no API port', { isApiServed: false }, 'machine', 'machine'],
  ['retired', { refusal: 'retired' }, 'machine', 'machine'],
  ['SIGTERM', { isStopping: true }, 'machine', 'machine'],
]

test('a starting machine waits for all that it has or is to get back', () => {
  for (const [name, facts, waits] of CASES) assert.is(startMachine().sees(facts), waits, name)
})

test('a front that has started and is silent is named as that', () => {
  const reasonFor = front => {
    const { sees, readiness } = startMachine()
    sees({ front })
    return readiness.check().blocking[0]?.reason
  }
  assert.is(reasonFor({ isServing: true }), undefined)
  assert.is(reasonFor({ isServing: false }), 'the front has not started')
  assert.is(reasonFor({ isServing: false, isSilent: true }), 'the front does not respond')
})

test('a machine that has been ready stays so while it can serve', () => {
  for (const [name, facts, , waits] of CASES) {
    const { sees } = startMachine()
    assert.equal([sees({}), sees(facts), sees({})], ['', waits, ''], name)
  }
})

test('a machine that was refused has to prove itself again', () => {
  const { sees } = startMachine()
  assert.equal([{}, { refusal: 'retired' }, { down: [1] }].map(sees), ['', 'machine', 'replica1'])
})

test('an override covers only the named groups, and ends with its cause', () => {
  const { sees, override, readiness, lines } = startMachine()
  sees({ down: [1, 2] })
  assert.is(override(0, 1), 'replica2')
  assert.equal(Object.keys(readiness.report()), ['unreadyMs', 'isOverridden'])
  assert.is(sees({ down: [0, 2] }), 'replica0,replica2')
  assert.is(sees({ down: [1] }), 'replica1')
  assert.equal(lines, [
    'warn: an operator has overridden readiness: ada: its replica of group 1 has no leader',
    'info: an override of readiness has ended: its replica of group 1 has no leader',
  ])
  assert.is(override(1), '')
  assert.equal(readiness.report(), { isOverridden: true })
  sees({})
  assert.equal(readiness.report(), {})
})

test('no override helps a machine that is retired, stops, has no port or awaits its mount', () => {
  const cases = [
    { refusal: 'retired' },
    { isStopping: true },
    { isApiServed: false },
    { assignment: null },
  ]
  for (const facts of cases) {
    const { sees, override } = startMachine()
    sees(facts)
    assert.is.not(override(0, 1, 2, 'archive'), '', JSON.stringify(facts))
  }
})

test('an empty machine that was overridden waits for its copies once it learns of them', () => {
  const { sees, override } = startMachine()
  assert.is(sees({ ...UNHEARD, assignment: null }), 'admission0')
  assert.is(override(0), '')
  assert.is(sees({ replicas: [], awaited: [0] }), 'copy0')
})

test('a replica counts once it votes and has caught up', () => {
  const voter = { rules: { current: 6 }, role: 'follower', leader: 1, isReady: true, machine: {} }
  const cases = [
    [{}, null],
    [{ role: 'stranger' }, 'has no vote yet'],
    [{ role: 'forming' }, 'has no vote yet'],
    [{ snapshot: { from: 1, bytes: 9 } }, 'is copying the data'],
    [{ isReady: false }, 'has not caught up'],
    [{ isReady: false, leader: null }, 'has no leader'],
    [
      { isReady: false, rules: { current: 5 } },
      'is at cluster version 5; if that lasts, run shardctl upgrade finish',
    ],
    [
      { isReady: false, leader: null, rules: { current: 5 } },
      'is at cluster version 5; if that lasts, start this release on all machines',
    ],
    [{ machine: { problem: 'data is missing' } }, 'cannot serve: data is missing'],
  ]
  for (const [fields, problem] of cases) assert.is(replicaProblem({ ...voter, ...fields }), problem)
})

test('an old status, or one of an earlier run, proves nothing', () => {
  const exits = new Exits()
  const problem = (at, now = at) => currentProblem({ exits, seen: { problem: null, at } }, now)
  const before = performance.now() - 1
  assert.is(problem(before), 'is not running')
  exits.onRunning()
  const after = performance.now()
  assert.is(problem(before), 'has not started')
  assert.is(problem(after), null)
  assert.is(problem(after, after + SILENT_MS + 1), 'does not respond')
})

test('an override names groups and services, and nothing else', () => {
  assert.equal(parseSubjects('0,12,archive,front'), [0, 12, 'archive', 'front'])
  for (const list of ['', '1,', '-1', 'all', '1.5']) assert.is(parseSubjects(list), null, list)
})

test('anyone may probe, and only an admin may override', () => {
  const { readiness, sees } = startMachine()
  const [probe, override] = readinessRoutes(readiness)
  assert.equal([probe.role, override.role, override.isForPeers], ['public', 'admin', undefined])
  sees({ down: [2] })
  const post = query =>
    override.handle({ query: new URLSearchParams(query), grant: { name: 'ada' } })
  assert.is(post('').code, 'bad-request')
  const reason = 'its replica of group 2 has no leader'
  assert.is(probe.handle().detail, reason)
  assert.equal(JSON.parse(post('for=2').body), { overridden: [reason], waitsFor: [] })
  assert.equal(JSON.parse(probe.handle().body), { status: 'ready', overridden: [reason] })
})

test.run()
