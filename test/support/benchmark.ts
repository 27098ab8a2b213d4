// Bounds on real time, CPU and memory hold only on a quiet machine. `npm test -- --bench` runs the
// files that have any one at a time, prints the figures and enforces the bounds. Other runs do not.

import * as assert from 'uvu/assert'

export const isBenchmark = process.env.BENCHMARK === '1'

/** `what` ends with the unit. */
export function benchmark(what: string, value: number, max: number): void {
  if (!isBenchmark) return
  const line = `${what}: ${value.toFixed(1)} (bound ${max})`
  console.log(`\nMEASURED: ${line}`)
  assert.ok(value < max, line)
}
