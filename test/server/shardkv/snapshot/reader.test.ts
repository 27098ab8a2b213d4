// Snapshot reads in a simulated cluster of two groups, with chosen events between their polls.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SNAPSHOT_PAUSE_MS } from '../../../../server/base/limits.ts'
import { Scenario } from '../../../simulation/backup/scenario.ts'
import { ALL_KEYS, SnapshotClient, selectionOf } from '../../../simulation/snapshot-client.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'

const test = suite('snapshot reads')
const condition = { type: 'none' }
const put = value => ({ op: 'put', value: Buffer.from(value) })
const add = amount => ({ op: 'add', value: Buffer.from(String(amount)) })

/** Keys `a` and `b` are in different groups, and `a`'s shard coordinates a transaction on both. */
function play(script, options = {}) {
  return Scenario.play(options, async scenario => {
    const { cluster, tasks } = scenario
    const [home, other] = scenario.shardOf(1) === 0 ? [1, 2] : [2, 1]
    const [a, b] = [scenario.keyOf(home, 'a'), scenario.keyOf(other, 'b')]
    const client = new SnapshotClient(cluster)
    client.timeoutMs = 5_000
    /** Resolves to the values in key order, or to the kind of failure. */
    const read = async (selection = ALL_KEYS) => {
      const outcome = await tasks.promise(done => client.read(selection, done))
      if (outcome.type !== 'read') return outcome.reply?.type ?? outcome.type
      return outcome.entries.map(({ value }) => Buffer.from(value).toString())
    }
    /** Holds back a group's nth poll until `work` is done. The other group has responded by then. */
    const beforePoll = (gid, nth, work) => {
      let polls = 0
      client.intercept = (request, send) =>
        request.gid === gid && ++polls === nth ? tasks.sleep(20).then(work).then(send) : send()
    }
    const putBoth = value => scenario.transact({ [a]: put(value), [b]: put(value) })
    await putBoth('0')
    await tasks.sleep(300)
    await read()
    await script({ scenario, cluster, tasks, home, other, a, b, client, read, beforePoll, putBoth })
  })
}

function separateGroupsAt(cluster, isTrigger) {
  cluster.onTransmit = (_from, _to, message) => {
    if (!isTrigger(message)) return
    cluster.onTransmit = null
    for (const { place: one } of cluster.group(1)) {
      for (const { place: other } of cluster.group(2)) {
        cluster.network.cut(one, other)
        cluster.network.cut(other, one)
      }
    }
  }
}

const isFinish = ({ task }) => task?.type === 'finish'

/** Starts clients that each repeat a request at once, and measures the slowest request. */
function keepBusy(scenario, count, request) {
  const { world } = scenario.cluster
  const load = { done: 0, longestMs: 0 }
  const repeat = async (clerk, index) => {
    for (;;) {
      const since = world.now
      const ended = await scenario.tasks.promise(done => request(clerk, done, index))
      if (ended?.type === 'ok') load.done += 1
      load.longestMs = Math.max(load.longestMs, (world.now - since) / 1000)
    }
  }
  for (let index = 0; index < count; index++) void repeat(scenario.newClerk([]), index)
  return load
}

function keepPutting(scenario, key, count = 6) {
  return keepBusy(scenario, count, (clerk, done) =>
    clerk.write({ key, write: put('1'), condition }, done),
  )
}

/** Makes every poll take 10 ms, so that a round is never quiet by luck. */
function slowDown(client) {
  client.intercept = (_, send) => client.after(10, send)
}

test('keys at rest are read without a pause or a log entry', () =>
  play(async ({ cluster, read }) => {
    const slots = () => [1, 2].map(gid => cluster.leader(gid).status().slots.applied)
    const before = slots()
    assert.equal(await read(), ['0', '0'])
    assert.equal(slots(), before)
    assert.not(cluster.world.counters.has('writesPaused'))
  }))

