// The metrics on machines and the controller, from made-up views of the fleet.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import {
  FLEET_FAMILIES,
  MACHINE_SERIES_MAX,
} from '../../../../server/telemetry/metrics/families-fleet.ts'
import {
  fleetGauges,
  fleetOf,
  machineOf,
  troubledFleet,
} from '../../../support/dashboard/simulated-fleet.ts'

const test = suite('metrics of the fleet')
const BALANCER = { isOn: false, state: 'off', bytesSkew: 0, loadSkew: 0, reclaimableBytes: 0 }

test('a follower, and a cluster without agents, export no series', () => {
  assert.deepEqual(fleetGauges(null), {})
  assert.deepEqual(fleetGauges(fleetOf(0)), {})
})

test('every gauge has series, with the labels of the catalog', () => {
  const fleet = { ...troubledFleet(), balancer: BALANCER }
  Object.assign(fleet.machines[0].last.replicas[0], {
    state: 'stopped',
    observed: null,
    uncleanExits: 3,
    obstacle: 'port',
  })
  fleet.machines[0].last.isApiPortClosed = true
  Object.assign(fleet.machines[0].last, { unreadyMs: 9_000, isOverridden: true })
  fleet.machines[0].last.hasStaleCredentials = true
  fleet.machines[0].last.relayed = { passed: 2, refused: 1, failed: 0 }
  // With every spare drained, the replicas of m2 are stranded.
  for (const spare of fleet.machines.slice(3)) spare.drainedUntil = Date.now() + 3_600_000
  const names = Object.keys(fleetGauges(fleet, { groups: { 9: ['https://no-agent.example'] } }))
  for (const [family, { labels }] of Object.entries(FLEET_FAMILIES)) {
    if (family === 'controller_steps_total') continue // counted from events
    const own = names.filter(name => name.split('{')[0] === family)
    assert.ok(own.length > 0, family)
    for (const name of own) {
      const pairs = [...name.matchAll(/(\w+)="(.*?)"/g)]
      assert.deepEqual(
        pairs.map(([, label]) => label),
        Object.keys(labels),
      )
      for (const [, label, value] of pairs) assert.ok(labels[label].includes?.(value) ?? true, name)
    }
  }
})

test("a stalled disk blocks its machine's agent", () => {
  const fleet = fleetOf(3)
  fleet.machines[1].last.isDiskStalled = true
  assert.deepEqual(
    Object.keys(fleetGauges(fleet)).filter(name => name.includes('is_blocked')),
    ['machine_process_is_blocked{machine="m2",process="agent-0-0",obstacle="stalled"}'],
  )
})

test('a second copy of a service counts once it is filled, and while its machine responds', () => {
  const fleet = { ...fleetOf(3), balancer: BALANCER }
  const copies = (...filled) => {
    for (const [at, machine] of fleet.machines.slice(0, 2).entries()) {
      machine.services = ['archive']
      machine.last.services = [{ service: 'archive', isRunning: true, copiedFrom: filled[at] }]
    }
    return fleetGauges(fleet)['service_copies{service="archive"}']
  }
  assert.deepEqual([copies(), copies(['b']), copies(['b'], ['a'])], [1, 1, 2])
  for (const left of [1, 0]) {
    fleet.machines[left].silentMs = 60_000
    assert.equal(copies(['b'], ['a']), left)
  }
})

test('the gauges count machines, applicants and work', () => {
  const gauges = fleetGauges(troubledFleet())
  const expected = {
    'machines{state="active"}': 98,
    'machines{state="decommissioning"}': 1,
    'machines{state="retired"}': 1,
    machines_silent: 1,
    'machine_silence_seconds{machine="m2"}': 310,
    'machine_silence_seconds{machine="m9"}': undefined,
    'machine_repair_delay_seconds{machine="m2"}': 0,
    'machine_repair_delay_seconds{machine="m1"}': undefined,
    'machine_applicants{machine="m9",state="retired"}': 1,
    'machine_free_bytes{machine="m7"}': 2 ** 30,
    'machine_process_is_up{machine="m3",process="shardkv-1-2"}': 1,
    'machine_process_is_up{machine="m2",process="shardkv-1-1"}': undefined,
    'machine_unclean_exits_total{machine="m3",process="shardkv-1-2"}': 0,
    'service_is_running{service="archive"}': 1,
    'controller_work{purpose="repair",state="running"}': 1,
    'controller_work{purpose="repair",state="blocked"}': 0,
    controller_is_paused: 0,
  }
  for (const [name, value] of Object.entries(expected)) assert.equal(gauges[name], value, name)
})

test('a small group is at risk on three machines, unless the registry knows why it is small', () => {
  const risks = (count, growth) => {
    const fleet = { ...fleetOf(count), growth }
    for (const [at, machine] of fleet.machines.entries())
      machine.replicas = at === 0 ? [0, 1].map(gid => ({ gid, replica: 0, order: 'run' })) : []
    const gauges = fleetGauges(fleet, { groups: { 1: ['https://m1:4201'] } })
    return gauges['groups_at_risk{risk="not-grown",zone=""}'] ?? 0
  }
  assert.deepEqual(
    [risks(2), risks(3), risks(3, { 0: true }), risks(3, { 0: true, 1: false })],
    [0, 2, 1, 0],
  )
})

test('a drain puts off the repair', () => {
  const m2 = { silentMs: 10_000, drainedUntil: Date.now() + 86_400_000 }
  const delay = fleetGauges(fleetOf(3, {}, { m2 }))['machine_repair_delay_seconds{machine="m2"}']
  assert.ok(delay > 80_000 && delay <= 86_400, String(delay))
})

test('a machine with a new disk is not silent because its old id is', () => {
  const { machines, ...rest } = fleetOf(3, {}, { m2: { silentMs: 400_000 } })
  const renewed = { ...machineOf(4), name: 'm2' }
  const gauges = fleetGauges({ ...rest, machines: [renewed, ...machines] })
  assert.equal(gauges.machines_silent, 0)
  assert.equal(gauges['machine_silence_seconds{machine="m2"}'], 0.3)
})

test('of too many machines, the silent ones keep their series', () => {
  const gauges = fleetGauges(fleetOf(1_000, {}, { m999: { silentMs: 60_000 } }))
  const listed = Object.keys(gauges).filter(name => name.startsWith('machine_silence_seconds'))
  assert.equal(listed.length, MACHINE_SERIES_MAX)
  assert.equal(gauges['machine_silence_seconds{machine="m999"}'], 60)
  assert.equal(gauges['machines{state="active"}'], 1_000)
})

test.run()
