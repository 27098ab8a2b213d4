// `shardctl recover` without a group: one of three machines is left. The nodes are stand-ins.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { previewRecovery } from '../../../../ops/procedures/recovery/recovery-preview.ts'
import { previewLines, resultLines } from '../../../../ops/procedures/recovery/recovery-text.ts'
import { abandon, recover } from '../../../../ops/shardctl/recovery/recover.ts'
import { CODE } from '../../../../ops/shardctl/session.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { refusal, scriptedNode } from '../../../server/client/scripted-node.ts'
import { fleetOf, machineView } from '../../../support/core/fleet-views.ts'
import { statusJson, statusWith } from '../../../support/dashboard/node-views.ts'
import { printed } from '../../../support/printed.ts'

const test = suite('recovering a cluster')
const serving = (shard: number) => ({ shard, phase: 'serving', config: 1 })
let nodes = []
let statuses = []
let steps = []
let refused = new Set()
let session = null

function survivor(gid: number, replica = 0, shards = [serving(gid - 1)]) {
  return {
    ...{ gid, replica, role: 'candidate', formation: 'a', rules: { current: 3, newest: 3 } },
    ...{ members: [0, 1, 2].map(id => ({ replica: id })), slots: { first: 1, decided: 9 } },
    machine: { config: 1, shards: gid === 0 ? [] : shards },
  }
}

/** Shard 0 belongs to group 1, and shard 1 to group 2. */
test.before.each(async () => {
  statuses = [0, 1, 2].map(gid => survivor(gid))
  steps = []
  refused = new Set()
  const live = statuses.map((_, gid) =>
    scriptedNode(({ method, target }) => {
      if (statuses[gid] === null) return 'reset'
      if (method === 'POST' && !target.includes('dryRun')) {
        if (refused.has(gid)) return refusal(409, 'conflict')
        steps.push(gid)
        Object.assign(statuses[gid], {
          role: 'leader',
          formation: 'a+1',
          members: [{ replica: 0 }],
        })
      }
      return { status: 200, body: statusJson(statuses[gid]) }
    }),
  )
  nodes = await Promise.all([...live, scriptedNode(() => 'reset')])
  const placesOf = gid => [nodes[gid].url, `${nodes[3].url}/${gid}a`, `${nodes[3].url}/${gid}b`]
  const groups = { 1: placesOf(1), 2: placesOf(2) }
  const config = { num: 1, shards: [1, 2], groups, cause: { op: 'join' } }
  const configs = [{ ...config, num: 0, shards: [0, 0], groups: {} }, config]
  const withLeader = value => {
    assert.is(statuses[0].role, 'leader', 'a linearizable read would time out')
    return value
  }
  const planRebuild = async () => ({
    ...{ need: null, isComplete: true, own: 1, newest: 1, next: 2000, warnings: [], moving: [] },
    ...{ absent: [1, 2], unlocated: [0, 1], groups: [] },
  })
  const shardmasters = {
    members: async () => ({ 0: placesOf(0), ...groups }),
    query: async (num = -1) => configs[num] ?? withLeader(config),
    history: async () => withLeader(configs.toReversed()),
    address: async () => config,
    recovery: { planRebuild, rebuild: async () => steps.push('rebuild') },
  }
  session = { shardmasters, token: '', isJson: false }
})
test.after.each(() => Promise.all(nodes.map(node => node.close())))

const run = (gid, flags = {}) => printed(() => recover(session, gid, flags))

test('one preview covers the shardmasters and all groups, and one confirmation recovers them in order', async () => {
  const { code, out } = await run(undefined)
  assert.equal([code, steps], [CODE.usage, []])
  assert.match(out, 'in this order: the shardmasters, group 1, group 2')
  assert.match(out, /Group 1: Kept: shard 0.*Group 2: Kept: shard 1/s)
  assert.match(out, /Switch off first: 0\/1 .* 2\/2 /)
  assert.not.match(out, /LOST: shard|marked as lost/)
  const done = await run(undefined, { yes: true })
  assert.equal([done.code, steps], [CODE.ok, [0, 'rebuild', 1, 2]])
  assert.match(done.err, /the cluster is available again.*empty directories/s)
  assert.match((await run(undefined, { yes: true })).error.message, 'nothing is lost')
})

test('a recovery that stopped part-way is finished by the same command', async () => {
  refused.add(1)
  const { code, err } = await run(undefined, { yes: true })
  assert.equal([code, steps], [CODE.unavailable, [0, 'rebuild', 2]])
  assert.match(err, /group 1 is not available yet.*run shardctl recover again/s)
  refused.clear()
  const again = await run(undefined, { yes: true })
  assert.match(again.out, 'in this order: group 1.')
  assert.equal([again.code, steps], [CODE.ok, [0, 'rebuild', 2, 1]])
})

test('the rebuild goes without the groups that the preview names, even if they had a leader in its survey', async () => {
  const { recovery } = session.shardmasters
  const plan = await recovery.planRebuild()
  recovery.planRebuild = async () => ({ ...plan, absent: [1], unlocated: [0] })
  recovery.rebuild = async without => steps.push(without)
  await run('0', { yes: true })
  assert.equal(steps, [0, [1]], 'the preview of the shardmasters alone does not name group 2')

  statuses[0] = survivor(0)
  steps = []
  const { code } = await run(undefined, { yes: true })
  assert.equal([code, steps], [CODE.ok, [0, [1, 2], 1, 2]])
})