test('a transaction between the reports of two groups is seen whole', () =>
  play(async ({ tasks, read, beforePoll, putBoth }) => {
    for (const gid of [1, 2]) {
      for (const nth of [1, 2]) {
        const value = `${gid}.${nth}`
        beforePoll(gid, nth, () => putBoth(value).then(() => tasks.sleep(30)))
        assert.equal(await read(), [value, value])
        await tasks.sleep(30)
      }
    }
  }))

test('a write is never seen without a creation, deletion or expiry that preceded it', () =>
  play(async ({ scenario, tasks, other, a, b, read, beforePoll }) => {
    const readAround = (first, value) => {
      beforePoll(other, 1, () => first().then(() => scenario.put(b, value)))
      return read()
    }
    assert.equal(await readAround(() => scenario.write(a, { op: 'delete' }), '1'), ['1'])
    const create = () => scenario.write(a, { ...put('new'), ttlMs: 200 })
    assert.equal(await readAround(create, '2'), ['new', '2'])
    assert.equal(await readAround(() => tasks.sleep(400), '3'), ['3'])
  }))

test('an unfinished commit is awaited, also if its coordinator is outside the selection', () =>
  play(async ({ cluster, b, client, read, putBoth }) => {
    separateGroupsAt(cluster, isFinish)
    assert.is((await putBoth('1')).type, 'ok')
    client.timeoutMs = 300
    assert.is(await read(), 'keyHeld')
    assert.is(await read(selectionOf([b])), 'keyHeld')
    cluster.network.heal()
    client.timeoutMs = 5_000
    assert.equal(await read(), ['1', '1'])
  }))

test('a commit during the read is awaited, with one pause however long it is stuck', () =>
  play(async ({ cluster, other, read, beforePoll, putBoth }) => {
    separateGroupsAt(cluster, isFinish)
    beforePoll(other, 1, () => putBoth('1'))
    assert.is(await read(), 'keyHeld')
    assert.ok(cluster.world.counters.get('writesPaused') <= 2)
  }))

test('a prepared transaction without a decision does not block the read', () =>
  play(async ({ cluster, tasks, other, client, read, putBoth }) => {
    separateGroupsAt(cluster, ({ result }) => result?.type === 'held')
    void putBoth('1')
    await tasks.sleep(50)
    assert.ok(
      cluster
        .leader(other)
        .status()
        .machine.shards.some(one => one.unfinished > 0),
    )
    client.timeoutMs = 100
    assert.equal(await read(), ['0', '0'])
  }))

test('a shard that moves during the read is read once, at its new owner', () =>
  play(async ({ scenario, other, read, beforePoll, putBoth }) => {
    beforePoll(other, 1, async () => {
      await scenario.change({ op: 'move', shard: 0, gid: other })
      await scenario.settled()
      await putBoth('1')
    })
    assert.equal(await read(), ['1', '1'])
  }))

test('a new leader does not continue the view of one that was cut off', () =>
  play(async ({ cluster, tasks, home, other, client, read, beforePoll, putBoth }) => {
    client.timeoutMs = 20_000
    beforePoll(home, 2, async () => {
      const { place } = cluster.leader(home)
      for (const node of cluster.nodes) cluster.network.cut(place, node.place)
      await tasks.sleep(2_000)
      assert.is((await putBoth('1')).type, 'ok')
    })
    assert.equal(await read(), ['1', '1'])
    // A leader without a quorum cannot tell whether it was replaced.
    const { place } = cluster.leader(other)
    for (const node of cluster.nodes) cluster.network.cut(place, node.place)
    client.timeoutMs = 100
    assert.is(await read(), 'timeout')
  }))

test('a group that is down fails only the reads that need it', () =>
  play(async ({ cluster, other, a, read }) => {
    for (const node of cluster.group(other)) node.crash()
    assert.equal(await read(selectionOf([a])), ['0'])
    assert.is(await read(), 'timeout')
  }))

