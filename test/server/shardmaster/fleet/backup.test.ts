// The scheduled backup: its setting in the registry, and the controller's choice of its machine.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { shardmasterCalls } from '../../../../server/shardmaster/calls.ts'
import { SCHEDULE, Shardmasters } from './agents.ts'
import { ModelFleet, REPAIR_AFTER } from './model-fleet.ts'

const test = suite('the scheduled backup')

/** Machine a has the services, a to c have the replicas, and d and e nothing. */
function scheduled(states = {}) {
  const fleet = new ModelFleet('a b c d e', 'a b c')
  fleet.backup = { schedule: SCHEDULE, pausedBy: null, revision: 1, changedAt: 0 }
  for (const machine of fleet.machines)
    machine.backup = machine.name in states ? states[machine.name] : 'ready'
  return fleet.run(2)
}

const hostOf = fleet => fleet.machines.find(({ id }) => id === fleet.backupHost)?.name ?? null

test('it goes to the idlest machine that reaches the bucket, and stays there', () => {
  assert.is(hostOf(scheduled()), 'd')
  const fleet = scheduled({ d: 'failed', e: 'checking' })
  assert.is(hostOf(fleet), 'b')
  for (const name of ['d', 'e']) fleet.machine(name).backup = 'ready'
  assert.is(fleet.run(10 * REPAIR_AFTER).taken('backUp').length, 1)
  assert.equal(fleet.decision.work, [])
})

test('an agent of an earlier release never gets it', () => {
  const none = { a: null, b: null, c: null, d: null, e: null }
  assert.is(hostOf(scheduled(none)), null)
  assert.is(hostOf(scheduled({ ...none, a: 'failed' })), 'a')
})

test('if it works nowhere, it waits for the last check, and then stays on one machine', () => {
  const fleet = scheduled({ a: 'checking', b: 'failed', c: 'failed', d: 'failed', e: 'failed' })
  assert.is(hostOf(fleet), null)
  fleet.machine('a').backup = 'failed'
  assert.is(fleet.run(10 * REPAIR_AFTER).taken('backUp').length, 1)
  fleet.machine('c').backup = 'ready'
  assert.is(hostOf(fleet.run(1)), 'c')
})

test('it outlasts a restart of its agent, and leaves a dead machine well within `repair after`', () => {
  const fleet = scheduled().kill('d')
  assert.is(hostOf(fleet.run(19)), 'd')
  assert.is(hostOf(fleet.run(2)), 'e')
  fleet.machine('d').isUp = true
  assert.is(hostOf(fleet.run(REPAIR_AFTER)), 'e')
})

test('a stalled backup keeps its chain for `repair after`', () => {
  const fleet = scheduled()
  fleet.machine('d').backup = 'stalled'
  assert.is(hostOf(fleet.run(REPAIR_AFTER - 1)), 'd')
  assert.is(hostOf(fleet.run(3)), 'e')
})

test('it leaves a machine that is drained or decommissioned', () => {
  const fleet = scheduled()
  fleet.machine('d').drainedUntil = 1e9
  assert.is(hostOf(fleet.run(1)), 'e')
  fleet.decommission('e').run(5)
  assert.equal([hostOf(fleet), fleet.machine('e').state], ['b', 'retired'])
})

test('a paused controller moves it only if it makes no cuts', () => {
  const fleet = scheduled()
  fleet.pausedBy = 'ada'
  fleet.machine('d').drainedUntil = 1e9
  assert.is(hostOf(fleet.run(REPAIR_AFTER)), 'd')
  assert.is(hostOf(fleet.kill('d').run(21)), 'e')
})

test('a paused backup is not placed', () => {
  const fleet = scheduled()
  fleet.backup.pausedBy = 'ada'
  assert.is(
    fleet
      .kill('d')
      .run(2 * REPAIR_AFTER)
      .taken('backUp').length,
    1,
  )
})

const set = (schedule, isRestored = false) => ({ op: 'scheduleBackups', schedule, isRestored })
const pause = isPaused => ({ op: 'pauseBackups', isPaused })

function hosted() {
  const masters = new Shardmasters()
  const [host, other] = masters.admit(2)
  masters.act(set(SCHEDULE))
  masters.take({ op: 'backUp', machine: host.id })
  const runs = () => [host, other].map(one => one.report(masters).assignment.runsBackup === true)
  return { masters, runs }
}

test('only its machine gets the order, and none during a pause, which outlasts a change', () => {
  const { masters, runs } = hosted()
  assert.equal(runs(), [true, false])
  masters.act(pause(true))
  masters.act(set({ ...SCHEDULE, keepMs: 0 }))
  assert.equal([runs(), masters.view().backup.pausedBy], [[false, false], 'ada'])
  masters.act(pause(false))
  assert.equal([runs(), masters.view().backup.schedule.keepMs], [[true, false], 0])
  masters.act(set(null))
  assert.equal([runs(), masters.view().backup], [[false, false], undefined])
  assert.match(masters.act(pause(false)).detail, 'no backups are scheduled')
  assert.equal(masters.replicas[1].dump(), masters.first.dump())
})

test("a restored schedule is paused, and never replaces the cluster's own", () => {
  const { masters, runs } = hosted()
  const restored = set({ ...SCHEDULE, url: 's3://acme/original' }, true)
  const own = masters.view().backup
  masters.act(restored)
  assert.equal(masters.view().backup, own)
  masters.act(set(null))
  masters.act(restored)
  assert.equal([runs(), masters.view().backup.pausedBy], [[false, false], 'a restore'])
})

test('a removal retires its job, and a late cut does not bring that back', () => {
  const { masters } = hosted()
  const report = job => masters.ask({ type: 'backupJob', job, alertAfterMs: 900_000 }).type
  const jobs = () => masters.first.machine.status().lastBackup.jobs.map(({ name }) => name)
  for (const job of ['cluster', 'nightly']) assert.is(report(job), 'backupRecorded')
  masters.act(set(null))
  assert.equal([report('cluster'), jobs()], ['refused', ['nightly']])
  masters.act(set(SCHEDULE))
  assert.is(report('cluster'), 'backupRecorded')
})

test('below cluster version 7 it is refused, and nothing enters the log', () => {
  const masters = new Shardmasters({ schedulesBackups: false })
  masters.admit(1)
  const logged = masters.log.length
  for (const action of [set(SCHEDULE), pause(true)]) {
    assert.match(masters.act(action).detail, 'from cluster version 7 on')
    const forwarded = shardmasterCalls.refusalAt(6, { type: 'fleetAction', action })
    assert.match(forwarded.detail, 'from cluster version 7 on')
  }
  assert.is(masters.log.length, logged)
  const result = { effects: [], warnings: [], gid: null }
  const command = { op: 'act', action: set(SCHEDULE), actor: '', machines: [], reason: '', result }
  assert.is(masters.decide({ type: 'fleet', command }).view().backup, undefined)
})

test.run()
