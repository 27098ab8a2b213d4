// shardctl's commands on machines, against shardmasters that are stand-ins.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { workLines } from '../../../ops/cluster-state/machine-text.ts'
import { decommission } from '../../../ops/shardctl/machines/decommission.ts'
import { drainMachine } from '../../../ops/shardctl/machines/drain.ts'
import { addGroup } from '../../../ops/shardctl/machines/group-add.ts'
import { machines, machineTable } from '../../../ops/shardctl/machines/machines.ts'
import { repairAfter, repairStatus, steer } from '../../../ops/shardctl/machines/repair.ts'
import { add, replace } from '../../../ops/shardctl/members/members.ts'
import { CODE, codeOf } from '../../../ops/shardctl/session.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { fleetOf, machineView, NOW_MS } from '../../support/core/fleet-views.ts'
import { matchGolden } from '../../support/golden.ts'
import { printed } from '../../support/printed.ts'

const test = suite('shardctl machine list')
/** The replicas of group 1, which cut every connection. */
const nodes = await Promise.all([0, 1, 2].map(() => scriptedNode(() => 'reset')))
const THREE = nodes.map(({ url }, replica) => {
  const address = { host: '127.0.0.1', basePort: Number(new URL(url).port) - 101 }
  return machineView(`m${replica + 1}`, replica, [0, 1], address)
})
test.after(() => Promise.all(nodes.map(node => node.close())))

/** Serves `views` one after the other, and then the last one. `made` records the changes. */
function cluster(views: object[], more = {}) {
  const made = []
  const shardmasters = {
    machines: async () => {
      const view = views.length > 1 ? views.shift() : views[0]
      if (view instanceof Error) throw view
      return view
    },
    changeMachines: async (action, { isPreview = false } = {}) => {
      if (!isPreview) made.push(action)
      return { effects: [`effect of ${action.op}`], warnings: [], gid: action.gid ?? 4 }
    },
    upgrade: async () => ({ rules: 4 }),
    members: async () => ({}),
    ...more,
  }
  return { made, session: { shardmasters, isJson: false, token: '', timeoutMs: 1 } }
}

const failure = (code: string, status: number | null) =>
  new ShardglassError({ code, status, detail: code, outcome: 'not_applied' })

test('the table has a row per machine, and the status of repair has the pause and the recent steps', async () => {
  const step = { at: NOW_MS, slot: 7, op: 'place', purpose: 'repair', actor: 'controller' }
  const paused = fleetOf(THREE, { pausedBy: 'ada', history: [{ ...step, reason: 'm4 is down' }] })
  const learning = machineView('m2', 1, [1], { zone: 'z2', drainedUntil: NOW_MS + 600_000 })
  learning.last.replicas[0].observed.role = 'stranger'
  const fleet = fleetOf(
    [
      machineView('m1', 0, [1, 0], { zone: 'z1', services: ['archive'] }),
      learning,
      machineView('m3', 2, [0], { silentMs: 42_000, last: null }),
      machineView('m4', 0, [], { state: 'retired', last: null }),
    ],
    {
      applicants: [{ name: 'm3', id: 'ab', state: 'waiting', reason: 'check the mount' }],
      work: [{ state: 'blocked', purpose: 'repair', gid: 1, reason: 'add a machine' }],
    },
  )
  matchGolden(join(import.meta.dirname, 'golden/machines.golden'), {
    'shardctl machine list': machineTable(fleet, NOW_MS),
    'shardctl repair status': (
      await printed(() => repairStatus(cluster([paused]).session, { limit: '20' }))
    ).out,
  })
})

test('every command says why a cluster has no machines, and changes nothing', async () => {
  const commands = [
    session => repairStatus(session, { limit: '20' }),
    session => steer(session, { op: 'pause' }),
    session => repairAfter(session, '10s'),
    session => drainMachine(session, 'm1', { for: '30min' }),
    session => decommission(session, 'm1', {}),
    session => addGroup(session, undefined, {}),
  ]
  const why = 'has no agents'
  const { made, session } = cluster([fleetOf([])])
  for (const command of commands) {
    const { error } = await printed(() => command(session))
    assert.match(error.detail, why)
    assert.is(codeOf(error), CODE.refused)
  }
  const drained = await printed(() => drainMachine(session, 'kv1a', { for: '30min' }))
  assert.match(drained.error.detail, 'Without agents, use shardctl drain kv1a')
  const { out, error } = await printed(() => machines(session))
  assert.match(error?.detail ?? out, why)
  assert.equal(made, [])
})

test('a delay is read with its unit, and must lie within its limits', async () => {
  const { made, session } = cluster([fleetOf(THREE)])
  for (const text of ['90', '1h 30min']) await printed(() => repairAfter(session, text))
  for (const text of ['0', '10ms', '1y', 'soon']) {
    assert.is((await printed(() => repairAfter(session, text))).error.name, 'UsageError')
  }
  assert.equal(
    made.map(({ ms }) => ms),
    [90_000, 5_400_000],
  )
})