test('a group is not recovered if it would lose shards that the preview has not named', async () => {
  session.shardmasters.recovery.rebuild = async () => {
    statuses[2].machine.shards[0].isLost = true
  }
  const { code, err } = await run(undefined, { yes: true })
  assert.equal([code, steps], [CODE.unavailable, [0, 1]])
  assert.match(err, 'group 2 is not available yet: it would lose shards 1, unlike in the preview')
})

test('a group without a survivor is named, and does not hold up the others', async () => {
  statuses[1] = null
  const { code, out } = await run(undefined, { yes: true })
  assert.match(out, 'Not recovered: group 1, as none of its replicas is reachable')
  assert.equal([code, steps], [CODE.unavailable, [0, 'rebuild', 2]])
})

test('the preview of the shardmasters calls no shard lost that a survivor holds', async () => {
  const { out } = await run('0')
  assert.match(out, /Shards 0\W+1 are on replicas of groups without a leader/)
  assert.not.match(out, 'marked as lost')
  statuses[2] = null
  assert.match((await run('0')).out, /No reporting group holds shards 1\./)
})

test('a replica that is slow once does not cost its group the majority', async () => {
  const body = statusJson(survivor(1, 1))
  const slow = await scriptedNode((_, count) => (count === 1 ? 'silence' : { status: 200, body }))
  nodes.push(slow)
  statuses[1].isReady = true
  const members = await session.shardmasters.members()
  session.shardmasters.members = async () => ({ ...members, 1: members[1].with(1, slow.url) })
  assert.match((await run('1')).error.message, '2 of 3 replicas are reachable')
})

test('a group is told at once that the shardmasters come first', async () => {
  assert.match(
    (await run('1', { yes: true })).error.message,
    'the shardmasters lack a majority too',
  )
  assert.equal(steps, [])
})

const MACHINES = ['m1', 'm2', 'm3', 'old'].map((name, id) => machineView(name, id % 3, [0, 1]))
const viewAt = (machine, status) => ({
  url: urlAt(machine, status.gid),
  status: statusWith(status),
})

function managedPreview(views, awake = []) {
  const places = MACHINES.slice(0, 3).map(machine => urlAt(machine, 1))
  return previewRecovery({ gid: 1, places, configs: [], views, machines: MACHINES, awake })
}

test('under agents the preview names a machine only if none of its replicas responds', () => {
  const preview = managedPreview([
    viewAt(MACHINES[0], survivor(1)),
    viewAt(MACHINES[1], survivor(0, 1)),
  ])
  assert.match(
    previewLines(preview).at(-1).text,
    /first: machine m3, 1\/1 .* must stay switched off/,
  )
  const result = resultLines(preview, { isLeading: true, lost: [], pending: [] }).join('\n')
  assert.is(result, 'group 1 is available again')
})

test('the preview names no machine whose agent responds, though its replicas are still starting', () => {
  const preview = managedPreview([viewAt(MACHINES[0], survivor(1))], [MACHINES[1].id])
  assert.match(previewLines(preview).at(-1).text, /first: machine m3, 1\/1 /)
})

/** Group 1 has lost its data. Groups 3 and 4 have left, and are assigned to a lost machine. */
function withFormerGroups(orderOf4 = 'run') {
  const lost = machineView('lost', 0, [3, 4], { host: '127.0.0.1', last: null })
  lost.replicas[1].order = orderOf4
  // Both replicas have the address of the node that resets every connection.
  const port = Number(new URL(nodes[3].url).port)
  lost.replicas = lost.replicas.map(one => ({ ...one, portIndex: 1 }))
  lost.basePort = port - 101
  statuses = [0, 1, 2].map(gid => ({ ...survivor(gid), role: 'leader', members: [{ replica: 0 }] }))
  statuses[0].rules = { current: 4, newest: 4 }
  statuses[1].machine = { config: 0, shards: [], isDataMissing: true }
  Object.assign(session.shardmasters, {
    machines: async () => fleetOf([lost]),
    plan: async () => ({}),
    change: async ({ op, gid }) => ({ num: steps.push(`${op} ${gid}`) }),
  })
}

const runAbandon = (...gids) => printed(() => abandon(session, gids, { yes: true }))

test('no shard is declared lost while a silent former group may hold it, unless that is named', async () => {
  withFormerGroups()
  assert.match((await runAbandon('3')).error.message, /^group 4 has left.*shardctl abandon 3 4$/)
  assert.match((await run('1', { yes: true })).error.message, /shardctl abandon 3 4$/)
  assert.equal(steps, [])
  assert.is((await runAbandon('3', '4')).code, CODE.ok)
  assert.equal(steps, ['abandon 3', 'abandon 4'])
})

test('a former group that the controller has stopped, or that is abandoned, is no obstacle', async () => {
  withFormerGroups('stop')
  assert.is((await runAbandon('3')).code, CODE.ok)
  Object.assign(await session.shardmasters.query(), { abandoned: { 3: 1 } })
  assert.match((await run('1')).out, 'Group 1 started with empty directories')
})

test('a readmitted directory can be the survivor, and never counts towards a majority', () => {
  const old = viewAt(MACHINES[3], survivor(1))
  const alone = managedPreview([old])
  assert.equal([alone.chosen.url, alone.switchOff.length], [old.url, 3])
  const newer = viewAt(MACHINES[1], { ...survivor(1, 1), slots: { first: 1, decided: 50 } })
  assert.is(managedPreview([old, newer]).chosen.url, newer.url)
})

test.run()
