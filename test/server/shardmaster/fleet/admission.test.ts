// Which agents the shardmasters admit, and what they tell the others.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { APPLICANTS_MAX } from '../../../../server/shardmaster/fleet/limits.ts'
import { Agent, entriesOf, idOf, reportOf, Shardmasters, seatingOf } from './agents.ts'

const test = suite('admission of machines')

const UNREACHABLE = { type: 'failed', cause: 'connect ECONNREFUSED' }
const FOUNDERS = [1, 2, 3].map(number => `https://m${number}.test:4101`)
const firstStart = (replica, more = {}) => ({
  replicas: [
    { gid: 0, replica, founders: [] },
    { gid: 1, replica, founders: FOUNDERS },
  ],
  services: ['archive'],
  replaces: null,
  ...more,
})
const replacing = replaces => ({ firstStart: { replicas: [], services: [], replaces } })
const newDisk = (fields = {}) => new Agent(1, { id: idOf(101), ...fields })

test('a machine is admitted only after a connection to its address has reached it', () => {
  const masters = new Shardmasters()
  const agent = new Agent(1)
  const ask = () => masters.ask({ type: 'machineReport', report: agent.sent, verification: null })
  assert.equal(ask().orders, { type: 'unverified' })
  const { type, reason } = agent.report(masters, UNREACHABLE)
  assert.is(type, 'waiting')
  assert.match(reason, 'cannot reach machine m1 at https://m1.test:4000 (connect ECONNREFUSED)')
  assert.equal(masters.view().applicants, [{ name: 'm1', id: agent.id, state: 'waiting', reason }])
  assert.equal(masters.view().machines, [])
  assert.is(agent.report(masters).type, 'assigned')
  assert.equal(masters.view().applicants, [])
  const logged = masters.log.length
  assert.is(ask().orders.type, 'assigned')
  assert.is(masters.log.length, logged)
  assert.equal(masters.elect(1).ask({ type: 'fleet', historyLimit: 0 }).view.machines[0].last, null)
  assert.equal(ask().orders, { type: 'unverified' })
})

test('a copy of a running folder is refused, also once its original is down', () => {
  const masters = new Shardmasters()
  const [original] = masters.admit(1)
  const copy = new Agent(1, { ...original.sent, boot: 'second', version: 'copy' })
  const orders = copy.report(masters, { type: 'reached', ...original.sent })
  assert.is(orders.type, 'refused')
  assert.match(orders.reason, 'copy of its folder')
  assert.equal(copy.report(masters, UNREACHABLE), orders)
  assert.is(masters.view().machines[0].last.version, '0.4.0')
  assert.is(original.report(masters).type, 'assigned')
})

test('an agent whose address leads to another machine is refused', () => {
  const masters = new Shardmasters()
  const orders = new Agent(2).report(masters, { type: 'reached', ...reportOf(1) })
  assert.is(orders.type, 'refused')
  assert.match(orders.reason, 'another machine responds at https://m2.test:4000 (m1')
})

test("a machine's data is refused at another address, and its labels may change", () => {
  const masters = new Shardmasters()
  const [agent, other] = masters.admit(2)
  const moved = new Agent(1, { ...agent.sent, host: 'elsewhere.test', boot: 'second' })
  assert.match(moved.report(masters).reason, 'the data of machine m1 at https://m1.test:4000')
  Object.assign(agent.sent, { name: 'first', zone: 'z1', host: 'M1.test' })
  agent.report(masters)
  assert.equal([agent.record.name, agent.record.zone], ['first', 'z1'])
  other.sent.name = 'first'
  other.report(masters)
  assert.is(other.record.name, 'm2')
})

test('an address that no process may have is refused without a probe', () => {
  const masters = new Shardmasters()
  for (const fields of [{ host: '0.0.0.0' }, { host: 'a/b c' }, { basePort: 65_400 }]) {
    const report = reportOf(1, fields)
    const { orders } = masters.ask({ type: 'machineReport', report, verification: null })
    assert.match(orders.reason, 'no machine can have the host')
  }
})

