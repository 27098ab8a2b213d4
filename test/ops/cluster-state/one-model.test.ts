// shardctl and the dashboard judge the same scripted nodes, in every combination of their states.

import '../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { groupsOf } from '../../../dashboard/model/groups.ts'
import { sentence } from '../../../dashboard/model/machines.ts'
import { previewOf } from '../../../dashboard/model/preview.ts'
import { stopBlockers } from '../../../dashboard/model/stop-check.ts'
import { nodeViews } from '../../../ops/cluster-state/cluster-view.ts'
import { leaderOf } from '../../../ops/cluster-state/model/leader.ts'
import { Names } from '../../../ops/cluster-state/names.ts'
import { drainReplicas } from '../../../ops/shardctl/members/drain.ts'
import { leader } from '../../../ops/shardctl/members/leader.ts'
import { allReplicas } from '../../../ops/shardctl/members/replicas.ts'
import { memberTable } from '../../../ops/shardctl/members/table.ts'
import { allNodes, plan } from '../../../ops/shardctl/shards/config.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { statusOf } from '../../support/dashboard/simulated-nodes.ts'
import { printed } from '../../support/printed.ts'

const test = suite('one model of the cluster')

const STATES = {
  leads: { role: 'leader', ballot: '10.0' },
  deposed: { role: 'leader', ballot: '9.0' },
  follows: { role: 'follower' },
  emptied: { role: 'stranger', incarnation: 'new', isReady: false },
  down: null,
}
/** Nodes 0 to 2 are group 1, and nodes 3 to 5 the spare group 2. */
let states: string[] = []
const healthy = (at: number) => statusOf(at < 3 ? 1 : 2, at % 3, [])
const statusAt = (at: number) => {
  const fields = STATES[states[at] ?? 'follows']
  return fields && { ...healthy(at), ...fields }
}
const nodes = await Promise.all(
  [0, 1, 2, 3, 4, 5].map(at =>
    scriptedNode(() => ({ status: statusAt(at) ? 200 : 503, body: JSON.stringify(statusAt(at)) })),
  ),
)
const urls = nodes.map(({ url }) => url)
const [own, spare] = [urls.slice(0, 3), urls.slice(3)]
const joined = { num: 1, shards: [1], groups: { 1: own }, cause: { op: 'join' } }
let places = own
const shardmasters = {
  members: async () => ({ 1: places }),
  history: async () => [joined],
  machines: async () => ({ machines: [] }),
  plan: async ({ op }) => {
    return { base: 1, warnings: [], moves: [{ shard: 0, from: 1, to: op === 'join' ? 2 : 0 }] }
  },
}
const session = { shardmasters, knownNodes: urls, isJson: true, token: 'secret', timeoutMs: 0 }

test.before.each(() => {
  places = own
})
test.after(() => Promise.all(nodes.map(node => node.close())))

/** The dashboard keeps the last status of a node that is down: here, that it led. */
function dashboardView() {
  const seen = urls.map((url, at) => {
    const status = statusAt(at) ?? { ...healthy(at), role: 'leader', ballot: '11.0' }
    return { url, name: url, status, error: statusAt(at) ? null : 'not reachable' }
  })
  return { config: { ...joined, addresses: { 1: places } }, recent: [joined], nodes: seen }
}

async function agreedLeader() {
  const [{ url }] = JSON.parse((await printed(() => leader(session, '1', {}))).out).leaders
  assert.equal(url, groupsOf(dashboardView())[1].leader?.url ?? null, states.join())
  return urls.indexOf(url)
}

async function agreedObstacles(change) {
  const probe = async (url: string) => statusAt(urls.indexOf(url))
  const shown = await previewOf(change, { view: dashboardView(), shardmasters, probe })
  const { err, error } = await printed(() => plan(session, change))
  assert.equal(error, null)
  const lines = err.split('\n').filter(line => line !== '' && !line.includes('undo the join'))
  const said = lines.map(line => sentence(JSON.parse(line).detail))
  assert.deepEqual(said, [...shown.warnings, ...shown.obstacles], states.join())
  return shown.obstacles.join()
}

test('both agree on the leader, the strength, a leave and a stop', async () => {
  const all = Object.keys(STATES)
  for (states of all.flatMap(a => all.flatMap(b => all.map(c => [a, b, c])))) {
    const leads = states.lastIndexOf(states.includes('leads') ? 'leads' : 'deposed')
    assert.equal(await agreedLeader(), leads)
    const votes = states.map(state => !['emptied', 'down'].includes(state))
    const voting = votes.filter(Boolean).length
    assert.equal(groupsOf(dashboardView())[1].voting, voting)
    const table = memberTable({ 1: own }, await nodeViews(own, ''), new Names([]))
    assert.ok(table.includes(leads < 0 ? 'no leader' : `${voting} of 3 vote`), table)
    assert.equal(table.split(' leads ').length, leads < 0 ? 1 : 2)
    assert.equal(/no quorum/.test(await agreedObstacles({ op: 'leave', gid: 1 })), voting < 2)
    const replicas = await allReplicas(session)
    const names = Object.assign(new Names(replicas), { machine: url => url })
    const blockers = stopBlockers(dashboardView(), names, own[0])
    assert.equal(blockers.length === 0, leads >= 0 && votes[1] && votes[2])
    // A scripted leader never hands over.
    if (blockers.length === 0 && statusAt(0)?.role === 'leader') continue
    const access = { ...session, timeoutMs: blockers.length === 0 ? 60_000 : 0 }
    assert.deepEqual(await drainReplicas(access, replicas, [replicas[0]]), blockers)
  }
})

test('both find a leader that is pending removal', async () => {
  states = ['leads']
  places = own.with(0, '')
  assert.equal(await agreedLeader(), 0)
})

test('status omits a replaced replica that a flag names, but no other node that is down', async () => {
  states = ['down', 'leads', 'down', 'down']
  const query = async () => ({ ...joined, addresses: { 1: own.with(0, '') } })
  const { views } = await allNodes({
    ...session,
    givenMasters: [],
    shardmasters: { ...shardmasters, query },
  })
  assert.deepEqual(
    views.map(({ url }) => url),
    urls.slice(1),
  )
})

test('both agree on whether a join is safe', async () => {
  for (const [given, servers, expected] of [
    ['leads', spare, /^$/],
    ['leads follows follows down', spare, /^$/],
    ['leads follows follows down down', spare, /^Only 1 of 3 servers respond/],
    ['follows emptied down', spare, /^Group 1 would hand off shards but has no quorum/],
    ['leads', spare.toReversed(), /is replica 2; its position in the list is 0/],
    ['leads down', spare.with(1, own[1]), /belongs to group 1, not to group 2/],
  ] as const) {
    states = given.split(' ')
    assert.match(await agreedObstacles({ op: 'join', gid: 2, servers }), expected)
  }
})

test('shardctl sends no token to a joining server that it was not told of', async () => {
  nodes[3].got.length = 0
  await printed(() => plan({ ...session, knownNodes: [] }, { op: 'join', gid: 2, servers: spare }))
  assert.deepEqual(
    nodes[3].got.map(({ headers }) => headers.authorization),
    [undefined],
  )
})

test('the leader of a recovered log outranks any ballot of the former log', () => {
  const former = { url: 'a', status: { ...healthy(0), ballot: '99.0' } }
  const recovered = { url: 'b', status: { ...healthy(0), machine: { recovery: { epoch: 1 } } } }
  assert.equal(leaderOf(1, [former, recovered]), recovered)
})

test.run()
