// Planted bugs of configurations that are sent and logged as deltas.

import type { Mutant } from './mutant.ts'

const DELTAS = 'test/server/shardkv/config/deltas.test.ts'
const GROWTH = 'test/simulation/growth-small.test.ts'

export const CONFIG_DELTA_MUTANTS: readonly Mutant[] = [
  {
    name: 'config-delta-unverified',
    file: 'server/shardmaster/config-delta.ts',
    find: '=== checksum ? next : null',
    replace: '=== checksum ? next : next',
    by: { file: DELTAS, test: 'a damaged delta' },
  },
  {
    name: 'config-delta-of-another-history',
    file: 'server/shardmaster/config-delta.ts',
    find: ' && reader.uint() === config.at',
    replace: '',
    by: { file: DELTAS, test: 'another history' },
  },
  {
    name: 'config-delta-from-an-old-base',
    file: 'server/shardmaster/config-delta.ts',
    find: 'config?.identity !== undefined',
    replace: 'config !== null',
    by: { file: DELTAS, test: 'is logged whole' },
  },
  {
    name: 'config-delta-repeated-stops-the-group',
    file: 'server/shardkv/config/adoption.ts',
    find: 'if (!isBaseOf(adopted, command.delta)) return null',
    replace: '',
    by: { file: DELTAS, test: 'early, repeated' },
  },
  {
    name: 'config-delta-skipped-by-a-damaged-replica',
    file: 'server/shardkv/config/adoption.ts',
    find: '  assert(config',
    replace: '  if (config === null) return null\n  assert(config',
    by: { file: DELTAS, test: 'stops at the next' },
  },
  {
    name: 'config-delta-makes-voided-moves',
    file: 'server/shardkv/config/adoption.ts',
    find: 'skipped: command.skipped',
    replace: 'skipped: []',
    by: { file: DELTAS, test: 'were voided' },
  },
  {
    name: 'config-delta-without-fallback',
    file: 'server/shardkv/config/tracker.ts',
    find: ' && !this.needsWhole',
    replace: '',
    by: { file: DELTAS, test: 'does not fit' },
  },
  {
    name: 'config-delta-for-an-old-group',
    file: 'server/shardmaster/subscribers.ts',
    find: 'takesDeltas = false',
    replace: 'takesDeltas = true',
    by: { file: DELTAS, test: 'groups that ask' },
  },
  {
    name: 'config-delta-never-logged',
    file: 'server/shardkv/config/adoption.ts',
    find: 'rules.hasConfigDeltas ?',
    replace: 'false ?',
    by: { file: GROWTH, test: 'grow no faster' },
  },
]
