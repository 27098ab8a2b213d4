// Planted bugs of what carries many keys at once: ranges of the store, frames, chunks of snapshots, and the steps of moves.

import type { Mutant } from './mutant.ts'

const CHUNK = 'server/paxos/chunk.ts'
const SNAPSHOT = 'server/paxos/snapshot.ts'
const STRAGGLERS = 'server/paxos/stragglers.ts'
const HANDOFF = 'server/shardkv/handoff'
const LMDB = 'server/storage/lmdb'

const chunks = (test: string) => ({ file: 'test/server/paxos/snapshot-chunks.test.ts', test })
const rests = (test: string) => ({ file: 'test/server/shardkv/handoff/throttle.test.ts', test })
const straggles = (test: string) => ({ file: 'test/server/paxos/stragglers.test.ts', test })
const scans = (test: string) => ({ file: 'test/server/storage/lmdb/tree-scan.test.ts', test })

export const BULK_MUTANTS: readonly Mutant[] = [
  {
    name: 'packed-chunk-damaged-on-the-way',
    file: CHUNK,
    find: 'if (packedChecksum(packed) !== checksum) return null',
    replace: '',
    by: chunks('with one flipped bit'),
  },
  {
    name: 'two-damages-cancel-out',
    file: CHUNK,
    find: '(mixed << 13) | (mixed >>> 19)',
    replace: 'mixed',
    by: chunks('with one flipped bit'),
  },
  {
    name: 'first-release-asked-for-packed-chunks',
    file: SNAPSHOT,
    find: 'versionInChunk(entries) > 0',
    replace: 'true',
    by: chunks('may be the first release'),
  },
  {
    name: 'packed-chunk-repeated-to-an-older-release',
    file: SNAPSHOT,
    find: ' && (isPacked || known.last.packed === undefined)',
    replace: '',
    by: chunks('a receiver that requests'),
  },
  {
    name: 'vote-taken-from-a-slow-member',
    file: 'server/paxos/promotion.ts',
    find: 'const isDue = state.now - silentSince >= state.settings.replaceAfter',
    replace: 'const isDue = true',
    by: { file: 'test/server/paxos/members.test.ts', test: 'may only be slow' },
  },
  {
    name: 'copy-does-not-rest-for-its-taker',
    file: `${HANDOFF}/source.ts`,
    find: 'if (result.hasClients === true) this.throttle.onDestinationBusy(micros)',
    replace: '',
    by: rests('for the clients of its'),
  },
  {
    name: 'copy-outruns-a-follower',
    file: 'server/shardkv/machine.ts',
    find: '{ onAppliedAsLeader: context => source.throttle.onApplied(context) },',
    replace: '',
    by: rests('a straggler at the destination'),
  },
  {
    name: 'straggler-by-slots-alone',
    file: STRAGGLERS,
    find: 'bytes > settings.retainedBytes / 2',
    replace: 'false',
    by: straggles('half of the bytes'),
  },
  {
    name: 'straggler-by-bytes-alone',
    file: STRAGGLERS,
    find: ' || log.decided - applied > settings.retainedSlots / 2',
    replace: '',
    by: straggles('half of the slots'),
  },
  {
    name: 'straggler-behind-the-log-overlooked',
    file: STRAGGLERS,
    find: 'applied + 1 < log.first || ',
    replace: '',
    by: straggles('has forgotten'),
  },
  {
    name: 'dead-follower-slows-moves-for-ever',
    file: STRAGGLERS,
    find: 'state.now - lastContactAt < STRAGGLER_SILENT_MS * 1_000',
    replace: 'true',
    by: straggles('stays silent'),
  },
  {
    name: 'accepts-pile-up-behind-a-snapshot',
    file: 'server/paxos/acceptor.ts',
    find: 'log.bytes >= settings.snapshotLogBytes',
    replace: 'false',
    by: { file: 'test/server/paxos/snapshot-log.test.ts', test: 'are bounded in bytes' },
  },
  {
    name: 'a-snapshot-outlives-its-gap',
    file: 'server/paxos/catch-up.ts',
    find: '    endFetching(state)\n',
    replace: '    catchUp.fetch = catchUp.preferredSource = null\n',
    by: { file: 'test/server/paxos/snapshot-log.test.ts', test: 'meanwhile abandons its snapshot' },
  },
  {
    name: 'large-steps-beside-clients',
    file: `${HANDOFF}/throttle.ts`,
    find: 'this.isIdle(micros) ? IDLE_STRIDE : 1',
    replace: 'IDLE_STRIDE',
    by: rests('deleted in larger steps'),
  },
  {
    name: 'large-sums-beside-clients',
    file: `${HANDOFF}/departures.ts`,
    find: 'const steps = this.throttle.stride(micros)',
    replace: 'const steps = 4',
    by: rests('checksummed in small steps'),
  },
  {
    name: 'forecast-ignores-the-clients-of-the-taker',
    file: 'server/shardmaster/forecast.ts',
    find: 'sizes.paceOf(to))',
    replace: 'null)',
    by: { file: 'test/server/shardmaster/forecast.test.ts', test: 'clients of its destination' },
  },
  {
    name: 'range-ends-with-a-page-of-large-values',
    file: `${LMDB}/tree-scan.ts`,
    find: ' && bytes < PAGE_BYTES',
    replace: '',
    by: scans('is read once'),
  },
  {
    name: 'values-of-deleted-keys-are-read',
    file: `${LMDB}/base.ts`,
    find: ' && (change.done === true || change.value[1] !== null))',
    replace: ')',
    by: scans('that a run deletes'),
  },
]
