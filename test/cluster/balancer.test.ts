// The balancer on a cluster with disks: from the findings, through one command, to even groups and
// smaller files.

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { TestCluster } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { until } from '../support/until.ts'

const test = suite('the balancer in a cluster')
const MIB = 2 ** 20
const VALUE = 'v'.repeat(MIB / 8)
/** A stall of the machine makes the balancer begin its wait of 30 s again. */
const PATIENCE_MS = 400_000
/** Polling more often would only take CPU time. */
const POLL_MS = 500

test('a group with all bytes and all requests gives half away, and deleted data leaves the disks', async () => {
  const cluster = await TestCluster.start({ groups: [3, 3], shardmasters: 1 })
  try {
    const [clerk, masters] = [cluster.clerk(), cluster.shardmasters()]
    const shardctl = async (...args: string[]) =>
      String((await runShardctl(args, cluster.shardctlEnv)).out)
    const ownerOf = (key: string, { shards }) => shards[shardOf(key, 'hash', shards.length)]
    const before = await masters.query()
    const keys = Array.from({ length: 2_000 }, (_, index) => `key${index}`).filter(
      key => ownerOf(key, before) === 1,
    )
    const [kept, deleted] = [keys.slice(0, 96), keys.slice(96, 320)]
    const everyReplica = async holds => {
      const statuses = await Promise.all(cluster.group(1).map(({ name }) => cluster.status(name)))
      return statuses.every(status => status !== null && holds(status))
    }
    for (const key of [...kept, ...deleted]) await clerk.put(key, VALUE)
    const { decided } = (await cluster.status((await cluster.leader(1)).name, 60_000)).slots
    await until('the data is in the files', () =>
      everyReplica(({ slots }) => slots.durable >= decided),
    )
    for (const key of deleted) await clerk.delete(key)

    await until(
      'health names both cures',
      async () => {
        const verdict = await shardctl('health', '--json')
        return [/even share of the bytes/, /could return \d+ MiB/, /shardctl balancer on/].every(
          text => text.test(verdict),
        )
      },
      PATIENCE_MS,
    )
    assert.match(await shardctl('balancer', 'status'), /^the balancer is off/)
    assert.equal((await masters.query()).num, before.num)

    assert.match(await shardctl('balancer', 'on'), /^the balancer is on/)
    await until(
      'the balancer has done its work',
      async () => {
        await sleep(POLL_MS)
        await clerk.get(kept[0])
        if ((await masters.machines(0)).balancer?.state !== 'resting') return false
        return everyReplica(
          ({ disk: { defrag } }) => defrag?.afterBytes < defrag?.beforeBytes - 8 * MIB,
        )
      },
      PATIENCE_MS,
    )
    const after = await masters.query()
    const share = kept.filter(key => ownerOf(key, after) === 2).length / (kept.length / 2)
    assert.ok(Math.abs(share - 1) <= 0.2, `group 2 has ${share} of its share`)
    for (const key of kept) assert.ok((await clerk.get(key))?.value.toString() === VALUE, key)
    const status = await shardctl('balancer', 'status')
    assert.match(status, /controller +group 1 holds .*: moving \d+ shards/)
    assert.match(status, /replica 1\/2 are free: defragmenting it/)
    assert.equal(await shardctl('balancer', 'off'), 'the balancer is off\n')
  } finally {
    await cluster.stop()
  }
})

test.run()
