import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FaultyProxy } from '../network/faulty-proxy.ts'
import { TestCluster } from './cluster.ts'
import { settled } from './settled.ts'

const test = suite('waiting for a cluster to settle')
const CONFIG = { num: 2, shards: [1, 1], groups: { 1: [] } }
const serving = (shard, more = {}) => ({ shard, phase: 'serving', peer: 0, ...more })

/** A shardmaster, and group 1 with a leader `a` and a follower `b`. */
function clusterWith(changes, config = CONFIG) {
  const nodes = ['sm', 'a', 'b'].map(name => ({ name, gid: +(name !== 'sm'), isRunning: true }))
  const status = async name => {
    if (changes[name] === null) return null
    const { config = 2, shards = [serving(0), serving(1)], ...rest } = changes[name] ?? {}
    return {
      ...{ kind: 'shardkv', cluster: 'c', gid: +(name !== 'sm'), replica: 0, slots: {}, log: {} },
      ...{ role: name === 'b' ? 'follower' : 'leader', isReady: true, machine: { config, shards } },
      ...rest,
    }
  }
  return { nodes, status, shardmasters: () => ({ query: async () => config }) }
}

const outcomeOf = (cluster, wanted = {}) =>
  settled(cluster, { timeoutMs: 0, ...wanted }).catch(({ message }) => message)

test('a timeout names what is missing', async () => {
  assert.equal(await outcomeOf(clusterWith({})), CONFIG)
  assert.match(await outcomeOf(clusterWith({}, { ...CONFIG, groups: {} })), '1 has not joined')
  for (const [changes, missing] of [
    [{ sm: { role: 'follower' } }, 'group 0 has no leader'],
    [{ b: null }, 'b does not respond'],
    [{ b: { role: 'stranger' } }, 'b has the role stranger'],
    [{ b: { isReady: false } }, 'b is not ready'],
    [{ b: { config: 1 } }, 'b has configuration 1, not 2'],
    [{ b: { shards: [serving(0), serving(1, { peer: 2 })] } }, 'in transit: 1 (serving)'],
    [{ b: { shards: [serving(1, { phase: 'releasing' })] } }, 'in transit: 1 (releasing)'],
    [{ b: { shards: [serving(0)] } }, 'b serves shards [0], not [0,1]'],
  ]) {
    assert.match(await outcomeOf(clusterWith(changes)), missing)
  }
})

test('a given configuration needs no shardmaster, and leadersOnly no follower', async () => {
  const wanted = { config: CONFIG, leadersOnly: true }
  assert.equal(await outcomeOf(clusterWith({ sm: null, b: null }), wanted), CONFIG)
})

test('a cluster has settled when its start returns, although one group is slow to join', async () => {
  const network = new FaultyProxy()
  network.delayMs = (from, to) => ([from, to].includes('kv1-0') ? 100 : 0)
  const shape = { shardmasters: 1, groups: [1, 1], shardmasterFlags: ['--shards', '2'] }
  const cluster = await TestCluster.start({ ...shape, proxy: network.open })
  try {
    const { shards } = await settled(cluster, { timeoutMs: 0 })
    assert.equal(shards.toSorted(), [1, 2])
  } finally {
    await cluster.stop()
    network.close()
  }
})

test.run()
