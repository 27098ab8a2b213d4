// Planted bugs of the write-ahead log: syncs, checksums, torn and misplaced records, whole segments.

import type { Mutant } from './mutant.ts'

const WAL = 'test/server/storage/log/log-writer.test.ts'
const FAULT = 'test/server/storage/log/fault.test.ts'
const DAMAGE = 'test/server/storage/log/damage.test.ts'
const CRASH = 'test/server/storage/log/crash.test.ts'

export const LOG_MUTANTS: readonly Mutant[] = [
  {
    name: 'log-not-synced',
    file: 'server/storage/log/log-writer.ts',
    find: 'files.syncNow(fd)',
    replace: '',
    by: { file: WAL, test: 'one write and one sync' },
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
    name: 'full-disk-is-fatal',
    file: 'server/storage/log/files.ts',
    find: "return code === 'ENOSPC' ||",
    replace: 'return',
    by: { file: FAULT, test: 'full disk' },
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
    name: 'checksum-at-each-byte',
    file: 'server/storage/log/recovery.ts',
    find: 'if (sequence >= min && sequence <= max) return at',
    replace: 'return at',
    by: { file: DAMAGE, test: 'a file in its second use is not taken' },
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
    name: 'folder-not-synced',
    file: 'server/storage/log/pool.ts',
    find: 'await this.options.files.syncDirectory()',
    replace: '',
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
    by: { file: WAL, test: 'whole segments go' },
  },
  {
    name: 'file-made-in-small-pieces',
    file: 'server/storage/log/pool.ts',
    find: 'const FILL_BYTES = 4 * 1024 * 1024',
    replace: 'const FILL_BYTES = 256 * 1024',
    by: { file: WAL, test: 'few turns' },
  },
  {
    name: 'small-segments-never-grow',
    file: 'server/storage/log/pool.ts',
    find: '2 * Math.max(next.bytes, position)',
    replace: 'next.bytes',
    by: { file: 'test/server/storage/log/pool.test.ts', test: 'doubles its segments' },
  },
  {
    name: 'full-disk-waits-for-a-large-segment',
    file: 'server/storage/log/pool.ts',
    find: 'this.nextBytes = this.options.firstBytes',
    replace: '',
    by: { file: 'test/server/storage/log/pool.test.ts', test: 'goes on with small segments' },
  },
  {
    name: 'files-let-go-are-made-anew',
    file: 'server/storage/log/pool.ts',
    find: 'const SPARES_MAX = 4',
    replace: 'const SPARES_MAX = 1',
    by: { file: WAL, test: 'all segments that one' },
  },
  {
    name: 'old-use-of-a-file-comes-back',
    file: 'server/storage/log/pool.ts',
    find: 'randomInt(1, 2 ** 32)',
    replace: '1 + 0 * randomInt(1, 2)',
    by: { file: DAMAGE, test: 'each use of a file' },
  },
  {
    name: 'record-waits-while-its-file-rests',
    file: 'server/storage/log/pool.ts',
    find: ' || isAwaited',
    replace: '',
    by: {
      file: 'test/server/storage/log/pool.test.ts',
      test: 'the rest of a file is made at once',
    },
  },
  {
    name: 'next-file-made-at-one-go',
    file: 'server/storage/log/pool.ts',
    find: 'FAST_FILL_SHARE = 0.25',
    replace: 'FAST_FILL_SHARE = 0',
    by: { file: 'test/server/storage/log/pool.test.ts', test: 'far from needed' },
  },
]
