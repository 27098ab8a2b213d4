// Bugs in the registry of machines: admission, retirement, and learning back from the agents.

import type { Mutant } from './mutant.ts'

const FLEET = 'server/shardmaster/fleet'
const TESTS = 'test/server/shardmaster/fleet'
const ADMISSION = `${TESTS}/admission.test.ts`
const REGISTRY = `${TESTS}/registry.test.ts`
const BARS = `${TESTS}/bars.test.ts`
const MERGE = `${TESTS}/merge.test.ts`

export const REGISTRY_MUTANTS: readonly Mutant[] = [
  {
    name: 'registry-bars-only-the-name',
    file: `${FLEET}/bars.ts`,
    find: ' ?? sharing(hostOf)',
    replace: '',
    by: { file: BARS, test: 'waits for one command' },
  },
  {
    name: 'registry-bars-only-once-retired',
    file: `${FLEET}/state.ts`,
    find: "({ id, state }) => state !== 'active' &&",
    replace: "({ id, state }) => state === 'retired' &&",
    by: { file: BARS, test: 'waits for one command' },
  },
  {
    name: 'registry-applies-a-barred-admission',
    file: `${FLEET}/admit.ts`,
    find: 'if (fleet.barOn(machine, rules) !== undefined) return null',
    replace: '',
    by: { file: BARS, test: 'in flight' },
  },
  {
    name: 'registry-bars-at-version-4',
    file: `${FLEET}/state.ts`,
    find: 'if (barredMachinesKept === 0) return []',
    replace: '',
    by: { file: BARS, test: 'version 4 bars nobody' },
  },
  {
    name: 'registry-admits-a-copied-folder',
    file: `${FLEET}/admission.ts`,
    find: 'id === report.id && boot === report.boot',
    replace: 'id === report.id',
    by: { file: ADMISSION, test: 'copy of a running folder' },
  },
  {
    name: 'registry-does-not-wait-for-a-mount',
    file: `${FLEET}/admission.ts`,
    find: 'Math.min(silentMs, (now.micros - verifiedAt) / 1000)',
    replace: 'silentMs',
    by: { file: ADMISSION, test: 'waits for its mount' },
  },
  {
    name: 'registry-lets-a-first-start-take-a-seat',
    file: `${FLEET}/admit.ts`,
    find: 'const isOwn = !isTaken && ',
    replace: 'const isOwn = ',
    by: { file: ADMISSION, test: 'claim to its seat' },
  },
  {
    name: 'registry-forgets-a-retirement',
    file: `${FLEET}/state.ts`,
    find: 'forgottenUpTo = Math.max(forgottenUpTo, record.revision)',
    replace: 'forgottenUpTo = 0',
    by: { file: ADMISSION, test: 'after its record has been dropped' },
  },
  {
    name: 'registry-applies-an-outdated-batch',
    file: `${FLEET}/apply.ts`,
    find: 'command.revision === fleet.settings.revision && ',
    replace: '',
    by: { file: REGISTRY, test: 'a batch is void' },
  },
  {
    name: 'registry-merge-loses-a-retirement',
    file: `${FLEET}/merge.ts`,
    find: ' || lostRetirements(retired, fleet).length > 0',
    replace: '',
    by: { file: MERGE, test: 'a lost retirement' },
  },
  {
    name: 'registry-outdated-record-wins-a-merge',
    file: `${FLEET}/state.ts`,
    find: 'isDoubtful && !isRetired ? record',
    replace: 'false ? record',
    by: { file: MERGE, test: 'even without a rebuild' },
  },
  {
    name: 'registry-orders-from-empty-shardmasters',
    file: `${FLEET}/admission.ts`,
    find: 'isSeated === true && !at.isRebuilt',
    replace: 'false',
    by: { file: MERGE, test: 'give no orders' },
  },
]
