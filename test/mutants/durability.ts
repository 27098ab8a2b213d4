// Planted bugs of the log and the store, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const ACCEPTOR = 'test/server/paxos/acceptor.test.ts'
const DURABILITY = 'test/server/replica/durability.test.ts'
const DRIVER = 'test/server/node/driver.test.ts'
const STORE = 'test/server/storage/store.test.ts'
const LOG_WRITER = 'test/server/storage/log/log-writer.test.ts'
const FAULT = 'test/server/storage/log/fault.test.ts'
const CRASH = 'test/server/storage/log/crash.test.ts'
const DAMAGE = 'test/server/storage/log/damage.test.ts'
const IMAGE = 'test/server/storage/lmdb/image.test.ts'
const COPIER = 'test/server/runtime/store-copy/copier.test.ts'
const ABORT = 'test/server/runtime/abort.test.ts'

export const DURABILITY_MUTANTS: readonly Mutant[] = [
  // Nothing is acknowledged before it is durable.
  {
    name: 'claim-before-durable',
    file: 'server/paxos/state.ts',
    find: 'after: state.effects.recordCount, to',
    replace: 'after: 0, to',
    by: { file: ACCEPTOR, test: 'no promise or acceptance' },
  },
  {
    name: 'own-vote-at-once',
    file: 'server/paxos/proposer.ts',
    find: 'votes: [],',
    replace: 'votes: [state.self.replica],',
    by: { file: 'test/server/paxos/proposer.test.ts', test: 'leader counts its own' },
  },
  {
    name: 'own-vote-with-any-write',
    file: 'server/paxos/proposer.ts',
    find: 'if (own.record > state.durable) break',
    replace: '',
    by: { file: 'test/server/paxos/agreement.test.ts', test: 'does not count as the leader' },
  },
  {
    name: 'claim-with-any-write',
    file: 'server/paxos/peer.ts',
    find: 'if (after > state.durable) break',
    replace: '',
    by: { file: ACCEPTOR, test: 'no promise or acceptance' },
  },
  {
    name: 'log-cut-before-the-store-is-durable',
    file: 'server/paxos/peer.ts',
    find: 'Math.min(log.first, flushed + 1)',
    replace: 'log.first',
    by: { file: DURABILITY, test: 'the log is not cut before' },
  },
  {
    name: 'applied-slot-apart-from-the-data',
    file: 'server/replica/replica.ts',
    find: 'writeApplied(transaction, this.peer.applied)',
    replace: 'writeApplied(transaction, this.peer.applied - 1)',
    by: { file: DURABILITY, test: 'records the applied slot' },
  },
  {
    name: 'announced-too-much',
    file: 'server/node/driver.ts',
    find: 'this.durable = Math.max(this.durable, upTo)',
    replace: 'this.durable = this.counters.records',
    by: { file: DRIVER, test: 'inputs of one turn' },
  },
  {
    name: 'flushed-slot-read-afterwards',
    file: 'server/node/driver.ts',
    find: "this.feed({ type: 'flushed', slot })",
    replace: "this.feed({ type: 'flushed', slot: this.options.appliedSlot() })",
    by: { file: DRIVER, test: 'with the slot read before' },
  },
  {
    name: 'held-back-into-the-next-state',
    file: 'server/storage/durable-store.ts',
    find: 'this.deferred.onReplaced()',
    replace: '',
    by: { file: STORE, test: 'not reach the next one' },
  },
  {
    name: 'half-a-slot-made-durable',
    file: 'server/replica/replica.ts',
    find: "assert(!this.isApplying, 'a state is kept only with all of its last slot')",
    replace: '',
    by: { file: 'test/server/replica/replica.test.ts', test: 'a slot that fails' },
  },
  {
    name: 'flushed-while-in-memory',
    file: 'server/storage/lmdb/lmdb-store.ts',
    find: 'const hasMore = !active.isEmpty || this.isSwitchPending',
    replace: 'const hasMore = active.bytes < 0 || this.isSwitchPending',
    by: {
      file: 'test/server/storage/replacement.test.ts',
      test: 'survives closing and reopening (on disk)',
    },
  },
  {
    name: 'log-not-synced',
    file: 'server/storage/log/log-writer.ts',
    find: 'files.syncNow(fd)',
    replace: '',
    by: { file: LOG_WRITER, test: 'one write and one sync' },
  },
  {
    name: 'log-not-synced-in-the-background',
    file: 'server/storage/log/log-writer.ts',
    find: 'await files.sync(fd).catch(error => this.fail(syncError(error)))',
    replace: '',
    by: { file: FAULT, test: 'failed sync is fatal' },
  },
  {
    name: 'failed-sync-tried-again',
    file: 'server/storage/log/log-writer.ts',
    find: 'throw syncError(error)',
    replace: 'throw error',
    by: { file: FAULT, test: 'failed sync is fatal' },
  },
  {
    name: 'short-write-taken-for-whole',
    file: 'server/storage/log/files.ts',
    find: 'if (count > 0) return count',
    replace: 'if (count > 0) return Number.MAX_SAFE_INTEGER',
    by: { file: FAULT, test: 'short writes' },
  },
  {
    name: 'folder-not-synced',
    file: 'server/storage/log/pool.ts',
    find: 'await this.options.files.syncDirectory()',
    replace: '',
    by: { file: CRASH, test: 'every crash point' },
  },
  {
    name: 'reopened-log-reports-nothing',
    file: 'server/storage/log/log-writer.ts',
    find: '{ ...options, files, retryMs }',
    replace: '{ ...options, files, retryMs, ...(found.payloads.length && { onDurable() {} }) }',
    by: { file: CRASH, test: 'every crash point' },
  },
  {
    name: 'promise-goes-with-its-segment',
    file: 'server/storage/log/pool.ts',
    find: 'oldest !== undefined && isHeaderDurable &&',
    replace: 'oldest !== undefined && (isHeaderDurable || true) &&',
    by: { file: CRASH, test: 'whatever is trimmed' },
  },
  {
    name: 'segment-let-go-too-early',
    file: 'server/storage/log/pool.ts',
    find: 'oldest.slotMax < this.trimSlot',
    replace: 'oldest.slotMax <= this.trimSlot',
    by: { file: LOG_WRITER, test: 'whole segments go' },
  },

  // A damaged log is rejected.
  {
    name: 'misplaced-first-record-taken',
    file: 'server/storage/log/recovery.ts',
    find: 'if (hidden === undefined) return',
    replace: 'return',
    by: { file: DAMAGE, test: 'does not pass for its first' },
  },
  {
    name: 'record-without-checksum',
    file: 'server/storage/log/segment.ts',
    find: 'if (crc !== checksum(bytes, check, at + RECORD_HEADER_BYTES, end)) return null',
    replace: '',
    by: { file: DAMAGE, test: 'a tail torn at any byte' },
  },
  {
    name: 'record-head-without-checksum',
    file: 'server/storage/log/segment.ts',
    find: 'if (check !== checksum(bytes, seed, at + 4, at + CHECK_AT)) return null',
    replace: '',
    by: { file: DAMAGE, test: 'a bit flipped anywhere' },
  },
  {
    name: 'records-not-chained',
    file: 'server/storage/log/recovery.ts',
    find: 'record.sequence === link.sequence && record.previous === link.previous',
    replace: 'record.sequence === link.sequence',
    by: { file: DAMAGE, test: 'swapped or replayed segment' },
  },
  {
    name: 'damage-in-the-middle-cut',
    file: 'server/storage/log/recovery.ts',
    find: 'if (isSameWrite) continue',
    replace: 'continue',
    by: { file: DAMAGE, test: 'a bit flipped anywhere in a record that others follow' },
  },
  {
    name: 'second-record-passes-for-first',
    file: 'server/storage/log/recovery.ts',
    find: 'max: first.sequence,',
    replace: 'max: first.sequence - 1,',
    by: { file: DAMAGE, test: 'the second of two' },
  },
  {
    name: 'record-behind-zeros-missed',
    file: 'server/storage/log/recovery.ts',
    find: 'at += ZEROS.length - RECORD_HEADER_BYTES',
    replace: 'at += ZEROS.length - 1',
    by: { file: DAMAGE, test: 'a later record is found behind zeros' },
  },
  {
    name: 'torn-write-refused',
    file: 'server/storage/log/recovery.ts',
    find: 'if (isSameWrite) continue',
    replace: '',
    by: { file: DAMAGE, test: 'torn in the middle' },
  },
  {
    name: 'old-use-of-a-file-comes-back',
    file: 'server/storage/log/pool.ts',
    find: 'randomInt(1, 2 ** 32)',
    replace: '1 + 0 * randomInt(1, 2)',
    by: { file: DAMAGE, test: 'each use of a file' },
  },

  // A copied store is one whole commit.
  {
    name: 'image-with-a-later-head',
    file: 'server/storage/lmdb/image.ts',
    find: 'piece.set(this.head.subarray(at, at + piece.length))',
    replace: '',
    by: { file: IMAGE, test: 'none of the later ones' },
  },
  {
    name: 'image-of-pages-that-are-used-again',
    file: 'server/storage/lmdb/lmdb-store.ts',
    find: 'const { release } = holdFile(file)',
    replace: 'const release = () => {}',
    by: { file: IMAGE, test: 'none of the later ones' },
  },
  {
    name: 'image-before-the-flush',
    file: 'server/storage/lmdb/lmdb-store.ts',
    find: 'Promise<FileImage> {\n    await this.flush()',
    replace: 'Promise<FileImage> {',
    by: { file: IMAGE, test: 'none of the later ones' },
  },
  {
    name: 'copy-brings-a-promise',
    file: 'server/runtime/store-copy/donor.ts',
    find: ".filter(({ type }) => type !== 'promise')",
    replace: '',
    by: { file: COPIER, test: 'members and the version' },
  },
  {
    name: 'copy-of-two-loans',
    file: 'server/runtime/store-copy/donor.ts',
    find: ' || session.id !== request.loan',
    replace: '',
    by: { file: COPIER, test: 'served for the latest' },
  },
  {
    name: 'piece-of-another-place',
    file: 'server/runtime/store-copy/protocol.ts',
    find: 'crc32(chunk, crc32(String(at)))',
    replace: 'crc32(chunk)',
    by: { file: COPIER, test: 'lost, or from another' },
  },
  {
    name: 'copy-is-never-synced',
    file: 'server/runtime/store-copy/part-file.ts',
    find: 'await this.file.datasync()',
    replace: '',
    by: { file: COPIER, test: 'is synced before' },
  },
  {
    name: 'copy-over-a-log',
    file: 'server/runtime/store-copy/part-file.ts',
    find: 'fs.readdirSync(logDir).length === 0 && ',
    replace: '',
    by: { file: COPIER, test: 'is left as it is' },
  },
  {
    name: 'snapshot-damaged-on-the-way',
    file: 'server/paxos/chunk.ts',
    find: 'listChecksum(entries) === checksum ? entries : null',
    replace: 'entries',
    by: { file: DURABILITY, test: 'damaged or out of order' },
  },
  {
    name: 'packed-chunk-damaged-on-the-way',
    file: 'server/paxos/chunk.ts',
    find: 'if (packedChecksum(packed) !== checksum) return null',
    replace: '',
    by: { file: 'test/server/paxos/snapshot-chunks.test.ts', test: 'with one flipped bit' },
  },
  {
    name: 'snapshot-sees-later-changes',
    file: 'server/storage/memory.ts',
    find: 'return { state: this.clone(), release',
    replace: 'return { state: this, release',
    by: { file: STORE, test: 'does not see later transactions' },
  },
  {
    name: 'abort-flushes-store',
    file: 'server/runtime/storage.ts',
    find: 'store.halt()',
    replace: '',
    by: { file: ABORT, test: 'an abort writes nothing' },
  },
  {
    name: 'abort-unlocks-first',
    file: 'server/runtime/node-run.ts',
    find: 'this.releases.splice(0).reverse()',
    replace: 'this.releases.splice(0)',
    by: { file: ABORT, test: 'an abort silences at once' },
  },
  {
    name: 'abort-waits-for-audit-log',
    file: 'server/http/entries.ts',
    find: 'exchange.interrupt(',
    replace: 'exchange.respond(',
    by: {
      file: 'test/server/http/entries.test.ts',
      test: 'answers an administrative request',
    },
  },
]
