import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compareWithEtcd } from '../../support/etcd/oracle/comparison.ts'
import { hasEtcd } from '../../support/etcd/real-etcd.ts'

test('random calls, watches, locks and elections get the responses of etcd, while the shard moves', async () => {
  if (!hasEtcd('the comparison with etcd')) return
  const seed = Number(process.env.SEED ?? 1)
  const counts = await compareWithEtcd({ seed, rounds: 1, calls: 800, heavyCalls: 20 })
  for (const name of ['json', 'events', 'moves', 'handovers', 'observed'])
    assert.ok(counts[name] > 0, name)
})

test.run()