test("the view has a report's stale credentials and relay counts", () => {
  const masters = new Shardmasters()
  const signals = {
    hasStaleCredentials: true,
    isDiskStalled: true,
    unreached: ['https://m2:4101'],
    relayed: { passed: 2, refused: 1, failed: 0 },
  }
  masters.run(1, masters.admit(1, signals))
  const { hasStaleCredentials, isDiskStalled, unreached, relayed } = masters.view().machines[0].last
  assert.equal({ hasStaleCredentials, isDiskStalled, unreached, relayed }, signals)
})

const running = observed => ({
  replicas: [{ gid: 1, replica: 0, since: 1, state: 'running', uncleanExits: 0, observed }],
})
const OBSERVED = { incarnation: 'a', role: 'follower', members: [] }
/** What makes other machines fail to connect for a while, and ends. */
const OUTAGES = {
  'its agent restarts': (_, agent) => Object.assign(agent.sent, { boot: 'second' }),
  'it is frozen or cut off': masters => masters.pass(4_000),
  'a replica restarts or hangs': (masters, agent) => {
    Object.assign(agent.sent, running(null))
    masters.run(1, [agent])
    Object.assign(agent.sent, running(OBSERVED))
  },
  'a new leader does not know its past': masters => masters.elect(0),
}

for (const [name, outage] of Object.entries(OUTAGES))
  test(`a machine has just returned for 25 s after ${name}`, () => {
    const masters = new Shardmasters()
    const [agent] = masters.admit(1, running(OBSERVED))
    const after = seconds => {
      masters.run(seconds, [agent])
      return masters.view().machines[0].last.hasJustReturned
    }
    assert.is(after(25), undefined)
    outage(masters, agent)
    assert.equal([after(1), after(24), after(1)], [true, true, undefined])
  })

test('only a machine that reports a front is told the fronts of all', () => {
  const masters = new Shardmasters()
  const [first, second] = masters.admit(2)
  const front = { isServing: false, uncleanExits: 0, obstacle: 'port' }
  const { assignment } = new Agent(1, { ...first.sent, front }).report(masters)
  assert.equal(
    assignment.fronts,
    [first, second].map(({ sent }) => `https://${sent.host}:${sent.basePort + 279}`),
  )
  assert.is(second.report(masters).assignment.fronts, undefined)
  assert.equal(masters.view().machines[0].last.front, front)
})

test('first starts seed the registry, and a service goes to one machine only', () => {
  const masters = new Shardmasters()
  const [first, second] = [0, 1].map(id => new Agent(id + 1, { firstStart: firstStart(id) }))
  first.report(masters)
  const { assignment } = second.report(masters)
  assert.equal(second.record.replicas, [
    { gid: 0, replica: 1, since: 0, order: 'run', founders: null },
    { gid: 1, replica: 1, since: 0, order: 'run', founders: FOUNDERS },
  ])
  assert.equal([first.record.services, second.record.services], [['archive'], []])
  assert.equal(assignment.services, { archive: 'https://m1.test:4200', dashboard: null })
  assert.equal(assignment.groups[1], FOUNDERS)
  assert.is(masters.first.machine.registry().lastGid, 1)
})

test('a first start runs in a joined group only where it has a claim to its seat', () => {
  const cases = [
    ['its address is listed', ['', '', ''], 2, '1/2 run'],
    ['its seat names it', ['', '', idOf(3)], 2, '1/2 run'],
    ['its seat names another machine', ['', '', idOf(9)], 2, '1/2 stop'],
    ['its id has another address', ['', '', ''], 1, '1/1 stop'],
  ]
  for (const [name, seats, replica, expected] of cases) {
    const masters = new Shardmasters()
    masters.change({ op: 'join', gid: 1, servers: FOUNDERS, seats })
    const agent = new Agent(3, { firstStart: firstStart(replica) })
    agent.report(masters)
    assert.equal(
      [entriesOf(agent.record)[1], agent.record.replicas[1].founders],
      [expected, null],
      name,
    )
  }
})

test('a new id under a known name waits for its mount, and then starts empty', () => {
  const masters = new Shardmasters()
  const [old, ...others] = masters.admit(3)
  masters.seat(1, [old, ...others]).act({ op: 'repairAfter', ms: 10_000 })
  masters.run(20, others)
  const empty = newDisk()
  assert.match(masters.run(10, [...others, empty]).reason, /check the mount.*after 10 s/)
  assert.is(masters.run(1, [...others, empty]).type, 'assigned')
  assert.equal(empty.record.replicas, [])
  assert.equal(entriesOf(masters.recordOf(old)), ['1/0 run'])
})

