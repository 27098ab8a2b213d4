// Planted bugs of a group's recovery and of the reconciliation of its shards.

import type { Mutant } from './mutant.ts'

const APPLY = 'server/shardkv/recovery/apply.ts'
const RECONCILER = 'server/shardkv/recovery/reconciler.ts'
const HOLDS = 'server/shardkv/atomic/task-applier.ts'

const inGroups = (test: string) => ({
  file: 'test/server/shardkv/recovery/reconcile.test.ts',
  test,
})
const inMasters = (test: string) => ({ file: 'test/server/shardmaster/recovery.test.ts', test })

export const GROUP_RECOVERY_MUTANTS: readonly Mutant[] = [
  {
    name: 'recovery-serves-unreconciled',
    file: APPLY,
    find: "return report('suspended', suspendAll(state), to)",
    replace: 'return',
    by: inGroups('never served again'),
  },
  {
    name: 'recovery-resumes-a-shard-that-left',
    file: RECONCILER,
    find: ' && stays(shard)',
    replace: '',
    by: inGroups('only passed through'),
  },
  {
    name: 'recovery-serves-what-it-replays',
    file: 'server/shardkv/state.ts',
    find: 'this.isReplaying && !isWhole',
    replace: 'false && !isWhole',
    by: inGroups('only passed through'),
  },
  {
    name: 'recovery-reissues-versions',
    file: 'server/shardkv/state.ts',
    find: 'if (epoch <= this.recovery.epoch) return',
    replace: 'if (this.recovery.epoch > 0 || epoch > 0) return',
    by: inGroups('versions continue'),
  },
  {
    name: 'recovery-reuses-copy-numbers',
    file: 'server/shardkv/handoff/moves.ts',
    find: 'recovery.epoch + slot',
    replace: 'slot',
    by: inGroups('lost replicas began'),
  },
  {
    name: 'recovery-leaves-the-old-log-serving',
    file: RECONCILER,
    find: 'return isReplaced &&',
    replace: 'return false &&',
    by: inGroups('old majority'),
  },
  {
    name: 'recovery-loses-a-shard-that-exists',
    file: 'server/shardkv/recovery/locator.ts',
    find: '!this.isAbandoned(gid, config)) return false',
    replace: '!this.isAbandoned(gid, config)) return true',
    by: inGroups('never reached it'),
  },
  {
    name: 'recovery-replays-a-reopening',
    file: APPLY,
    find: ' || num < state.recovery.config',
    replace: '',
    by: inGroups('reopening from before'),
  },
  {
    name: 'recovery-aborts-a-commit',
    file: HOLDS,
    find: 'isDone || this.hasCommitted(txn, applying)',
    replace: 'isDone',
    by: inGroups('forgotten a commit'),
  },
  {
    name: 'recovery-of-a-living-group',
    file: 'server/shardmaster/recovery-guard.ts',
    find: '?? since) > since',
    replace: '?? since) < 0',
    by: inMasters('is refused while the group'),
  },
]
