// What the directed runs with machines share.

import * as assert from 'uvu/assert'
import { SECOND, SLOW_SETTINGS } from './options.ts'
import { MachinesRun } from './run-seed.ts'

/** The shardmasters start on m0 to m2, and group 1 on the next three, counted round. Returns the counters. */
export async function play(options, scenario: (run: MachinesRun) => Promise<unknown>) {
  const { machines = 4 } = options
  const run = new MachinesRun({
    seed: 1,
    machines,
    founders: machines,
    zones: 0,
    groups: 1,
    shardCount: 4,
    repairAfterMs: 6_000,
    flushEvery: SECOND / 2,
    settings: SLOW_SETTINGS,
    ...options,
  })
  await run.site.time.run(run.play(() => scenario(run)))
  return run.site.world.counters
}

export async function until({ site }: MachinesRun, what: string, condition: () => boolean) {
  assert.ok(await site.time.until(condition, 60_000), what)
}