test('a plan, and a name that no machine has, change nothing', async () => {
  const { made, session } = cluster([fleetOf(THREE)])
  assert.match((await printed(() => decommission(session, 'M2', { plan: true }))).out, 'effect of')
  await printed(() => decommission(session, 'm2', { plan: true, undo: true }))
  await printed(() => addGroup(session, undefined, { plan: true }))
  const { error } = await printed(() => decommission(session, 'm9', {}))
  assert.is(error.message, 'there is no machine "m9": there are m1, m2, m3')
  assert.equal(made, [])
})

test('a wait for retirement outlasts an election, and ends on an undo or a timeout', async () => {
  const work = [{ state: 'running', purpose: 'decommission', gid: 1, reason: 'copying' }]
  const at = (state: string) => fleetOf([machineView('m1', 0, [1], { state })], { work })
  const cases = [
    [
      [at('decommissioning'), failure('timeout', null), at('retired')],
      '60',
      CODE.ok,
      /copying.*switched off/s,
    ],
    [[at('active')], '60', CODE.refused, /the order was undone/],
    [[at('decommissioning')], '0.1', CODE.unavailable, /timed out/],
  ]
  for (const [later, waitSeconds, expected, text] of cases) {
    const { made, session } = cluster([at('active'), ...later])
    const flags = { yes: true, wait: true, waitSeconds }
    const { code, err } = await printed(() => decommission(session, 'm1', flags))
    assert.equal([code, made], [expected, [{ op: 'decommission', name: 'm1' }]])
    assert.match(err, text)
  }
})

test('groups that wait for the same reason share one line', () => {
  const work = ['a', 'b', 'a'].map((reason, gid) => ({
    state: 'waiting',
    purpose: 'even-out',
    gid,
    reason,
  }))
  assert.equal(workLines({ work }), ['waiting (even-out): a', 'waiting (even-out): b'])
})

test('a new group gets the id that its preview chose', async () => {
  const { made, session } = cluster([fleetOf(THREE)])
  await printed(() => addGroup(session, undefined, { replicas: '5' }))
  assert.equal(made, [{ op: 'addGroup', gid: 4, size: 5 }])
})

test('adding a group that runs already succeeds, so that a script can repeat it', async () => {
  const changeMachines = async ({ gid }, { isPreview = false } = {}) => {
    if (isPreview) throw failure('conflict', 409)
    return { effects: [`group ${gid} exists already`], warnings: [], gid }
  }
  const { session } = cluster([fleetOf(THREE)], { changeMachines })
  const { code, out } = await printed(() => addGroup(session, '1', {}))
  assert.equal([code, out], [CODE.ok, 'group 1 exists already\n'])
})

test('repair is held off only for a machine that may stop', async () => {
  const [machine] = THREE
  const leaderless = async () => ({ 1: [urlAt(machine, 1)] })
  const refusing = cluster([fleetOf(THREE)], { members: leaderless })
  const { code, out } = await printed(() => drainMachine(refusing.session, 'm1', { for: '1h' }))
  assert.equal([code, out], [CODE.notMet, 'm1 must not stop\n  group 1 has no leader\n'])
  assert.equal(refusing.made, [])
  const { made, session } = cluster([fleetOf(THREE)])
  const said = await printed(() => drainMachine(session, 'm1', { for: '1h' }))
  assert.match(said.out, 'm1 is safe to reboot')
  await printed(() => drainMachine(session, 'm1', { for: '1h', undo: true }))
  assert.equal(
    made.map(({ forMs }) => forMs),
    [3_600_000, 0],
  )
})

test('under agents a new replica is not started by hand, and a name stands for its URL', async () => {
  const [one, two, three] = THREE.map(machine => urlAt(machine, 1))
  const config = {
    num: 1,
    shards: [],
    groups: { 1: [one, two] },
    seats: { 1: ['a', 'b'] },
    cause: {},
  }
  const lists = []
  const change = async ({ servers }) => lists.push(servers) && config
  const plan = async () => ({ base: 1 })
  const { session } = cluster([fleetOf(THREE)], { query: async () => config, change, plan })
  for (const flags of [{}, { plan: true }]) {
    for (const run of [
      () => add(session, '1', 'm3', flags),
      () => replace(session, '1/0', three, flags),
    ]) {
      const { out, err } = await printed(run)
      assert.match(out + err, 'agent starts it')
      assert.not.match(out + err, /--join|any machine/)
    }
  }
  assert.equal(lists, [
    [one, two, three],
    ['', two, three],
  ])
  const other = await scriptedNode(() => 'reset')
  const { err } = await printed(() => add(session, '1', other.url, {})).finally(other.close)
  assert.match(err, 'is not the address of group 1 on any machine')
})

test.run()
