// Planted bugs of ownership, handoffs and configurations, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const OWNERSHIP = 'test/server/shardkv/handoff/ownership.test.ts'
const COPYING = 'test/server/shardkv/handoff/copying.test.ts'
const HANDOFF_CHANCE = 'test/server/shardkv/handoff/handoff-chance.test.ts'
const CANCEL = 'test/server/shardkv/handoff/cancel.test.ts'
const SHARDMASTER_CANCEL = 'test/server/shardmaster/cancel.test.ts'
const RECONCILE = 'test/server/shardkv/recovery/reconcile.test.ts'
const REBUILD = 'test/server/shardmaster/rebuild.test.ts'
const DELTAS = 'test/server/shardkv/config/deltas.test.ts'
const WHOLE_CLUSTER = 'test/ops/restore/whole-cluster.test.ts'
const MOVES = 'test/server/shardmaster/moves.test.ts'

export const SHARDS_MUTANTS: readonly Mutant[] = [
  // No timer of a component is missed.
  {
    name: 'held-request-without-timer',
    file: 'server/shardkv/machine.ts',
    find: 'moving.size + inTransactions.size > 0',
    replace: 'inTransactions.size > 0',
    by: { file: COPYING, test: 'does not wait forever' },
  },
  {
    name: 'waiting-write-without-timer',
    file: 'server/shardkv/machine.ts',
    find: 'moving.size + inTransactions.size > 0',
    replace: 'moving.size > 0',
    by: { file: 'test/server/shardkv/atomic/atomic.test.ts', test: 'only checked stays as it is' },
  },
  // One group serves a shard.
  {
    name: 'ownership-checked-when-asked',
    file: 'server/shardkv/kv/writes.ts',
    find: 'if (refusal !== null || shard === null) return',
    replace: 'if (shard === null) return',
    by: { file: OWNERSHIP, test: 'write that is in' },
  },
  {
    name: 'gid-again-with-its-past',
    file: 'server/shardmaster/history.ts',
    find: 'if (joins === 0 || (joins === 1 && isPresent)) return 0',
    replace: 'if (joins >= 0) return 0',
    by: {
      file: 'test/server/shardkv/reused-gid.test.ts',
      test: 'begins with the last configuration',
    },
  },
  {
    name: 'recovery-of-a-living-group',
    file: 'server/shardmaster/recovery-guard.ts',
    find: '?? since) > since',
    replace: '?? since) < 0',
    by: { file: 'test/server/shardmaster/recovery.test.ts', test: 'is refused while the group' },
  },
  {
    name: 'restore-loads-live-shard',
    file: 'server/shardkv/restore/loader.ts',
    find: '({ isLost }) => isLost',
    replace: '() => true',
    by: { file: 'test/ops/restore/lost-shards.test.ts', test: 'takes no batch' },
  },
  {
    name: 'freeze-missed',
    file: 'server/shardkv/shard.ts',
    find: "return { ...state, phase: 'leaving', config, gid: to }",
    replace: 'return { ...state, config, gid: to }',
    by: { file: OWNERSHIP, test: 'a write that is in' },
  },
  {
    name: 'config-adopted-too-early',
    file: 'server/shardkv/shard.ts',
    find: 'return isSettled(state) || isStranded(state)',
    replace: "return state.phase !== 'absent'",
    by: { file: 'test/server/shardkv/shard.test.ts', test: 'a change waits' },
  },
  {
    name: 'installed-before-logged',
    file: 'server/shardkv/handoff/destination.ts',
    find: "if (context.propose(encodeCommand(command), null) !== 'taken') this.requesters.delete(shard)",
    replace:
      "if (context.propose(encodeCommand(command), null) === 'taken') respond(from, { config, shard }, { type: 'installed' }, context)",
    by: { file: OWNERSHIP, test: 'nothing is deleted before' },
  },
  {
    name: 'part-taken-twice',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'state.config !== config || state.cursor !== after) return',
    replace: 'state.config !== config) return',
    by: { file: OWNERSHIP, test: 'a duplicate chunk' },
  },
  {
    name: 'late-part-of-another-config',
    file: 'server/shardkv/handoff/destination.ts',
    find: "state.phase !== 'awaited' || state.config !== config || state.cursor !== after",
    replace: "state.phase !== 'awaited' || state.cursor !== after",
    by: { file: OWNERSHIP, test: 'releases of an earlier move' },
  },
  {
    name: 'late-answer-of-another-config',
    file: 'server/shardkv/handoff/source.ts',
    find: 'transfer === undefined || transfer.config !== config ||',
    replace: 'transfer === undefined ||',
    by: { file: OWNERSHIP, test: 'the late answer to an' },
  },
  {
    name: 'copy-without-later-changes',
    file: 'server/shardkv/handoff/changes.ts',
    find: 'if (entry[1] > upTo) yield entry',
    replace: 'if (entry[1] < upTo) yield entry',
    by: { file: COPYING, test: 'a key that is deleted behind the cursor' },
  },
  {
    name: 'copy-forgets-deletes',
    file: 'server/shardkv/handoff/copy.ts',
    find: 'if (value === null) this.deleted.push(key)',
    replace: 'if (value === null) return',
    by: { file: COPYING, test: 'a key that is deleted behind the cursor' },
  },
  {
    name: 'copy-given-and-served',
    file: 'server/shardkv/handoff/moves.ts',
    find: "{ ...state, phase: 'leaving', copy }",
    replace: "{ ...state, phase: 'copying', copy }",
    by: { file: HANDOFF_CHANCE, test: 'under random faults in moves' },
  },
  {
    name: 'copy-served-when-complete',
    file: 'server/shardkv/handoff/source.ts',
    find: "const total = phase === 'leaving' && isWhole ?",
    replace: 'const total = isWhole ?',
    by: { file: HANDOFF_CHANCE, test: 'under random faults in moves' },
  },
  {
    name: 'copy-from-any-place',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'return cursor === at.cursor && upTo === at.upTo',
    replace: 'return cursor === at.cursor',
    by: { file: COPYING, test: 'a late duplicate chunk' },
  },
  {
    name: 'copy-anew-over-the-old-one',
    file: 'server/shardkv/handoff/destination.ts',
    find: "phase: 'clearing', copy, cursor: '', upTo: 0",
    replace: "copy, cursor: '', upTo: 0",
    by: { file: COPYING, test: 'a source that has restarted' },
  },
  {
    name: 'copy-that-differs-installed',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'if (matchesTotal(updated, total)) return',
    replace: 'if (total.keys >= 0) return',
    by: { file: COPYING, test: 'a copy whose counts' },
  },
  {
    name: 'copy-frozen-and-gone-on-with',
    file: 'server/shardkv/handoff/destination.ts',
    find: "return copy > 0 && cursor !== ''",
    replace: 'return copy < 0',
    by: { file: COPYING, test: 'a shard that is frozen after all' },
  },
  {
    name: 'copy-taken-from-a-deposed-giver',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'if (chunk.next.upTo < chunk.at.upTo) return',
    replace: '',
    by: { file: 'test/server/shardkv/handoff/deposed-source.test.ts', test: 'chunk is refused' },
  },
  {
    name: 'cancel-takes-a-frozen-shard',
    file: 'server/shardkv/handoff/moves.ts',
    find: ' || !(isServed(state) || isForced)) return',
    replace: ') return',
    by: { file: CANCEL, test: 'loses the race' },
  },
  {
    name: 'cancelled-shard-frozen-later',
    file: 'server/shardkv/handoff/moves.ts',
    find: "if (state.cancelled !== 'no') return\n    const isCurrent",
    replace: 'const isCurrent',
    by: { file: CANCEL, test: 'a late command' },
  },
  {
    name: 'cancelled-destination-serves-on',
    file: 'server/shardkv/handoff/voided-moves.ts',
    find: "return { ...record, phase: 'kept' }",
    replace: 'return null',
    by: { file: CANCEL, test: 'force takes' },
  },
  {
    name: 'cancel-forced-on-a-running-group',
    file: 'server/shardmaster/holdings.ts',
    find: 'reports.has(gid)',
    replace: 'false',
    by: { file: SHARDMASTER_CANCEL, test: 'force is refused' },
  },
  {
    name: 'recovery-serves-unreconciled',
    file: 'server/shardkv/recovery/apply.ts',
    find: "return report('suspended', suspendAll(state), to)",
    replace: 'return',
    by: { file: RECONCILE, test: 'never served again' },
  },
  {
    name: 'recovery-resumes-a-shard-that-left',
    file: 'server/shardkv/recovery/reconciler.ts',
    find: ' && stays(shard)',
    replace: '',
    by: { file: RECONCILE, test: 'only passed through' },
  },
  {
    name: 'recovery-serves-what-it-replays',
    file: 'server/shardkv/state.ts',
    find: 'this.isReplaying && !isWhole',
    replace: 'false && !isWhole',
    by: { file: RECONCILE, test: 'only passed through' },
  },
  {
    name: 'recovery-leaves-the-old-log-serving',
    file: 'server/shardkv/recovery/reconciler.ts',
    find: 'return isReplaced &&',
    replace: 'return false &&',
    by: { file: RECONCILE, test: 'old majority' },
  },
  {
    name: 'rebuild-reclaims-too-early',
    file: 'server/shardkv/handoff/rebase.ts',
    find: "if (isFrozenForHandoff(record) && record.cancelled === 'no') return record",
    replace: '',
    by: { file: REBUILD, test: 'installed after the survey' },
  },
  {
    name: 'list-of-shards-that-left',
    file: 'server/shardkv/kv/list.ts',
    find: 'if (isServed(record)) shards.push(shard)',
    replace: 'shards.push(shard)',
    by: { file: 'test/server/shardkv/kv/list.test.ts', test: 'the keys of all shards' },
  },
  {
    name: 'config-delta-makes-voided-moves',
    file: 'server/shardkv/config/adoption.ts',
    find: 'skipped: command.skipped',
    replace: 'skipped: []',
    by: { file: DELTAS, test: 'were voided' },
  },
  {
    name: 'rebuild-resumes-a-shard-in-doubt',
    file: 'server/shardkv/handoff/rebase.ts',
    find: 'record.isSuspended && isSending(record)',
    replace: 'false',
    by: { file: 'test/server/shardkv/recovery/across-rebuild.test.ts', test: 'stays suspended' },
  },
  {
    name: 'restore-serves-while-loading',
    file: 'server/shardkv/state.ts',
    find: 'isRestoring(this.config) || this.isDiscardingRestore',
    replace: 'this.isDiscardingRestore',
    by: { file: WHOLE_CLUSTER, test: 'every kind of request' },
  },
  {
    name: 'restore-applies-late-write',
    file: 'server/shardkv/state.ts',
    find: "if (this.isRestoring) return { type: 'restoring' }",
    replace: '',
    by: { file: WHOLE_CLUSTER, test: 'before the group closed' },
  },

  // Configurations are balanced, minimal, and consecutive except across a rebuild.
  {
    name: 'config-left-out',
    file: 'server/shardkv/config/tracker.ts',
    find: 'if (next.num !== config.num + 1) return false',
    replace: 'if (next.num <= config.num) return false',
    by: { file: OWNERSHIP, test: 'adopted' },
  },
  {
    name: 'config-rolled-back',
    file: 'server/shardkv/config/tracker.ts',
    find: 'if (next.num !== config.num + 1) return false',
    replace: 'if (next.num > config.num + 1) return false',
    by: { file: OWNERSHIP, test: 'configuration, and the same' },
  },
  {
    name: 'rebalance-not-minimal',
    file: 'server/shardmaster/rebalance.ts',
    find: '[true, false]',
    replace: '[false, true]',
    by: { file: 'test/server/shardmaster/rebalance.test.ts', test: 'leaves an even assignment' },
  },
  {
    name: 'gid-reused',
    file: 'server/shardmaster/change.ts',
    find: 'if (!rules.movesMany) {',
    replace: 'if (gid < 0) {',
    by: { file: 'test/server/shardmaster/change.test.ts', test: 'never comes back' },
  },
  {
    name: 'if-match-ignored',
    file: 'server/shardmaster/state.ts',
    find: 'ifConfig !== null && ifConfig !== latest.num',
    replace: 'ifConfig !== null && ifConfig > latest.num',
    by: {
      file: 'test/server/shardmaster/machine.test.ts',
      test: 'a condition on the configuration',
    },
  },
  {
    name: 'moves-made-in-part',
    file: 'server/shardmaster/change.ts',
    find: 'for (const { shard, gid } of moves) {',
    replace: 'for (const { shard, gid } of moves.slice(0, 1)) {',
    by: { file: MOVES, test: 'several shards go to their groups' },
  },
  {
    name: 'pinned-shard-moved-by-a-join',
    file: 'server/shardmaster/change.ts',
    find: 'rebalance(latest.shards, gidsOf(fields.groups), pinned)',
    replace: 'rebalance(latest.shards, gidsOf(fields.groups))',
    by: { file: MOVES, test: 'a pinned shard stays' },
  },
  {
    name: 'cancel-recorded-twice',
    file: 'server/shardmaster/state.ts',
    find: 'latest?.num !== command.base',
    replace: 'latest === null',
    by: { file: SHARDMASTER_CANCEL, test: 'recorded once' },
  },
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
    name: 'rebuild-survivor-trusts-its-history',
    file: 'server/shardmaster/rebuild/rebuild.ts',
    find: 'wasRecovered(life) &&',
    replace: 'false &&',
    by: { file: REBUILD, test: 'a survivor that missed a change' },
  },
  {
    name: 'rebuild-ignores-reservations',
    file: 'server/shardmaster/rebuild/rebuild.ts',
    find: 'hasReported(report) && supportsRebuild(report)',
    replace: 'false',
    by: { file: REBUILD, test: 'a second rebuild' },
  },
  {
    name: 'rebuild-takes-a-number-for-its-contents',
    file: 'server/shardmaster/witnesses.ts',
    find: '?.at ?? at) !== at',
    replace: '?.at ?? at) < 0',
    by: { file: REBUILD, test: 'a rolled-back shardmaster' },
  },

  // No version is issued twice.
  {
    name: 'versions-begin-again',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'installed: config,\n      version,',
    replace: 'installed: config,\n      version: 0 * version,',
    by: { file: OWNERSHIP, test: 'a retry after the shard has moved' },
  },
  {
    name: 'recovery-reissues-versions',
    file: 'server/shardkv/state.ts',
    find: 'if (epoch <= this.recovery.epoch) return',
    replace: 'if (this.recovery.epoch > 0 || epoch > 0) return',
    by: { file: RECONCILE, test: 'versions continue' },
  },
  {
    name: 'recovery-reuses-copy-numbers',
    file: 'server/shardkv/handoff/moves.ts',
    find: 'recovery.epoch + slot',
    replace: 'slot',
    by: { file: RECONCILE, test: 'lost replicas began' },
  },
  {
    name: 'restore-reissues-versions',
    file: 'server/shardmaster/restore.ts',
    find: 'Math.max(latest.epoch ?? 0, version)',
    replace: 'latest.epoch ?? 0',
    by: { file: WHOLE_CLUSTER, test: 'versions are far above' },
  },
]
