// An idle local cluster.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { idleCostOf } from '../support/cluster/idle-cost.ts'
import { LocalStart } from '../support/cluster/local.ts'
import { hasProc } from '../support/cluster/process-cost.ts'

const test = suite('idle cluster')
const WINDOW_SECONDS = 5

test('a cluster that nobody uses keeps its 32 processes', async () => {
  if (!hasProc('the idle cluster')) return
  const cluster = await LocalStart.plan()
  try {
    await cluster.start()
    const { processes } = await idleCostOf(cluster, WINDOW_SECONDS)
    const nodes = processes.filter(({ isNode }) => isNode)
    assert.is(nodes.length, 12)
    const others = 'with archive, dashboard, front, supervisors, foreman and the starter'
    assert.is(processes.length, 32, others)
  } finally {
    await cluster.stop()
  }
})

test.run()
