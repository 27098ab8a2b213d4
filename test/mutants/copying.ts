// Planted bugs of shards that are served while they are copied.

import type { Mutant } from './mutant.ts'

const COPY = 'server/shardkv/handoff/copy.ts'
const CHANGES = 'server/shardkv/handoff/changes.ts'
const HANDOFF = 'server/shardkv/handoff/give.ts'
const MOVES = 'server/shardkv/handoff/moves.ts'
const RECEIVE = 'server/shardkv/handoff/take.ts'

const directly = (test: string) => ({ file: 'test/shardkv/handoff/copying.test.ts', test })
const byChance = {
  file: 'test/pitfalls/handoff-chance.test.ts',
  test: 'whatever happens to moves, each write',
}

export const COPYING_MUTANTS: readonly Mutant[] = [
  {
    name: 'copy-without-later-changes',
    row: 'H6',
    file: CHANGES,
    find: 'if (entry[1] > upTo) yield entry',
    replace: 'if (entry[1] < upTo) yield entry',
    by: directly('a key that is deleted behind the cursor'),
  },
  {
    name: 'copy-newest-change-first',
    row: 'H6',
    file: COPY,
    find: '    upTo = change\n',
    replace: '    upTo = changes.countOf(shard, copy) ?? change\n',
    by: directly('changes that have no room in one part'),
  },
  {
    name: 'copy-gets-no-further-while-keys-change',
    row: 'H6',
    file: COPY,
    find: 'if (at.cursor === COPY_END) return',
    replace: 'if (isFull || at.cursor === COPY_END) return',
    by: directly('a shard arrives though some of its keys change'),
  },
  {
    name: 'copy-forgets-deletes',
    row: 'H6',
    file: COPY,
    find: 'if (value === null) this.deleted.push(key)',
    replace: 'if (value === null) return',
    by: directly('a key that is deleted behind the cursor'),
  },
  {
    name: 'copy-without-sessions',
    row: 'H1',
    file: 'server/shardkv/write.ts',
    find: 'options.changed?.push(relativeSessionKey(write.client))',
    replace: '',
    by: directly('a write that changed nothing'),
  },
  {
    name: 'copy-counts-versions',
    row: 'H1',
    file: 'server/shardkv/write.ts',
    find: 'options.changed?.push(relativeSessionKey(write.client))',
    replace:
      'if (state.version !== before) options.changed?.push(relativeSessionKey(write.client))',
    by: directly('a write that changed nothing'),
  },
  {
    name: 'copy-given-and-served',
    row: 'H3',
    file: MOVES,
    find: "{ ...state, phase: 'leaving', copy }",
    replace: "{ ...state, phase: 'copying', copy }",
    by: byChance,
  },
  {
    name: 'copy-served-when-complete',
    row: 'H3',
    file: HANDOFF,
    find: "const total = phase === 'leaving' && isWhole ?",
    replace: 'const total = isWhole ?',
    by: byChance,
  },
  {
    name: 'copy-from-any-place',
    row: 'H6',
    file: RECEIVE,
    find: 'return cursor === at.cursor && upTo === at.upTo',
    replace: 'return cursor === at.cursor',
    by: directly('a part that comes again later'),
  },
  {
    name: 'copy-list-ends-with-its-leader',
    row: 'H6',
    file: CHANGES,
    find: 'return list?.copy === copy ? list.count : null',
    replace: 'return list?.count ?? 0',
    by: byChance,
  },
  {
    name: 'copy-anew-over-the-old-one',
    row: 'H6',
    file: RECEIVE,
    find: "phase: 'clearing', copy, cursor: '', upTo: 0",
    replace: "copy, cursor: '', upTo: 0",
    by: directly('a giver that has restarted'),
  },
  {
    name: 'copy-held-up-by-a-second-one',
    row: 'H8',
    file: HANDOFF,
    find: 'if (copy !== transfer.copy) transfer',
    replace: 'if (transfer.copy === 0) transfer',
    by: directly('a copy that is begun anew'),
  },
  {
    name: 'copy-that-differs-installed',
    row: 'H6',
    file: RECEIVE,
    find: 'if (isAsMuch(taken, total)) return',
    replace: 'if (total.keys >= 0) return',
    by: directly('a copy that comes to other counts'),
  },
  {
    name: 'copy-request-refused-in-the-pause',
    row: 'H14',
    file: 'server/shardkv/requests.ts',
    find: 'return this.held.add(id, shard, now.micros)',
    replace: 'return false',
    by: directly('a request that comes while the rest goes over'),
  },
  {
    name: 'copy-request-held-for-ever',
    row: 'H14',
    file: 'server/shardkv/handoff/held-requests.ts',
    find: 'until <= micros || isGone(shard)',
    replace: 'isGone(shard)',
    by: directly('a request does not wait for ever'),
  },
  {
    name: 'copy-direct-requests-refused',
    row: 'H14',
    file: 'server/http/gateway.ts',
    find: "!this.isDirect || (judgement.type === 'group' && judgement.isComing)",
    replace: '!this.isDirect',
    by: { file: 'test/http/gateway.test.ts', test: 'a direct request for a shard on its way here' },
  },
  {
    name: 'copy-batch-refused-in-part',
    row: 'H14',
    file: 'server/http/routes/batch-run.ts',
    find: "own?.type === 'wrongGroup' && own.isComing === true",
    replace: "own?.type === 'wrongGroup' && own.isComing === null",
    by: { file: 'test/http/routes/kv-batch.test.ts', test: 'keys that are on their way here' },
  },
  {
    name: 'copy-frozen-and-gone-on-with',
    row: 'H6',
    file: RECEIVE,
    find: "return copy > 0 && cursor !== ''",
    replace: 'return copy < 0',
    by: directly('a shard that is frozen after all'),
  },
  {
    name: 'copy-owner-not-named',
    row: 'H16',
    file: 'server/shardkv/state.ts',
    find: 'servesWhileCopied && isAwaited(state)',
    replace: 'false',
    by: directly('whoever gives a shard away serves it'),
  },
  {
    name: 'copy-for-a-taker-that-knows-none',
    row: 'H5',
    file: HANDOFF,
    find: "if (this.state.shard(shard).phase !== 'copying') return\n",
    replace: 'return\n',
    by: directly('a group that goes by older rules'),
  },
  {
    name: 'copy-rests-while-frozen',
    row: 'H6',
    file: 'server/shardkv/handoff/transfer.ts',
    find: 'this.givenAt = micros\n    this.nextAt = micros\n',
    replace: 'this.givenAt = micros\n',
    by: directly('after a slow part a copy rests'),
  },
]
