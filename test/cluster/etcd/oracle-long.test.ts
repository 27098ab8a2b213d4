import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compareWithEtcd } from '../../support/etcd/oracle/comparison.ts'
import { hasEtcd } from '../../support/etcd/real-etcd.ts'

test('100,000 random calls get the responses of etcd, while the shard moves', async () => {
  if (!hasEtcd('the long comparison with etcd')) return
  const seed = Number(process.env.SEED ?? 2)
  // One comparison mostly waits, so five run at once.
  const size = { rounds: 2, calls: 10_000, heavyCalls: 60 }
  const runs = [0, 1, 2, 3, 4].map(index => compareWithEtcd({ seed: seed + index, ...size }))
  await Promise.allSettled(runs.map(run => run.then(console.log, console.log)))
  for (const counts of await Promise.all(runs)) {
    assert.ok(counts.calls >= 20_000)
    for (const name of ['json', 'events', 'moves', 'compactedWatches', 'handovers', 'observed'])
      assert.ok(counts[name] > 0, name)
  }
})

test.run()
