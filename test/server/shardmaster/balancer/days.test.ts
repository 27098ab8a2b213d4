// The balancer over virtual days, with seeded workloads.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { decodeConfig, encodeConfig } from '../../../../server/shardmaster/config/decode.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'
import { DAY, HOUR, MIB, ModelCluster } from './model-cluster.ts'

const test = suite('the balancer over days')
const SEEDS = sized(2, 4)
/** At full size, the rest outlasts the week in which a shard may not return. */
const REST = sized(1, 7) * DAY

/** `spread` gives each shard a steady factor from 0.5 to 1.5, and `noise` a fresh one near 1. */
function eachSeed(play, seeds: number | number[] = SEEDS): void {
  const all = Array.isArray(seeds) ? seeds : Array.from({ length: seeds }, (_, index) => index + 1)
  for (const seed of all) {
    const random = new Random(seed, 'balancer')
    const groups = 2 + ((seed - 1) % 4)
    const cluster = new ModelCluster({ groups, shardCount: 16 * groups }).turnOn()
    cluster.workSeconds = random.between(5, 300)
    const spread = () => cluster.homes.map(() => random.between(50, 150) / 100)
    const noise = () => random.between(80, 120) / 100
    try {
      play(cluster, { seed, random, spread, noise })
    } catch (error) {
      assert.fail(`seed ${seed}: ${error.message} (${cluster.view.balancer.reason})`)
    }
  }
}

/** Also across a change of leader. Later moves may correct the first `sizeMoves`, once. */
function assertRests(cluster: ModelCluster, { rest = REST, sizeMoves = 0 } = {}): void {
  const { moves } = cluster
  const { length } = moves
  cluster
    .run(rest)
    .elect()
    .run(1.2 * DAY)
  assert.equal(moves.length, length, `${moves.length - length} moves follow the first ${length}`)
  assertNoReturn(moves.slice(0, sizeMoves))
  assertNoReturn(moves.slice(sizeMoves))
}

function assertNoReturn(moves: ModelCluster['moves']): void {
  const returns = moves.filter((move, index) =>
    moves.slice(0, index).some(({ shard, from }) => shard === move.shard && from === move.to),
  )
  assert.deepEqual(returns, [])
}

/** The groups' squared loads, summed over the phases. While each step lowers it, none is undone. */
function unevenness(owners: readonly number[], phases): number {
  const loadOf = (gid, phase) =>
    owners.reduce((sum, owner, shard) => sum + (owner === gid ? phase(shard) : 0), 0)
  return [...new Set(owners)]
    .flatMap(gid => phases.map(phase => loadOf(gid, phase) ** 2))
    .reduce((sum, one) => sum + one)
}

function assertEven(cluster: ModelCluster, weightOf): void {
  const skew = cluster.skewOf(weightOf)
  assert.ok(skew <= 0.2, `a group is ${skew} from even`)
}

test('a group with all bytes and all requests ends even in both, and then rests', () => {
  // In seeds 8 and 12, the load gets even only if a shard returns to the first group.
  // In seed 19, a group's load ends at the edge of the tolerance.
  eachSeed(
    (cluster, { seed, spread, noise }) => {
      const [sizes, loads] = [spread(), spread()]
      const load = shard => (cluster.homes[shard] === 1 ? 200 * loads[shard] : 0)
      cluster.bytesOf = shard => (cluster.homes[shard] === 1 ? 300 * MIB * sizes[shard] : 0)
      cluster.loadOf = shard => load(shard) * noise()
      assertEven(cluster.run(2 * HOUR), cluster.bytesOf)
      const sizeMoves = cluster.moves.length
      assertEven(cluster.run(1.2 * DAY), load)
      assertRests(cluster, { rest: seed <= SEEDS ? REST : DAY, sizeMoves })
      assertEven(cluster, cluster.bytesOf)
    },
    sized<number | number[]>([1, 2, 8, 12, 19], 20),
  )
})

test('after a rest, a new skew of the load is evened out once it has lasted a second day', () => {
  const cluster = new ModelCluster().turnOn()
  const loadFirstGroup = () => {
    const busy = cluster.shardsOf(1)
    cluster.loadOf = shard => (busy.includes(shard) ? 200 : 0)
  }
  loadFirstGroup()
  const { length } = cluster.run(2.1 * DAY).moves
  loadFirstGroup()
  assert.equal(cluster.run(1.5 * DAY).moves.length, length)
  assertEven(cluster.run(0.7 * DAY), cluster.loadOf)
})

test('the stored configuration of a move for load says so, for later leaders', () => {
  const cluster = new ModelCluster().turnOn()
  cluster.loadOf = shard => (cluster.homes[shard] === 1 ? 200 : 0)
  const config = cluster.run(2.1 * DAY).seen
  assert.equal(config.cause.isForLoad, true)
  assert.deepEqual(decodeConfig(encodeConfig(config)), config)
})

test('a daytime load is evened out after a day, and sizes stay even throughout', () => {
  eachSeed((cluster, { spread, noise }) => {
    const loads = spread()
    const load = shard => (cluster.homes[shard] === 1 ? 400 : 20) * loads[shard]
    cluster.bytesOf = () => 100 * MIB
    cluster.loadOf = shard => (cluster.seconds % DAY < 10 * HOUR ? load(shard) * noise() : 0)
    assert.deepEqual(cluster.run(23 * HOUR).moves, [])
    while (cluster.seconds < 30 * HOUR) assertEven(cluster.run(100, 100), cluster.bytesOf)
    assertEven(cluster, load)
    assertRests(cluster)
  })
})

