// Planted bugs that make an outcome untrue, run a retry twice, or spread one key's failure.

import type { Mutant } from './mutant.ts'

const CLERK = 'test/server/client/outcomes.test.ts'
const KEYS = 'test/server/http/routes/idempotency.test.ts'

export const OUTCOME_MUTANTS: readonly Mutant[] = [
  {
    name: 'not-applied-while-connecting',
    file: 'server/client/batch.ts',
    find: 'if (this.isWithdrawn) return true',
    replace: 'if (!this.isSent) return true',
    by: { file: CLERK, test: 'aborted while connecting' },
  },
  {
    name: 'omitted-value-called-not-applied',
    file: 'server/client/node-queue.ts',
    find: 'call.isApplied = true',
    replace: 'call.isApplied = false',
    by: { file: CLERK, test: 'omitted value' },
  },
  {
    name: 'own-copy-not-counted',
    file: 'server/http/gateway/pending-request.ts',
    find: 'this.localCopies > 0',
    replace: 'false',
    by: { file: 'test/server/http/gateway/gateway.test.ts', test: 'the local replica took' },
  },
  {
    name: 'batch-waits-for-unavailable-keys',
    file: 'server/client/node-queue.ts',
    find: 'String(nodeMs)',
    replace: "'60000'",
    by: { file: CLERK, test: 'only unavailable keys' },
  },
  {
    name: 'tenants-share-a-session',
    file: 'server/shardkv/sessions/open-sessions.ts',
    find: 'if (owner === scope) return plain',
    replace: 'return plain',
    by: { file: KEYS, test: 'tenants that choose' },
  },
  {
    name: 'upgrade-forgets-sessions',
    file: 'server/shardkv/sessions/open-sessions.ts',
    find: '? plain : plain + scope',
    replace: '? plain + scope : plain + scope',
    by: { file: KEYS, test: 'across the upgrade' },
  },
  {
    name: 'changed-batch-runs',
    file: 'server/http/gate/labels.ts',
    find: 'ops.length === 1',
    replace: 'true',
    by: { file: KEYS, test: 'a changed batch' },
  },
]
