// Shardmasters that have lost data learn the registry back from the agents.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { VirtualCluster } from '../../../support/core/virtual-cluster.ts'
import { Agent, entriesOf, idOf, SCHEDULE, Shardmasters, seatingOf } from './agents.ts'

const test = suite('merging the registry')

/**
 * Group 1 ran on m1 to m3. After the first `kept` slots, m4 took over the replica and the archive
 * of m1, which was retired, and group 2 was founded. m1 has heard nothing of that.
 */
function history() {
  const masters = new Shardmasters()
  const agents = masters.admit(4)
  const [gone, ...rest] = agents
  masters.seat(1, agents.slice(0, 3)).take({ op: 'serve', service: 'archive', machine: gone.id })
  for (const agent of agents) agent.report(masters)
  const kept = masters.log.length
  masters.take({ op: 'place', ...seatingOf(1, [null, ...rest]) })
  masters.take({ op: 'serve', service: 'archive', machine: rest[2].id })
  masters.take({ op: 'retire', machine: gone.id })
  masters.take({ op: 'found', gid: 2, seats: [rest[2].id] })
  for (const agent of rest) agent.report(masters)
  return { lost: masters, agents, kept }
}

/** Shardmasters that have only the first slots of the lost ones' log. */
function survivorsOf(lost, kept) {
  const masters = new Shardmasters()
  masters.log.push(...lost.log.slice(1, kept).map(entry => ({ ...entry, waiter: null })))
  masters.wallMs = lost.wallMs + 60_000
  return masters.settle()
}

function rebuilt(masters, lost) {
  const cause = { op: 'rebuild', from: lost.query().num, actor: 'ada', reason: 'fire' }
  const configs = [{ ...lost.query(), num: 2_000, cause }]
  return masters.decide({ type: 'rebuild', configs, formations: new Map() })
}

const contentOf = ({ revision: _, ...record }) => record

test('every agent gets its own record back, from any part of the log and in any order', () => {
  for (const isEmpty of [true, false]) {
    for (const order of [
      [0, 1, 2, 3],
      [3, 2, 1, 0],
      [1, 0, 3, 2],
    ]) {
      const { lost, agents, kept } = history()
      const masters = rebuilt(survivorsOf(lost, isEmpty ? 1 : kept), lost)
      const [gone, ...rest] = agents
      const before = rest.map(({ record }) => record)
      for (const index of order) agents[index].report(masters)
      // The retired machine may have reported first, and held the archive for a moment.
      masters.run(1, rest)
      const name = `${isEmpty} ${order}`
      for (const [index, { record }] of rest.entries()) {
        assert.equal(contentOf(record), contentOf(before[index]), name)
        assert.ok(record.revision > lost.view().revision, name)
      }
      assert.is(gone.report(masters).type, 'refused', name)
      assert.is(masters.first.machine.registry().lastGid, 2, name)
      assert.equal(masters.replicas[1].dump(), masters.first.dump())
    }
  }
})

const preferencesOf = masters => {
  const { repairAfterMs, balancer } = masters.view()
  return [repairAfterMs, balancer.isOn, balancer.holdMs]
}

test('`repair after` and the balancer come back as they were last set, whoever reports first', () => {
  for (const isEmpty of [true, false]) {
    for (const isStaleFirst of [true, false]) {
      const { lost, agents, kept } = history()
      const [, stale, current, late] = agents
      lost.act({ op: 'repairAfter', ms: 7_000 })
      stale.report(lost)
      lost.act({ op: 'repairAfter', ms: 3_600_000 })
      lost.act({ op: 'balancer', isOn: true, holdMs: 9_000 })
      for (const agent of [current, late]) agent.report(lost)
      const masters = rebuilt(survivorsOf(lost, isEmpty ? 1 : kept), lost)
      for (const agent of isStaleFirst ? [stale, current] : [current, stale]) agent.report(masters)
      assert.equal(preferencesOf(masters), [3_600_000, true, 9_000])
      masters.act({ op: 'balancer', isOn: false, holdMs: null })
      late.report(masters)
      assert.equal(preferencesOf(masters), [3_600_000, false, 9_000], 'a later change stays')
      assert.equal(masters.replicas[1].dump(), masters.first.dump())
    }
  }
})

test('the schedule of backups comes back as it was last set, even if it was paused or removed', () => {
  const lastActions = [
    { op: 'pauseBackups', isPaused: false },
    { op: 'pauseBackups', isPaused: true },
    { op: 'scheduleBackups', schedule: null, isRestored: false },
  ]
  for (const action of lastActions) {
    for (const isStaleFirst of [true, false]) {
      const { lost, agents } = history()
      const [, stale, current] = agents
      lost.act({ op: 'scheduleBackups', schedule: SCHEDULE, isRestored: false })
      stale.report(lost)
      lost.act(action)
      current.report(lost)
      const masters = rebuilt(survivorsOf(lost, 1), lost)
      for (const agent of isStaleFirst ? [stale, current] : [current, stale]) agent.report(masters)
      assert.equal(masters.view().backup, lost.view().backup)
      assert.equal(masters.replicas[1].dump(), masters.first.dump())
    }
  }
})

