// Transactions over 64 shards on disks that take 200 ms to sync. Times are virtual.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  increment,
  onSlowDisks,
  patientClerk,
  wideKeys,
} from '../../../simulation/wide-transactions.ts'

const test = suite('wide transactions')

const syncMs = 200
const KEYS = wideKeys(200)

/** Clients that repeat their transaction until the returned function is called, which gives each one's outcomes. */
function keepIncrementing(scenario, keySets) {
  let isStopped = false
  const clients = keySets.map(async keys => {
    const clerk = await patientClerk(scenario, keys[0])
    const outcomes = []
    while (!isStopped) outcomes.push((await increment(scenario, clerk, keys)).outcome)
    return outcomes
  })
  return () => {
    isStopped = true
    return Promise.all(clients)
  }
}

async function read(scenario, key) {
  const clerk = await patientClerk(scenario, key)
  const { value } = await scenario.tasks.promise(done => clerk.get(key, done))
  return Number(Buffer.from(value).toString())
}

test('200 keys commit in under five syncs, in two groups or five', async () => {
  for (const groups of [2, 5]) {
    await onSlowDisks({ groups, syncMs }, async scenario => {
      const { outcome, ms } = await increment(scenario, await patientClerk(scenario, KEYS[0]), KEYS)
      assert.is(outcome, 'ok')
      assert.ok(ms < 5 * syncMs, `${ms} ms`)
      for (const key of KEYS.slice(0, 64)) assert.is(await read(scenario, key), 1)
    })
  }
})

test('wide transactions of different coordinators take turns, and none is aborted', async () => {
  await onSlowDisks({ groups: 3, syncMs }, async scenario => {
    const keySets = [1, 2, 3].map(gid => KEYS.slice(scenario.shardOf(gid), 64))
    const stop = keepIncrementing(scenario, keySets)
    await scenario.tasks.sleep(12_000)
    const outcomes = await stop()
    assert.equal([...new Set(outcomes.flat())], ['ok'])
    for (const { length } of outcomes) assert.ok(length >= 3, `${length} commits`)
    assert.is(await read(scenario, KEYS[63]), outcomes.flat().length)
  })
})

test('streams of narrow transactions do not starve a wide one', async () => {
  await onSlowDisks({ groups: 2, syncMs }, async scenario => {
    const pairs = [1, 2, 3, 4].map(n => [KEYS[n], KEYS[64 - 5 * n]])
    const stop = keepIncrementing(scenario, [...pairs, ...pairs])
    const clerk = await patientClerk(scenario, KEYS[0])
    await scenario.tasks.sleep(1_000)
    assert.is((await increment(scenario, clerk, KEYS)).outcome, 'ok')
    await stop()
  })
})

test('a key with more waiters than it can serve in time keeps committing', async () => {
  await onSlowDisks({ groups: 2, syncMs }, async scenario => {
    const stops = []
    for (let client = 0; client < 25; client++) {
      stops.push(keepIncrementing(scenario, [[KEYS[0], KEYS[63]]]))
      await scenario.tasks.sleep(200)
    }
    await scenario.tasks.sleep(3_000)
    const before = await read(scenario, KEYS[0])
    await scenario.tasks.sleep(10_000)
    const commits = (await read(scenario, KEYS[0])) - before
    assert.ok(commits >= 7, `${commits} commits`)
    const outcomes = await Promise.all(stops.map(stop => stop()))
    assert.ok(outcomes.flat(2).includes('givenUp'))
  })
})

test.run()
