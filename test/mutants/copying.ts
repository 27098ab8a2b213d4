// Planted bugs of shards that are served while they are copied.

import type { Mutant } from './mutant.ts'

const COPY = 'server/shardkv/handoff/copy.ts'
const CHANGES = 'server/shardkv/handoff/changes.ts'
const HANDOFF = 'server/shardkv/handoff/source.ts'
const MOVES = 'server/shardkv/handoff/moves.ts'
const RECEIVE = 'server/shardkv/handoff/destination.ts'

const directly = (test: string) => ({ file: 'test/server/shardkv/handoff/copying.test.ts', test })
const deposed = (test: string) => ({
  file: 'test/server/shardkv/handoff/deposed-source.test.ts',
  test,
})
const byChance = {
  file: 'test/server/shardkv/handoff/handoff-chance.test.ts',
  test: 'under random faults in moves',
}

export const COPYING_MUTANTS: readonly Mutant[] = [
  {
    name: 'copy-without-later-changes',
    file: CHANGES,
    find: 'if (entry[1] > upTo) yield entry',
    replace: 'if (entry[1] < upTo) yield entry',
    by: directly('a key that is deleted behind the cursor'),
  },
  {
    name: 'copy-newest-change-first',
    file: COPY,
    find: '    upTo = change\n',
    replace: '    upTo = changes.countOf(shard, copy) ?? change\n',
    by: directly('changes that do not'),
  },
  {
    name: 'copy-gets-no-further-while-keys-change',
    file: COPY,
    find: 'if (at.cursor === COPY_END) return',
    replace: 'if (chunk.isBehind || at.cursor === COPY_END) return',
    by: directly('a shard arrives though some of its keys change'),
  },
  {
    name: 'copy-forgets-deletes',
    file: COPY,
    find: 'if (value === null) this.deleted.push(key)',
    replace: 'if (value === null) return',
    by: directly('a key that is deleted behind the cursor'),
  },
  {
    name: 'copy-without-sessions',
    file: 'server/shardkv/kv/write.ts',
    find: 'options.changed?.push(relativeSessionKey(cached.name))',
    replace: '',
    by: directly('a write that changed nothing'),
  },
  {
    name: 'copy-counts-versions',
    file: 'server/shardkv/kv/write.ts',
    find: 'options.changed?.push(relativeSessionKey(cached.name))',
    replace: 'if (state.version !== before) options.changed?.push(relativeSessionKey(cached.name))',
    by: directly('a write that changed nothing'),
  },
  {
    name: 'copy-given-and-served',
    file: MOVES,
    find: "{ ...state, phase: 'leaving', copy }",
    replace: "{ ...state, phase: 'copying', copy }",
    by: byChance,
  },
  {
    name: 'copy-served-when-complete',
    file: HANDOFF,
    find: "const total = phase === 'leaving' && isWhole ?",
    replace: 'const total = isWhole ?',
    by: byChance,
  },
  {
    name: 'copy-from-any-place',
    file: RECEIVE,
    find: 'return cursor === at.cursor && upTo === at.upTo',
    replace: 'return cursor === at.cursor',
    by: directly('a late duplicate chunk'),
  },
  {
    name: 'copy-list-ends-with-its-leader',
    file: CHANGES,
    find: 'return list?.copy === copy ? list.count : null',
    replace: 'return list?.count ?? 0',
    by: byChance,
  },
  {
    name: 'copy-anew-over-the-old-one',
    file: RECEIVE,
    find: "phase: 'clearing', copy, cursor: '', upTo: 0",
    replace: "copy, cursor: '', upTo: 0",
    by: directly('a source that has restarted'),
  },
  {
    name: 'copy-held-up-by-a-second-one',
    file: HANDOFF,
    find: 'if (copy !== transfer.copy) transfer',
    replace: 'if (transfer.copy === 0) transfer',
    by: directly('a copy that restarts'),
  },
  {
    name: 'copy-that-differs-installed',
    file: RECEIVE,
    find: 'if (matchesTotal(updated, total)) return',
    replace: 'if (total.keys >= 0) return',
    by: directly('a copy whose counts'),
  },
  {
    name: 'copy-request-refused-in-the-pause',
    file: 'server/shardkv/requests.ts',
    find: 'return this.held.add(id, shard, now.micros)',
    replace: 'return false',
    by: directly('a request that arrives while'),
  },
  {
    name: 'copy-request-held-for-ever',
    file: 'server/shardkv/handoff/held-requests.ts',
    find: 'until <= micros || isGone(shard)',
    replace: 'isGone(shard)',
    by: directly('a request does not wait'),
  },
  {
    name: 'copy-direct-requests-refused',
    file: 'server/http/gateway/forwarder.ts',
    find: "!pending.isDirect || (decision.type === 'group' && decision.isComing)",
    replace: '!pending.isDirect',
    by: {
      file: 'test/server/http/gateway/gateway.test.ts',
      test: 'a direct request for a shard on its way here',
    },
  },
  {
    name: 'copy-batch-refused-in-part',
    file: 'server/http/routes/batch-run.ts',
    find: "opReply?.type === 'wrongGroup' && opReply.isComing === true",
    replace: "opReply?.type === 'wrongGroup' && opReply.isComing === null",
    by: {
      file: 'test/server/http/routes/kv-batch.test.ts',
      test: 'keys that are on their way here',
    },
  },
  {
    name: 'copy-frozen-and-gone-on-with',
    file: RECEIVE,
    find: "return copy > 0 && cursor !== ''",
    replace: 'return copy < 0',
    by: directly('a shard that is frozen after all'),
  },
  {
    name: 'copy-owner-not-named',
    file: 'server/shardkv/state.ts',
    find: 'servesWhileCopied && isAwaited(state)',
    replace: 'false',
    by: directly('source serves a shard'),
  },
  {
    name: 'copy-for-a-taker-that-knows-none',
    file: HANDOFF,
    find: "case 'freezeFirst':\n",
    replace: "case 'freezeFirst': return\n",
    by: directly('a group at an older'),
  },
  {
    name: 'copy-rests-while-frozen',
    file: 'server/shardkv/handoff/transfer.ts',
    find: 'this.freezeAt = micros\n    this.nextAt = micros\n',
    replace: 'this.freezeAt = micros\n',
    by: directly('copy pauses after a slow'),
  },
  {
    name: 'copy-rests-without-clients',
    file: 'server/shardkv/handoff/throttle.ts',
    find: 'if (this.isIdle(micros)) return micros',
    replace: '',
    by: { file: 'test/server/shardkv/handoff/copying.test.ts', test: 'only in a group' },
  },
  {
    name: 'copy-rests-while-changes-pile-up',
    file: HANDOFF,
    find: 'transfer.isBehind = chunk.isBehind',
    replace: '',
    by: { file: 'test/server/shardkv/handoff/copying.test.ts', test: 'more has changed than' },
  },
  {
    name: 'forecast-ignores-clients',
    file: 'server/shardkv/handoff/rate-estimator.ts',
    find: "this.throttle.isIdle(micros) ? 'idle' : 'busy'",
    replace: "'busy'",
    by: {
      file: 'test/server/shardkv/handoff/rate-estimator.test.ts',
      test: 'moves with and without',
    },
  },
  {
    name: 'copy-ignores-clients',
    file: 'server/shardkv/requests.ts',
    find: 'source.throttle.onRequest(context.now.micros)',
    replace: '',
    by: { file: 'test/server/shardkv/handoff/copying.test.ts', test: 'only in a group' },
  },
  {
    name: 'batch-of-frozen-shard-refused',
    file: 'server/shardkv/requests.ts',
    find: '&& other === undefined',
    replace: '&& false',
    by: { file: 'test/server/shardkv/handoff/copying.test.ts', test: 'a batch waits for' },
  },
  {
    name: 'comparison-passes-deleted-shards',
    file: 'server/shardkv/part.ts',
    find: "record?.phase === 'absent'",
    replace: 'false',
    by: { file: 'test/server/shardkv/compared-state.test.ts', test: 'the comparison reads all' },
  },
  {
    name: 'late-question-clears-copy',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'if (after === COPY_END && chunk.total === null) return',
    replace: '',
    by: { file: 'test/server/shardkv/handoff/copying.test.ts', test: 'a late query from' },
  },
  {
    name: 'giver-never-goes-back',
    file: 'server/shardkv/handoff/transfer.ts',
    find: ' && this.misses === 0',
    replace: '',
    by: { file: 'test/server/shardkv/handoff/abandoned-copy.test.ts', test: 'the progress of an' },
  },
  {
    name: 'copy-taken-from-a-deposed-giver',
    file: RECEIVE,
    find: 'if (chunk.next.upTo < chunk.at.upTo) return',
    replace: '',
    by: deposed('chunk is refused'),
  },
  {
    name: 'deposed-giver-goes-on',
    file: HANDOFF,
    find: ' || count < transfer.position.upTo',
    replace: '',
    by: deposed('deposed source sends nothing'),
  },
  {
    name: 'stale-hints-hide-the-destination-leader',
    file: 'server/shardkv/handoff/transfer.ts',
    find: '(this.rotation + 1) % replicas',
    replace: '(this.replica + 1) % replicas',
    by: {
      file: 'test/server/shardkv/handoff/finding-destinations.test.ts',
      test: 'stale hints lead back',
    },
  },
  {
    name: 'released-shards-wait-in-turn',
    file: 'server/shardkv/handoff/source.ts',
    find: "if (state.phase === 'releasing' || state.phase === 'clearing') this.sweep",
    replace:
      "const first = [...this.state.moving].find(one => this.state.shard(one).phase === 'releasing')\n      if (shard === first || state.phase === 'clearing') this.sweep",
    by: {
      file: 'test/server/shardkv/handoff/compared-shards.test.ts',
      test: 'wait for a silent destination together',
    },
  },
]
