// Planted bugs in the measurement of links and clocks, and in the checks that rely on it.

import type { Mutant } from './mutant.ts'

export const LINK_MUTANTS: readonly Mutant[] = [
  {
    name: 'links-stall-taken-for-loss',
    file: 'server/network/links/probe.ts',
    find: 'sample.waitedMicros + stalledMicros - sample.stalledMicros',
    replace: 'sample.waitedMicros',
    by: { file: 'test/server/network/links/probe.test.ts', test: 'before it writes' },
  },
  {
    name: 'links-new-ping-to-an-old-peer',
    file: 'server/network/links/probe.ts',
    find: '? measuring : PING',
    replace: '? measuring : measuring',
    by: { file: 'test/server/network/links/monitor.test.ts', test: 'an older release' },
  },
  {
    name: 'links-ignored-by-drain',
    file: 'ops/shardctl/drain.ts',
    find: 'voters.length, cuts)',
    replace: 'voters.length, [])',
    by: { file: 'test/ops/shardctl/links.test.ts', test: 'drain refuses' },
  },
]
