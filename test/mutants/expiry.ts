// Planted bugs of keys with a TTL.

import type { Mutant } from './mutant.ts'

const due = (test: string) => ({ file: 'test/server/shardkv/kv/expiry.test.ts', test })
const DUE_KEYS = 'server/shardkv/kv/expiry.ts'
const REQUESTS = 'server/shardkv/requests.ts'

export const EXPIRY_MUTANTS: readonly Mutant[] = [
  {
    name: 'expiry-from-an-old-time',
    file: 'server/shardkv/kv/writes.ts',
    find: 'state.time.advance(write.time, context)',
    replace: '',
    by: due('a key lives for'),
  },
  {
    name: 'expiry-time-stays-when-a-shard-moves',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'time === undefined ? 0 : time - this.state.time.latest',
    replace: '0',
    by: due('a shard takes the TTLs'),
  },
  {
    name: 'expiry-beside-an-old-time-after-a-move',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'this.state.time.advance(now, context)',
    replace: '',
    by: due('a shard takes the TTLs'),
  },
  {
    name: 'expiry-by-a-leader-that-has-not-caught-up',
    file: REQUESTS,
    find: "if (!context.isLeader && hasTtl(request)) return 'notLeader'",
    replace: '',
    by: due('a new leader writes no time'),
  },
  {
    name: 'expiry-by-a-batch-that-comes-too-soon',
    file: REQUESTS,
    find: '[request] : request.writes',
    replace: '[request] : []',
    by: due('a new leader writes no time'),
  },
  {
    name: 'expiry-leader-behind-its-log',
    file: 'server/shardkv/kv/group-time.ts',
    find: ' && this.at(now.micros) >= this.latest',
    replace: '',
    by: { file: 'test/server/shardkv/kv/group-time.test.ts', test: 'a leader measures on' },
  },
  {
    name: 'expiry-of-a-value-that-was-replaced',
    file: DUE_KEYS,
    find: 'if (current?.dueAt === dueAt) {',
    replace: 'if (current !== null) {',
    by: due('a blind put leaves'),
  },
  {
    name: 'expiry-without-a-bound',
    file: DUE_KEYS,
    find: ' || counted === max',
    replace: '',
    by: due('that fall due together'),
  },
  {
    name: 'expiry-not-in-the-copy',
    file: DUE_KEYS,
    find: "if (state.phase === 'copying') this.dependencies.changes.note(shard, changed)",
    replace: '',
    by: due('a key that expires behind'),
  },
  {
    name: 'expiry-forgotten-by-the-next-leader',
    file: DUE_KEYS,
    find: 'this.noteFirst(shard, store)',
    replace: '',
    by: due('a new leader knows'),
  },
  {
    name: 'expiry-leaves-its-entry',
    file: 'server/shardkv/kv/value.ts',
    find: 'if (dueAt === before) transaction.delete(shardPrefix(shard) + relative)',
    replace: 'if (dueAt === before) void transaction',
    by: due('takes the next version'),
  },
  {
    name: 'touch-that-changes-the-version',
    file: 'server/shardkv/kv/value.ts',
    find: 'new Versioned(version, source, start, end, dueAt)',
    replace: 'new Versioned(version + 1, source, start, end, dueAt)',
    by: due('touch keeps value and version'),
  },
  {
    name: 'expiry-by-older-rules',
    file: 'server/shardkv/kv/operation.ts',
    find: 'if (rules.number < OPERATIONS[write.op].since) return false',
    replace: 'if (!keepsTtl(write)) return true',
    by: due('older cluster versions refuse'),
  },
  {
    name: 'follower-measures-from-long-ago',
    file: 'server/shardkv/kv/group-time.ts',
    find: 'if (time > this.latest) {',
    replace: 'if (time <= this.latest) return; {',
    by: { file: 'test/server/shardkv/kv/group-time.test.ts', test: 'writes the old time again' },
  },
]
