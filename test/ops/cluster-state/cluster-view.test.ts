import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  columns,
  haveAdopted,
  type NodeView,
  nodeViews,
  progressOf,
  statusTable,
} from '../../../ops/cluster-state/cluster-view.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { statusJson, statusWith } from '../../support/dashboard/node-views.ts'

const test = suite('cluster view')

function leader(gid: number, config: number | null, shards: readonly object[] = []): NodeView {
  const machine = { config, shards }
  const status = { kind: 'shardkv', gid, replica: 0, role: 'leader', isReady: true, machine }
  return { url: `http://n${gid}`, status: statusWith(status), error: null }
}

const down: NodeView = { url: 'http://down', status: null, error: 'unreachable' }

test('a shard on its way counts once, although two groups report it', () => {
  const giver = leader(1, 5, [
    { shard: 3, phase: 'leaving', peer: 2 },
    { shard: 4, phase: 'serving', peer: 0 },
  ])
  const receiver = leader(2, 5, [
    { shard: 3, phase: 'awaited', peer: 1 },
    { shard: 9, phase: 'awaited', peer: 1 },
  ])
  assert.equal(progressOf([giver, receiver, down], [1, 2]), { config: 5, moving: 2 })
})

test('the slowest group determines how far the configuration is', () => {
  assert.equal(progressOf([leader(1, 5), leader(2, 4)], [1, 2]), { config: 4, moving: 0 })
})

test('nothing is said while a group has no leader, or has adopted nothing yet', () => {
  assert.is(progressOf([leader(1, 5), down], [1, 2]), null)
  assert.is(progressOf([leader(1, null)], [1]), null)
  const follower = { ...leader(1, 5), status: { ...leader(1, 5).status, role: 'follower' } }
  assert.is(progressOf([follower], [1]), null)
})

test('a configuration is adopted when every node says so', () => {
  assert.ok(haveAdopted([leader(1, 5), leader(2, 6)], 5))
  assert.not(haveAdopted([leader(1, 5), leader(2, 4)], 5))
  assert.not(haveAdopted([leader(1, 5), leader(2, null)], 0))
  assert.not(haveAdopted([leader(1, 5), down], 5))
})

test('data without any group to go to, and data being deleted, is not on its way', () => {
  const shards = [
    { shard: 1, phase: 'leaving', peer: 0 },
    { shard: 2, phase: 'releasing', peer: 2 },
  ]
  assert.equal(progressOf([leader(1, 7, shards)], [1]), { config: 7, moving: 0 })
})

test('a group that lacks its data says so where others are ready', () => {
  const view = leader(1, null)
  const status = { ...view.status, machine: { config: null, isDataMissing: true } }
  assert.match(statusTable([{ ...view, status }]), /leader +no data/)
  const learner = [{ ...view, status: { ...status, role: 'stranger' } }]
  assert.match(statusTable(learner), ' stranger ')
  assert.match(statusTable(learner, { label: String }), ' learner ')
})

test('tables have columns, and nodes that are down their reason', () => {
  assert.is(
    columns([
      ['a', 'bb'],
      ['ccc', 'd'],
    ]),
    'a    bb\nccc  d',
  )
  const table = statusTable([leader(1, 5, [{ shard: 1 }]), down]).split('\n')
  assert.match(table[1] ?? '', /^http:\/\/n1 +1 +0 +leader +yes +- +0 +5 +1$/)
  assert.match(table[2] ?? '', /^http:\/\/down .*unreachable +no/)
})

test('a status keeps its unknown fields for --json, and any other response gets a reason', async () => {
  const master = statusJson({ kind: 'shardmaster', machine: { config: 3, shards: 64 }, later: 1 })
  const responses = [master, '<html>', '{}'].map(body => ({ status: 200, body }))
  responses.push({ status: 401, body: '' })
  const nodes = await Promise.all(responses.map(response => scriptedNode(() => response)))
  const views = await nodeViews(
    nodes.map(({ url }) => url),
    'token',
  )
  await Promise.all(nodes.map(node => node.close()))
  assert.equal(
    views.map(({ error }) => error),
    [null, 'not-json', 'odd', 'http-401'],
  )
  assert.equal(views[0]?.json, JSON.parse(master))
  assert.match(statusTable(views), /masters .* 3 +64$/m)
})

test.run()