test('the sum of 200 accounts is right in every read beside ceaseless transfers', () =>
  play(async ({ scenario, client, read }) => {
    const random = new Random(1, 'transfers')
    const accounts = Array.from({ length: 200 }, (_, n) => String.fromCharCode(n % 4) + n)
    await scenario.transact(Object.fromEntries(accounts.map(key => [key, put('0')])))
    const load = keepBusy(scenario, 4, (clerk, done) => {
      const keys = random.shuffled(accounts).slice(0, 2)
      clerk.change(
        keys.map((key, at) => ({ key, write: add(at === 0 ? -7 : 7), condition })),
        done,
      )
    })
    slowDown(client)
    client.timeoutMs = 150
    const reads = sized(10, 50)
    for (let turn = 0; turn < reads; turn++) {
      const values = await read(turn % 2 === 0 ? ALL_KEYS : selectionOf(accounts))
      assert.instance(values, Array)
      assert.is(
        values.map(Number).reduce((sum, value) => sum + value),
        0,
      )
    }
    assert.ok(load.done > 10 * reads, `${load.done} transfers`)
  }))

test('ceaseless puts do not starve a read, and only those of its keys wait', () =>
  play(async ({ scenario, tasks, a, b, client, read }) => {
    const [inside, outside] = [keepPutting(scenario, a), keepPutting(scenario, `${a}2`, 1)]
    await tasks.sleep(100)
    inside.longestMs = outside.longestMs = 0
    slowDown(client)
    client.timeoutMs = 150
    assert.equal(await read(selectionOf([a, b])), ['1', '0'])
    await tasks.sleep(50)
    assert.ok(inside.longestMs > 20 && inside.longestMs < 60, `${inside.longestMs} ms`)
    assert.ok(outside.longestMs < 15, `${outside.longestMs} ms`)
  }))

test('writers that overflow a view in every round do not starve the read', () =>
  play(async ({ scenario, cluster, tasks, home, a, client, read }) => {
    const keys = Array.from({ length: 1_000 }, (_, n) => (a + n).padEnd(1_000, '-'))
    const rewrite = () => scenario.transact(Object.fromEntries(keys.map(key => [key, put('1')])))
    let writing = null
    client.intercept = ({ gid }, send) => {
      if (gid === home && writing === null)
        writing = rewrite().then(() => {
          writing = null
        })
      client.after(10, send)
    }
    client.timeoutMs = 150
    assert.is((await read()).length, 1_002)
    await tasks.sleep(30)
    assert.ok(cluster.world.counters.has('writesPaused'))
  }))

test('ceaseless expiry does not starve a slow read', () =>
  play(async ({ scenario, a, b, client, read }) => {
    const expiring = n => [(n % 2 === 0 ? a : b) + n, { ...put('x'), ttlMs: 10 * (n + 1) }]
    await scenario.transact(Object.fromEntries(Array.from({ length: 400 }, (_, n) => expiring(n))))
    client.intercept = (_, send) => client.after(40, send)
    client.timeoutMs = 500
    assert.instance(await read(), Array)
  }))

test('a read ends though every report takes longer than the longest wait for a silent group', () =>
  play(async ({ client, read }) => {
    client.intercept = (_, send) => client.after(2_500, send)
    client.timeoutMs = 8_000
    assert.equal(await read(), ['0', '0'])
  }))

test('overlapping readers that die in their pause delay a write by one pause', () =>
  play(async ({ scenario, tasks, home, a, client }) => {
    const load = keepPutting(scenario, a, 1)
    await tasks.sleep(100)
    Object.assign(load, { done: 0, longestMs: 0 })
    const step = { op: 'poll', selection: ALL_KEYS, after: null, pauseMs: SNAPSHOT_PAUSE_MS }
    for (let turn = 0; turn < 50; turn++) {
      client.call({ type: 'snapshot', gid: home, reader: `r${turn % 3}`, step }, 100, () => {})
      await tasks.sleep(20)
    }
    assert.ok(load.done >= 9 && load.done < 30, `${load.done} writes`)
    assert.ok(load.longestMs < SNAPSHOT_PAUSE_MS + 10, `${load.longestMs} ms`)
  }))

test.run()