test('a new disk or a successor is told which groups still lack the lost replicas', () => {
  for (const heir of [newDisk(), new Agent(4, replacing('m1'))]) {
    const masters = new Shardmasters()
    const [old, ...others] = masters.admit(3)
    for (const gid of [1, 2]) masters.seat(gid, [old, ...others])
    masters.act({ op: 'repairAfter', ms: 1_000 })
    masters.run(7, [...others, heir])
    const awaited = (agent = heir) => agent.report(masters).assignment.awaited
    assert.equal([awaited(), awaited(others[0])], [[1, 2], undefined])
    masters.take({ op: 'place', ...seatingOf(1, [heir, ...others]) })
    assert.equal(awaited(), [2])
    const { since } = masters.recordOf(old).replicas.find(({ gid }) => gid === 2)
    masters.take({ op: 'stop', machine: old.id, gid: 2, since })
    assert.equal(awaited(), [2])
    masters.take({ op: 'delete', machine: old.id, gid: 2, since })
    assert.is(awaited(), undefined)
  }
})

test('the wait for a mount starts again when the old disk reports, and under a new leader', () => {
  const masters = new Shardmasters()
  const [old] = masters.admit(1)
  masters.act({ op: 'repairAfter', ms: 10_000 })
  const empty = newDisk()
  masters.run(9, [empty])
  old.report(masters)
  assert.is(masters.run(9, [empty]).type, 'waiting')
  assert.is(masters.elect(1).run(10, [empty]).type, 'waiting')
  masters.act({ op: 'drain', name: 'm1', forMs: 5_000 })
  assert.match(masters.run(4, [empty]).reason, 'once its drain has ended')
  assert.is(masters.run(1, [empty]).type, 'assigned')
})

test('a second machine cannot take the name of one that responds', () => {
  const masters = new Shardmasters()
  const [first] = masters.admit(1)
  masters.act({ op: 'repairAfter', ms: 1_000 })
  assert.match(masters.run(9, [first, new Agent(2, { name: 'm1' })]).reason, 'is called m1 too')
})

test('of two admissions under one name that are in flight together, only the first counts', () => {
  const masters = new Shardmasters()
  const ids = [reportOf(1), reportOf(2, { name: 'm1' })].map(report => {
    const verification = { type: 'reached', ...report }
    return masters.first.submit({ type: 'machineReport', report, verification })
  })
  masters.settle()
  assert.equal(
    ids.map(id => masters.first.replies.get(id).orders.type),
    ['assigned', 'waiting'],
  )
})

test('a replacement waits while its predecessor responds, acts once, and can be undone', () => {
  const masters = new Shardmasters()
  const [old] = masters.admit(1)
  masters.act({ op: 'pause' })
  const heir = new Agent(2, replacing('m1'))
  assert.match(masters.run(9, [old, heir]).reason, 'm1, which m2 is to replace, still responds')
  assert.is(masters.run(5, [heir]).type, 'assigned')
  const standing = () => [masters.recordOf(old).state, masters.recordOf(old).successor]
  assert.equal(standing(), ['decommissioning', heir.id])
  masters.act({ op: 'recommission', name: 'm1' })
  Object.assign(heir.sent, replacing('m1'))
  masters.run(1, [heir])
  assert.equal(standing(), ['active', null])
})

test('a machine that replaces its own name does not wait for the mount', () => {
  const masters = new Shardmasters()
  const [old] = masters.admit(1)
  assert.is(newDisk(replacing('m1')).report(masters).type, 'assigned')
  assert.is(masters.recordOf(old).successor, idOf(101))
})

test('a volume that is mounted over the data that has replaced it gets its place back', () => {
  for (const isRetired of [false, true]) {
    const masters = new Shardmasters()
    const [volume] = masters.admit(1)
    const hidden = newDisk(replacing('m1'))
    hidden.report(masters)
    if (isRetired) masters.take({ op: 'retire', machine: volume.id })
    const states = () => [volume, hidden].map(agent => masters.recordOf(agent).state)
    const before = states()
    Object.assign(volume.sent, { boot: 'f'.repeat(16), hiddenId: hidden.id })
    volume.report(masters, UNREACHABLE)
    assert.equal(states(), before)
    assert.is(masters.run(3, [volume]).type, 'assigned')
    assert.equal(states(), ['active', 'retired'])
  }
})

