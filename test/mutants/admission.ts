// Planted bugs in admission by time, and in the Clerk's response to overload.

import type { Mutant } from './mutant.ts'

const UNIT = 'test/server/node/admission/admission.test.ts'
const SIMULATED = 'test/server/node/admission/overload.test.ts'
const FORWARDING = 'test/server/http/gateway/peer-queue.test.ts'

export const ADMISSION_MUTANTS: readonly Mutant[] = [
  {
    name: 'admission-without-window',
    file: 'server/node/admission/window.ts',
    find: 'return this.load < this.size',
    replace: 'return true',
    by: { file: UNIT, test: 'delay no read' },
  },
  {
    name: 'window-grows-by-the-last-of-a-batch',
    file: 'server/node/admission/window.ts',
    find: 'Math.max(latency, batchBusy)',
    replace: 'latency',
    by: { file: UNIT, test: 'joins a batch late' },
  },
  {
    name: 'window-ignores-slow-disks',
    file: 'server/node/admission/window.ts',
    find: ' + LOADED_FACTOR * this.unloadedMicros',
    replace: '',
    by: { file: SIMULATED, test: 'slow disks keep' },
  },
  {
    name: 'tokens-take-no-turns',
    file: 'server/node/admission/fair-queue.ts',
    find: 'share.credit -= item.cost',
    replace: '',
    by: { file: SIMULATED, test: 'does not starve another token' },
  },
  {
    name: 'hot-key-queues-with-others',
    file: 'server/node/admission/fair-queue.ts',
    find: ' + Number(isHot)',
    replace: '',
    by: { file: SIMULATED, test: 'does not starve other keys' },
  },
  {
    name: 'admitted-too-late',
    file: 'server/node/admission/admission.ts',
    find: 'timeout - reserve',
    replace: 'timeout',
    by: { file: SIMULATED, test: 'does not starve another token' },
  },
  {
    name: 'hot-key-takes-all-transactions',
    file: 'server/node/admission/transaction-shares.ts',
    find: 'KEY_FACTOR * free',
    replace: 'ATOMICS_MAX',
    by: { file: UNIT, test: 'open transactions' },
  },
  {
    name: 'no-step-in-a-long-turn',
    file: 'server/node/host.ts',
    find: 'this.requestsSinceStep += 1',
    replace: '',
    by: { file: UNIT, test: 'within a turn' },
  },
  {
    name: 'forwarding-without-limit',
    file: 'server/http/routes/kv-replies.ts',
    find: 'admission: FORWARDING_ADMISSION,',
    replace: '',
    by: { file: FORWARDING, test: 'a flood is served' },
  },
  {
    name: 'dead-group-called-overloaded',
    file: 'server/http/gateway/peer-queue.ts',
    find: 'this.isSilent ? null : ',
    replace: '',
    by: { file: FORWARDING, test: 'a dead group' },
  },
  {
    name: 'turn-starts-all-requests',
    file: 'server/http/fast/intake.ts',
    find: 'if (this.count >= this.quota) return false',
    replace: '',
    by: { file: 'test/server/http/fast/intake.test.ts', test: 'a flood starts' },
  },
  {
    name: 'retries-without-budget',
    file: 'server/client/retry-budget.ts',
    find: 'if (isPrompt) this.balance -= SUCCESSES_PER_RETRY',
    replace: '',
    by: { file: 'test/server/client/overload.test.ts', test: 'ten successes' },
  },
]
