// Planted bugs of cancelled moves, and of finding a source whose destination is silent.

import type { Mutant } from './mutant.ts'

const MOVES = 'server/shardkv/handoff/moves.ts'
const VOIDED = 'server/shardkv/handoff/voided-moves.ts'

const inGroups = (test: string) => ({ file: 'test/server/shardkv/handoff/cancel.test.ts', test })
const inMasters = (test: string) => ({ file: 'test/server/shardmaster/cancel.test.ts', test })

export const CANCEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'cancel-takes-a-frozen-shard',
    file: MOVES,
    find: ' || !(isServed(state) || isForced)) return',
    replace: ') return',
    by: inGroups('loses the race'),
  },
  {
    name: 'cancelled-shard-frozen-later',
    file: MOVES,
    find: "if (state.cancelled !== 'no') return\n    const isCurrent",
    replace: 'const isCurrent',
    by: inGroups('a late command'),
  },
  {
    name: 'cancelled-copy-not-deleted',
    file: VOIDED,
    find: "phase === 'awaited' && cursor === ''",
    replace: "phase === 'awaited'",
    by: inGroups('its partial copy is deleted'),
  },
  {
    name: 'cancel-voids-no-later-move',
    file: VOIDED,
    find: 'config <= num && num < later.num',
    replace: 'config === num',
    by: inGroups('every queue'),
  },
  {
    name: 'cancelled-destination-serves-on',
    file: VOIDED,
    find: "return { ...record, phase: 'kept' }",
    replace: 'return null',
    by: inGroups('force takes'),
  },
  {
    name: 'cancel-recorded-twice',
    file: 'server/shardmaster/state.ts',
    find: 'latest?.num !== command.base',
    replace: 'latest === null',
    by: inMasters('recorded once'),
  },
  {
    name: 'cancel-forced-on-a-running-group',
    file: 'server/shardmaster/holdings.ts',
    find: 'reports.has(gid)',
    replace: 'false',
    by: inMasters('force is refused'),
  },
  {
    name: 'shard-sent-to-an-older-version',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'rules.current.number < needed',
    replace: 'false',
    by: inGroups('its cluster version'),
  },
  {
    name: 'transaction-ignores-the-source',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: 'this.sendToPreviousOwner(pending, gid, context)',
    replace: '',
    by: inGroups('its transactions reach it'),
  },
]