test('a late mount takes back no decommissioning, and displaces no other machine', () => {
  const masters = new Shardmasters()
  const [volume, other] = masters.admit(2)
  const hidden = newDisk(replacing('m1'))
  hidden.report(masters)
  masters.take({ op: 'retire', machine: volume.id })
  volume.sent.hiddenId = other.id
  assert.is(volume.report(masters).type, 'refused')
  masters.run(3, [hidden, other])
  masters.act({ op: 'decommission', name: 'm1' })
  volume.sent.hiddenId = hidden.id
  assert.is(volume.report(masters).type, 'refused')
})

test('a retired machine is refused until it is readmitted, and then runs its directories', () => {
  const masters = new Shardmasters()
  const [gone, second, third, spare] = masters.admit(4)
  masters.seat(1, [gone, second, third]).run(1, [gone])
  const [{ since }] = gone.record.replicas
  masters.take({ op: 'place', ...seatingOf(1, [null, second, third, spare]) })
  for (const op of ['stop', 'delete']) masters.take({ op, machine: gone.id, gid: 1, since })
  masters.take({ op: 'retire', machine: gone.id })
  const { type, reason } = gone.report(masters)
  assert.equal([type, masters.view().applicants[0].state], ['refused', 'refused'])
  assert.match(reason, `m1 (${gone.id}) is retired`)
  assert.equal(second.report(masters).assignment.retired, [gone.id])
  masters.act({ op: 'readmit', name: 'm1' })
  // The second machine still lists the retirement, which must not undo the readmission.
  assert.is(masters.run(2, [second, gone]).type, 'assigned')
  assert.equal(gone.record.replicas, [{ gid: 1, replica: 0, since, order: 'run', founders: null }])
})

test('a retired machine stays refused after its record has been dropped', () => {
  const masters = new Shardmasters({ retiredMachinesKept: 2 })
  const agents = masters.admit(4)
  for (const { id } of agents.slice(0, 3)) masters.take({ op: 'retire', machine: id })
  assert.equal(
    masters.view().machines.map(({ name }) => name),
    ['m2', 'm3', 'm4'],
  )
  masters.first.restart()
  assert.is(agents[0].report(masters.elect(0)).type, 'refused')
  assert.is(newDisk().report(masters).type, 'waiting')
  masters.act({ op: 'admit', name: 'm1' })
  assert.is(newDisk().report(masters).type, 'assigned')
})

test('machines wait above the limit', () => {
  const full = new Shardmasters({ machinesMax: 2 })
  full.admit(2)
  assert.match(new Agent(3).report(full).reason, '2 machines, which is the limit')
})

test('a report raises the cluster version of a cluster that has had no group, and of no other', () => {
  const masters = new Shardmasters(RULES[6])
  const requested = []
  masters.rules = { ...masters.rules, newest: 7, change: ({ rules }) => requested.push(rules) }
  new Agent(1).report(masters)
  assert.equal([...new Set(requested)], [7])
  masters.change({ op: 'join', gid: 1, servers: FOUNDERS })
  requested.length = 0
  new Agent(1).report(masters)
  assert.equal(requested, [])
})

test('applicants are bounded, and disappear once they are silent', () => {
  const masters = new Shardmasters()
  for (let number = 0; number <= APPLICANTS_MAX; number++)
    new Agent(number).report(masters, UNREACHABLE)
  const { applicants } = masters.view()
  assert.equal([applicants.length, applicants[0].name], [APPLICANTS_MAX, 'm1'])
  assert.equal(masters.pass(5_000).view().applicants, [])
})

test('the view shows silence, and how far a clock is ahead', () => {
  const masters = new Shardmasters()
  masters.admit(1, { wallMs: masters.wallMs + 700 })
  const [{ silentMs, last }] = masters.pass(3_000).view().machines
  assert.equal([silentMs, last.clockOffsetMs], [3_000, 700])
  assert.is(masters.replicas[1].machine.fleetView(masters.first.context().now), null)
})

test('a new machine that offers to replace its own disk is admitted like any other', () => {
  const masters = new Shardmasters()
  assert.is(new Agent(1, replacing('m1')).report(masters).type, 'assigned')
  assert.is(masters.view().history[0].reason, 'machine m1 is admitted')
})

test.run()