test('one group with the bytes and another with the requests do not make size and load fight', () => {
  eachSeed((cluster, { spread }) => {
    const [sizes, loads] = [spread(), spread()]
    cluster.bytesOf = shard => (cluster.homes[shard] === 1 ? 200 : 20) * MIB * sizes[shard]
    cluster.loadOf = shard => (cluster.homes[shard] === 2 ? 200 : 20) * loads[shard]
    assertRests(cluster.run(1.3 * DAY))
    assertEven(cluster, cluster.bytesOf)
    assertEven(cluster, cluster.loadOf)
  })
})

test('the shard of a hot key stays where it is', () => {
  eachSeed((cluster, { seed, random, noise }) => {
    const hot = random.pick([...cluster.homes.keys()])
    cluster.bytesOf = () => (seed % 2) * 100 * MIB
    cluster.loadOf = shard => (shard === hot ? 5_000 : 20) * noise()
    assertRests(cluster.run(1.3 * DAY))
    assert.ok(cluster.moves.every(({ shard }) => shard !== hot))
    assert.equal(cluster.view.balancer.loadSkew, 0)
  })
})

test('a nightly burst of requests moves nothing', () => {
  eachSeed((cluster, { seed, random, noise }) => {
    const length = random.between(HOUR / 2, 3 * HOUR)
    const isBurst = shard => cluster.homes[shard] === 1 && cluster.seconds % DAY < length
    cluster.loadOf = shard => (isBurst(shard) ? 3_000 : (seed % 2) * 30) * noise()
    assertRests(cluster)
  })
})

test('data that comes and goes each night moves shards only in the first', () => {
  eachSeed((cluster, { seed, spread }) => {
    const sizes = spread()
    const filled = cluster.shardsOf(1).slice(0, seed % 2 === 1 ? 1 : 8)
    const isFilled = shard => filled.includes(shard) && cluster.seconds % DAY < 3 * HOUR
    cluster.bytesOf = shard => (isFilled(shard) ? 1_500 : 100 * sizes[shard]) * MIB
    assert.notDeepEqual(cluster.run(3 * HOUR).moves, [])
    assertRests(cluster.run(HOUR / 2))
  })
})

test('two loads that alternate move no shard back and forth, and come to rest, whatever their period', () => {
  const minutes = [720, 3, 420, 50, 360, 17, 300, 60, 540, 150, 660]
  eachSeed(
    (cluster, { seed, random, noise }) => {
      const turn = 60 * minutes[(seed - 1) % minutes.length]
      const width = random.pick([1, 1, 4, 16])
      const sets = [1, 2].map(gid => cluster.shardsOf(gid).slice(0, width))
      const phases = sets.map(set => shard => 30 + (set.includes(shard) ? 2_000 / width : 0))
      cluster.bytesOf = () => (seed % 3) * 50 * MIB
      cluster.loadOf = shard => phases[Math.floor(cluster.seconds / turn) % 2](shard) * noise()
      const { moves, homes } = cluster.run(3 * DAY)
      assertRests(cluster)
      const owners = [...homes]
      for (const at of new Set(moves.map(move => move.at))) {
        const before = unevenness(owners, phases)
        for (const { shard, to } of moves.filter(move => move.at === at)) owners[shard] = to
        assert.ok(unevenness(owners, phases) < before, `the step at ${at} s does not help`)
      }
    },
    sized(4, 11),
  )
})

test('no step fills a disk, however the replicas share them', () => {
  let [moved, blocked] = [0, 0]
  eachSeed(
    (cluster, { seed, random, spread }) => {
      const sizes = spread()
      const volumes = [1, 3, 4][seed % 3]
      cluster.workSeconds = 20
      cluster.volumeOf = (gid, replica) => String((gid + replica) % volumes)
      cluster.bytesOf = shard => (cluster.homes[shard] === 1 ? 100 * MIB * sizes[shard] : 0)
      const capacities = Array.from({ length: volumes }, () => random.between(300, 5_000) * MIB)
      for (const { gid, replica, file } of cluster.run(3).stores)
        capacities[cluster.volumeOf(gid, replica)] += file
      cluster.capacityOf = volume => capacities[volume]
      moved += Math.sign(cluster.run(HOUR / 2, 10).moves.length)
      blocked += Number(cluster.view.balancer.state === 'blocked')
    },
    sized(12, 48),
  )
  assert.ok(moved > 0 && blocked > 0, `${moved} seeds move shards, and ${blocked} end blocked`)
})

test('changes of leader at any moment cause no second step, and no further move', () => {
  eachSeed((cluster, { random }) => {
    cluster.workSeconds = 80
    cluster.bytesOf = shard => (cluster.homes[shard] === 1 ? 600 * MIB : 60 * MIB)
    while (cluster.seconds < HOUR) cluster.run(random.between(3, 90)).elect()
    assertEven(cluster, cluster.bytesOf)
    assert.equal(new Set(cluster.moves.map(({ shard }) => shard)).size, cluster.moves.length)
    assert.equal(cluster.view.balancer.isOn, true)
    const [first, ...others] = cluster.masters.replicas.map(member => member.dump())
    for (const other of others) assert.deepEqual(other, first)
  })
})

test.run()
