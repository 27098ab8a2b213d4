// Planted bugs of rebuilding the shardmasters, and of beginning empty.

import type { Mutant } from './mutant.ts'

const rebuilding = (test: string) => ({ file: 'test/server/shardmaster/rebuild.test.ts', test })
const beginning = (test: string) => ({ file: 'test/server/shardmaster/empty-start.test.ts', test })

export const REBUILD_MUTANTS: readonly Mutant[] = [
  {
    name: 'rebuild-survivor-trusts-its-history',
    file: 'server/shardmaster/rebuild/rebuild.ts',
    find: 'wasRecovered(life) &&',
    replace: 'false &&',
    by: rebuilding('a survivor that missed a change'),
  },
  {
    name: 'rebuild-ignores-reservations',
    file: 'server/shardmaster/rebuild/rebuild.ts',
    find: 'hasReported(report) && supportsRebuild(report)',
    replace: 'false',
    by: rebuilding('a second rebuild'),
  },
  {
    name: 'rebuild-reclaims-too-early',
    file: 'server/shardkv/handoff/rebase.ts',
    find: "if (isFrozenForHandoff(record) && record.cancelled === 'no') return record",
    replace: '',
    by: rebuilding('installed after the survey'),
  },
  {
    name: 'rebuild-never-reclaims',
    file: 'server/shardkv/handoff/rebase.ts',
    find: 'reached >= this.num',
    replace: 'false',
    by: rebuilding('never installed'),
  },
  {
    name: 'rebuild-answers-unchecked-polls',
    file: 'server/shardmaster/subscribers.ts',
    find: 'this.dismissPolls(context)',
    replace: 'void 0',
    by: rebuilding('not accepted without its data'),
  },
  {
    name: 'rebuild-takes-a-number-for-its-contents',
    file: 'server/shardmaster/witnesses.ts',
    find: '?.at ?? at) !== at',
    replace: '?.at ?? at) < 0',
    by: rebuilding('a rolled-back shardmaster'),
  },
  {
    name: 'empty-start-flag-acts-again',
    file: 'server/shardmaster/state.ts',
    find: 'if (hasFlag) setFlagUsed(transaction, gid, true)',
    replace: '',
    by: beginning('the flag acts once'),
  },
  {
    name: 'empty-start-skips-unfinished-moves',
    file: 'server/shardmaster/empty-start.ts',
    find: 'first = Math.min(first, num)',
    replace: 'void num',
    by: beginning('still at its source'),
  },
]
