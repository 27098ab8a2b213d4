// Planted bugs of the growth of small groups, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const CONTROLLER = 'server/shardmaster/fleet/controller-growth.ts'
const REGISTRY = 'server/shardmaster/fleet/growth.ts'
const file = 'test/server/shardmaster/fleet/growth.test.ts'

export const GROWTH_MUTANTS: readonly Mutant[] = [
  // The controller never undoes a size that an operator may have chosen.
  {
    name: 'growth-of-unknown-size',
    file: CONTROLLER,
    find: 'growth?.[gid] === true',
    replace: 'growth?.[gid] !== false',
    by: { file, test: 'or may have been' },
  },
  {
    name: 'growth-undoes-removal',
    file: REGISTRY,
    find: '? { [gid]: false } : {}',
    replace: '? {} : {}',
    by: { file, test: 'whether the size was chosen' },
  },
  // A group grows only if it can reach three voters.
  {
    name: 'growth-stops-at-two',
    file: CONTROLLER,
    find: 'if (target === null) return whyNoMachine(placement, need)',
    replace:
      'if (target === null) return targets.length > 0 ? targets : whyNoMachine(placement, need)',
    by: { file, test: 'stops at two voters' },
  },
  {
    name: 'growth-without-majority',
    file: CONTROLLER,
    find: 'if (isWell) growGroup',
    replace: 'growGroup',
    by: { file, test: 'without a majority' },
  },
  // A released cluster version applies its commands as it always has.
  {
    name: 'growth-below-version-7',
    file: REGISTRY,
    find: '!growsGroups || !isNews',
    replace: '!isNews',
    by: { file, test: 'records nothing' },
  },
]
