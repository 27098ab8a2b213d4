// The layout of the LMDB file, and the messages between the two threads that share it. The main
// thread reads the file and sends flushes, and the writer thread (writer.ts) commits them.
//
// LMDB runs in its default mode: each commit syncs the data, then writes the meta page with
// O_DSYNC. `noSync` can leave a torn tree after a power cut, and `overlappingSync` saves no sync
// with synchronous transactions.

import fs from 'node:fs'
import { join } from 'node:path'
import type { MessagePort } from 'node:worker_threads'
import { type Database, open, type RootDatabase } from 'lmdb'
import { assert } from '../../base/assert.ts'
import { asBuffer, type ByteString, writeByteString } from '../../base/bytes.ts'
import { isRecord } from '../../base/json.ts'
import { copyOf } from './block.ts'
import type { IndexParts } from './run-index.ts'
import { decodeRuns, encodeRuns, NO_RUNS, type RunList } from './runs.ts'

/** One of the file's two state trees. One is current; the other is empty or receives a snapshot. */
export type StateNumber = 0 | 1

export type LmdbFile = {
  readonly root: RootDatabase<Buffer, ByteString>
  /** The file's format, the number of the current state, and each state's list of runs. */
  readonly meta: Tree
  readonly states: readonly [Tree, Tree]
  /** The same trees, for scans. A value is a view on the library's buffer, valid until the next read. */
  readonly views: readonly [Tree, Tree]
  /**
   * For each state, the blocks of its sorted runs: changes not yet merged into its tree (runs.ts).
   */
  readonly runs: readonly [Tree, Tree]
  /** The number of read transactions that this thread holds open with `holdFile`. */
  readers: number
}

export type Tree = Database<Buffer, ByteString>

export type RunOptions = {
  /** Whether to write every flush as a run. If false, a run is written only where it is cheaper. */
  readonly isAlways: boolean
  /** The number of runs that forces a compaction, since a range scan searches each of them. */
  readonly countMax: number
}

/** The options with which a writer thread opens a file. */
export type WriterOptions = {
  readonly dir: string
  readonly mapBytes: number
  readonly runs: RunOptions
}

/** Gives a writer thread another store. All further messages of that store use `port`. */
export type WriterStart = WriterOptions & { readonly port: MessagePort }

export type WriterMessage =
  /** A piece of the next flush's changes (piece.ts). */
  | { readonly type: 'piece'; readonly state: StateNumber; readonly bytes: Uint8Array }
  /**
   * Ends a flush, after all its pieces: empty the trees in `clear`, write the changes, and make
   * `state` current unless it is null.
   */
  | {
      readonly type: 'commit'
      readonly flush: number
      readonly clear: readonly StateNumber[]
      readonly state: StateNumber | null
    }
  /** Empties the tree of a state that is no longer used, in the background. */
  | { readonly type: 'clear'; readonly state: StateNumber }
  /** Scans have spent more on searching the state's runs than their compaction costs. */
  | { readonly type: 'merge'; readonly state: StateNumber }
  /** The main thread has stopped reading the runs reported as `merged`. */
  | { readonly type: 'forget'; readonly state: StateNumber }
  /**
   * Says whether disk space is low. If so, runs are compacted at once, and the file keeps space for
   * deletes.
   */
  | { readonly type: 'space'; readonly isLow: boolean }
  /** Requests the file's meta pages. The thread reads them between two commits. */
  | { readonly type: 'head' }
  | { readonly type: 'close' }

export type WriterReport =
  /** The file is open. `index` covers the runs of the current state. */
  | { readonly type: 'ready'; readonly state: StateNumber; readonly index: IndexParts }
  | { readonly type: 'refused'; readonly message: string }
  | { readonly type: 'committed'; readonly flush: number; readonly ms: number }
  /** A flush has failed. `isFull` means that a retry may succeed once the disk has space. */
  | {
      readonly type: 'failed'
      readonly flush: number
      readonly message: string
      readonly isFull: boolean
    }
  /**
   * A compaction has finished. The blocks of its runs stay until the main thread sends `forget`.
   */
  | { readonly type: 'merged'; readonly state: StateNumber }
  | ({ readonly type: 'head' } & FileHead)
  | { readonly type: 'closed' }

/** LMDB's two meta pages, which locate the last commit, and the file's length as of that commit. */
export type FileHead = { readonly head: Uint8Array; readonly bytes: number }

/**
 * The format of the file. Format 2 adds sorted runs; a file of format 1 is a valid file of format 2
 * without runs.
 */
export const FORMAT = 2
/** LMDB's name for the file. */
export const DATA_FILE = 'data.mdb'

