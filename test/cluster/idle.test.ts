// The cost of an idle cluster. The bounds are generous: on a machine that others use too, every
// wakeup costs more. `npm run idle` prints the figures.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { benchmark, isBenchmark } from '../support/benchmark.ts'
import { type IdleCost, idleCostOf } from '../support/cluster/idle-cost.ts'
import { LocalStart } from '../support/cluster/local.ts'
import { hasProc } from '../support/cluster/process-cost.ts'

const test = suite('idle cluster')
/** Machines differ: one needs less than 10, another 12 to 16 for the same. */
const PERCENT_MAX = 25
/** 27 MB of it are the OpenTelemetry SDK. */
const RSS_BYTES_MAX = 150e6
const WINDOW_SECONDS = 5
/** Code is compiled and the first rounds are written in the beginning. */
const WINDOWS_MAX = isBenchmark ? 10 : 1

test('a cluster that nobody uses keeps its thirty processes', async () => {
  if (!hasProc('the idle cluster')) return
  const cluster = await LocalStart.plan()
  try {
    await cluster.start()
    const seen: IdleCost[] = []
    do seen.push(await idleCostOf(cluster, WINDOW_SECONDS))
    while ((seen.at(-1)?.percent ?? 0) >= PERCENT_MAX && seen.length < WINDOWS_MAX)
    const last = seen.at(-1)!
    benchmark('idle cluster, % of a core', last.percent, PERCENT_MAX)
    const nodes = last.processes.filter(({ isNode }) => isNode)
    assert.is(nodes.length, 12)
    const others = 'with archive, dashboard, supervisors, foreman and the starter'
    assert.is(last.processes.length, 30, others)
    const largest = Math.max(...nodes.map(({ rssBytes }) => rssBytes))
    benchmark('largest idle node, MB', largest / 1e6, RSS_BYTES_MAX / 1e6)
  } finally {
    await cluster.stop()
  }
})

test.run()