test('orders have no preferences below cluster version 7, and then those that were set before', () => {
  const masters = new Shardmasters({ keepsPreferences: false })
  const [agent] = masters.admit(1)
  masters.act({ op: 'repairAfter', ms: 7_000 })
  assert.is(agent.report(masters).assignment.preferences, undefined)
  masters.rules = new Shardmasters().rules
  assert.is(agent.report(masters).assignment.preferences.repairAfterMs, 7_000)
})

test('a rebuild pauses the controller, and agents without news do not pause it again', () => {
  const { lost, agents } = history()
  const masters = rebuilt(survivorsOf(lost, lost.log.length), lost)
  assert.match(
    masters.pass(1_000).view().standstill,
    /paused by the recovery of the shardmasters.*shardctl repair resume continues/,
  )
  masters.act({ op: 'resume' })
  masters.run(2, agents.slice(1))
  assert.is(masters.view().pausedBy, null)
  const logged = masters.log.length
  for (const agent of agents.slice(1)) assert.is(agent.report(masters).type, 'assigned')
  assert.is(masters.log.length, logged)
})

test('a record that is ahead shows a loss even without a rebuild, and pauses the controller', () => {
  const lost = new Shardmasters()
  const [first, second] = lost.admit(2)
  const kept = lost.log.length
  lost.act({ op: 'addGroup', gid: 1, size: 2 })
  lost.run(1, [first, second])
  const masters = survivorsOf(lost, kept)
  first.report(masters)
  assert.is(masters.view().pausedBy, 'the recovery of the shardmasters')
  assert.match(masters.view().history[0].reason, 'machine m1 has restored its record')
  // A change of the outdated record must not make it win over the agent's.
  masters.pass(2_000).act({ op: 'decommission', name: 'm2' })
  assert.is(masters.recordOf(second).state, 'decommissioning')
  second.report(masters)
  assert.equal(entriesOf(second.record), entriesOf(lost.recordOf(second)))
  assert.is(second.record.replicas.length, 1)
})

test('a lost retirement is restored by any agent that knows of it', () => {
  const lost = new Shardmasters()
  const [gone, witness] = lost.admit(2)
  const kept = lost.log.length
  witness.report(lost.take({ op: 'retire', machine: gone.id }))
  const masters = survivorsOf(lost, kept)
  assert.is(gone.report(masters).type, 'assigned')
  witness.report(masters)
  assert.is(gone.report(masters).type, 'refused')
  assert.match(masters.view().history[0].reason, 'the retirement of m1')
})

test("the registry's record wins over an agent's older one", () => {
  const { lost, agents } = history()
  const [{ gid, since }] = agents[1].record.replicas
  lost.take({ op: 'stop', machine: agents[1].id, gid, since })
  agents[1].report(rebuilt(survivorsOf(lost, lost.log.length), lost))
  assert.equal(entriesOf(agents[1].record), ['1/1 stop'])
})

test('a higher epoch wins over a higher revision, and never goes back', () => {
  const { lost, agents } = history()
  const masters = rebuilt(survivorsOf(lost, lost.log.length), lost)
  Object.assign(agents[1].record, { epoch: 7, revision: 1, drainedUntil: 5 })
  agents[1].report(masters)
  assert.equal([agents[1].record.epoch, agents[1].record.drainedUntil], [7, 5])
})

test('empty shardmasters give no orders to a machine with replicas until they are rebuilt', () => {
  const { lost, agents } = history()
  const masters = survivorsOf(lost, 1)
  const { type, reason } = agents[1].report(masters)
  assert.equal([type, masters.view().machines], ['waiting', []])
  assert.match(reason, 'shardctl recover 0')
  const { assignment } = agents[1].report(rebuilt(masters, lost))
  assert.equal(assignment.groups[1], seatingOf(1, [null, ...agents.slice(1)]).servers)
})

test('a machine that only a seat still names gets a record, so that it can be replaced', () => {
  const { lost, agents } = history()
  const masters = rebuilt(survivorsOf(lost, 1), lost)
  const { name, host, basePort, replicas } = masters.recordOf(agents[2])
  assert.equal([name, host, basePort], ['m3.test:4000', 'm3.test', 4_000])
  assert.equal(entriesOf({ replicas }), ['1/2 run'])
  assert.match(new Agent(3, { id: idOf(103) }).report(masters).reason, 'check the mount')
})

test('a machine that is founded again keeps its replicas, and adds the new shardmaster', () => {
  const { lost, agents } = history()
  const replicas = [{ gid: 0, replica: 0, founders: [] }]
  agents[1].sent.firstStart = { replicas, services: [], replaces: null }
  agents[1].report(rebuilt(survivorsOf(lost, 1), lost))
  assert.equal(entriesOf(agents[1].record), ['1/1 run', '0/0 run'])
})

test('after a forced recovery, agents wait for the rebuild and the controller is paused', () => {
  const cluster = VirtualCluster.filled()
  const masters = { ask: request => cluster.ask(0, request) }
  const agent = new Agent(1)
  assert.is(agent.report(masters).type, 'assigned')
  cluster.start(0, { isForcedRecovery: true })
  assert.is(agent.report(masters).type, 'waiting')
  masters.ask({ type: 'rebuild', without: [], servers: [], actor: 'ada', reason: 'fire' })
  assert.is(agent.report(masters).type, 'assigned')
  const { view } = masters.ask({ type: 'fleet', historyLimit: 1 })
  assert.equal([view.pausedBy, view.history[0].op], ['the recovery of the shardmasters', 'merge'])
})

test.run()