/** A process has about 96 TiB of address space for maps, so over a thousand of this size fit. */
const MAP_BYTES_MIN = 64 * 2 ** 30
const MAP_HEADROOM = 4
const READERS_MAX = 512

const KEYS = {
  writeKey: (key: ByteString, target: Buffer, start: number) => writeByteString(target, start, key),
  readKey: (source: Buffer, start: number, end: number) => source.toString('latin1', start, end),
}

/**
 * Copies values into pooled buffers. LMDB's own copies are allocated singly, which costs as much as
 * the lookup.
 */
const VALUES = { encode: (value: Buffer) => value, decode: copyOf }
const VIEWS = { encode: VALUES.encode, decode: (view: Buffer) => view }

/**
 * The size of the map for the file in `dir`, which costs only address space. If the file outgrows
 * it, the library maps twice as much, and keeps the old map for the transactions that still read it.
 */
export function mapBytesFor(dir: string): number {
  const size = fs.statSync(join(dir, DATA_FILE), { throwIfNoEntry: false })?.size ?? 0
  return MAP_BYTES_MIN * Math.max(1, Math.ceil((MAP_HEADROOM * size) / MAP_BYTES_MIN))
}

/**
 * Opens or creates the file. Both threads must pass the same options. Tests set `pageBytes` for a
 * new file; the default is the system's page size.
 */
export function openLmdbFile(
  options: Pick<WriterOptions, 'dir' | 'mapBytes'> & {
    readonly pageBytes?: number
    readonly isReadOnly?: boolean
  },
): LmdbFile {
  const encoding = { encoding: 'binary', keyEncoder: KEYS } as const
  const root = open<Buffer, ByteString>(options.dir, {
    ...encoding,
    noSubdir: false,
    mapSize: options.mapBytes,
    maxDbs: 5,
    maxReaders: READERS_MAX,
    overlappingSync: false,
    readOnly: options.isReadOnly === true,
    ...(options.pageBytes === undefined ? {} : { pageSize: options.pageBytes }),
  })
  refuseIfTruncated(root, join(options.dir, DATA_FILE))
  const tree = (name: string): Tree => root.openDB<Buffer, ByteString>(name, encoding)
  const state = (name: string, encoder: typeof VALUES): Tree => {
    const options = { ...encoding, encoder }
    return root.openDB<Buffer, ByteString>(name, options)
  }
  return {
    root,
    readers: 0,
    meta: tree('meta'),
    states: [state('state-0', VALUES), state('state-1', VALUES)],
    views: [state('state-0', VIEWS), state('state-1', VIEWS)],
    runs: [tree('runs-0'), tree('runs-1')],
  }
}

/**
 * Reading a mapped page beyond the file's end kills the process, and every replica in it. An intact
 * file reaches its last page, since it is extended before each commit (reserve-space.ts).
 */
function refuseIfTruncated(root: LmdbFile['root'], path: string): void {
  const stats: unknown = root.getStats()
  const expected = isRecord(stats) ? (Number(stats.lastPageNumber) + 1) * Number(stats.pageSize) : 0
  const { size } = fs.statSync(path)
  if (!(size < expected)) return
  void root.close()
  throw new Error(`${path} is truncated: it has ${size} of ${expected} bytes`)
}

/** Opens a read transaction that keeps seeing the file as it is now, until `release` is called. */
export function holdFile(file: LmdbFile): {
  readonly transaction: ReturnType<LmdbFile['root']['useReadTransaction']>
  readonly release: () => void
} {
  const transaction = file.root.useReadTransaction()
  file.readers += 1
  const release = (): void => {
    file.readers -= 1
    transaction.done()
  }
  return { transaction, release }
}

export function readRuns({ meta }: LmdbFile, state: StateNumber): RunList {
  const bytes = meta.getBinary(`runs-${state}`)
  return bytes === undefined ? NO_RUNS : decodeRuns(bytes)
}

/** The `meta` entry that lists a state's runs. */
export function runsEntry(state: StateNumber, list: RunList): readonly [ByteString, Buffer] {
  return [`runs-${state}`, encodeRuns(list)]
}

/** The LMDB key of a block. It has 6 bytes, big-endian, so that keys sort like block numbers. */
export function blockKey(block: number): ByteString {
  const high = Math.floor(block / 2 ** 32)
  return String.fromCharCode(
    high >>> 8,
    high & 255,
    block >>> 24,
    (block >>> 16) & 255,
    (block >>> 8) & 255,
    block & 255,
  )
}

export function foundBlock(block: Uint8Array | undefined): Buffer {
  assert(block !== undefined, 'blocks stay until nobody looks for them')
  // LMDB returns a large value as a Uint8Array instead of a Buffer.
  return asBuffer(block)
}
