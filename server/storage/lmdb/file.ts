// The LMDB file and how the two threads that share it talk: the main thread reads it and sends
// rounds of changes, the writer thread (writer.ts) commits them.
// Mode: LMDB's plain one. Each commit syncs the data, then writes the page that makes it the state
// with O_DSYNC. `noSync` may leave a torn tree after a power cut; `overlappingSync` syncs just as
// often when a transaction is synchronous, as `strace` shows.

import { type Database, open, type RootDatabase } from 'lmdb'
import { assert } from '../../base/assert.ts'
import { type ByteString, writeByteString } from '../../base/bytes.ts'
import { copyOf } from './block.ts'
import type { IndexParts } from './run-index.ts'
import { decodeRuns, encodeRuns, NO_RUNS, type RunList } from './runs.ts'

/** Which of the two trees in the file: one is the state, the other empty or being filled. */
export type StateNumber = 0 | 1

export type LmdbFile = {
  readonly root: RootDatabase<Buffer, ByteString>
  readonly meta: Tree
  readonly states: readonly [Tree, Tree]
  /** Blocks of what is not merged into the state's tree yet, by their numbers: see runs.ts. */
  readonly runs: readonly [Tree, Tree]
  /** Snapshots and images of it that are open in this thread. */
  readers: number
}

export type Tree = Database<Buffer, ByteString>

export type RunOptions = {
  /** Every round is written as a run; otherwise where that costs less. */
  readonly isAlways: boolean
  /** So many are merged, however few changes they have: ranges are looked for in each. */
  readonly most: number
}

/** Given to the writer thread when it starts. */
export type WriterOptions = {
  readonly dir: string
  readonly mapBytes: number
  /** Shared: how many rounds have ended, and whether the last one failed (1). */
  readonly progress: Int32Array
  readonly runs: RunOptions
}

export type WriterMessage =
  /** A part of the next round's changes (piece.ts). */
  | { readonly type: 'piece'; readonly state: StateNumber; readonly bytes: Uint8Array }
  /** All of the round was sent: empty the trees `clear`, put it, and make `state` the state. */
  | {
      readonly type: 'commit'
      readonly round: number
      readonly clear: readonly StateNumber[]
      readonly state: StateNumber | null
    }
  /** This tree is not needed any more. */
  | { readonly type: 'clear'; readonly state: StateNumber }
  /** What was `merged` is looked for in the tree now. */
  | { readonly type: 'forget'; readonly state: StateNumber }
  /** While space is low, runs are compacted at once, and the file keeps space for deletes. */
  | { readonly type: 'space'; readonly isLow: boolean }
  /** Answered by `head`, between two commits. */
  | { readonly type: 'head' }
  | { readonly type: 'close' }

export type WriterReport =
  /** `index`: of the state's runs. */
  | { readonly type: 'ready'; readonly state: StateNumber; readonly index: IndexParts }
  | { readonly type: 'refused'; readonly message: string }
  | { readonly type: 'landed'; readonly round: number; readonly ms: number }
  /** `isFull`: may work when there is more room on the disk. */
  | {
      readonly type: 'failed'
      readonly round: number
      readonly message: string
      readonly isFull: boolean
    }
  /** All of some runs is in the tree. Their blocks stay until the answer, `forget`. */
  | { readonly type: 'merged'; readonly state: StateNumber }
  | ({ readonly type: 'head' } & FileHead)
  | { readonly type: 'closed' }

/** The pages that say where the last commit begins, and how many bytes of the file belong to that. */
export type FileHead = { readonly head: Uint8Array; readonly bytes: number }

/** 2 may have runs; a file of 1 has none, and is one of 2. */
export const FORMAT = 2
/** As LMDB calls it. */
export const DATA_FILE = 'data.mdb'

const READERS_MAX = 512
const BLOCK_KEY_BYTES = 6

const KEYS = {
  writeKey: (key: ByteString, target: Buffer, start: number) => writeByteString(target, start, key),
  readKey: (source: Buffer, start: number, end: number) => source.toString('latin1', start, end),
}

/** LMDB's own copy of a value has memory of its own, which costs as much to make and collect as finding it does. */
const VALUES = { encode: (value: Buffer) => value, decode: copyOf }

/** Opens the file, creating it when it is not there; in both threads with the same options. `pageBytes`: of a
 * new one, for tests; otherwise as the system has it. */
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
  const tree = (name: string): Tree => root.openDB<Buffer, ByteString>(name, encoding)
  const copying = { ...encoding, encoder: VALUES }
  const state = (name: string): Tree => root.openDB<Buffer, ByteString>(name, copying)
  return {
    root,
    readers: 0,
    meta: tree('meta'),
    states: [state('state-0'), state('state-1')],
    runs: [tree('runs-0'), tree('runs-1')],
  }
}

/** A read transaction that keeps the file as it is now, until `release` is called. */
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

/** What to put into `meta`. */
export function runsEntry(state: StateNumber, list: RunList): readonly [ByteString, Buffer] {
  return [`runs-${state}`, encodeRuns(list)]
}

/** In the order of the numbers. */
export function blockKey(block: number): ByteString {
  const bytes = Buffer.allocUnsafe(BLOCK_KEY_BYTES)
  bytes.writeUIntBE(block, 0, BLOCK_KEY_BYTES)
  return bytes.toString('latin1')
}

export function foundBlock(block: Uint8Array | undefined): Buffer {
  assert(block !== undefined, 'blocks stay until nobody looks for them')
  // A large value comes as a plain array.
  return Buffer.isBuffer(block) ? block : Buffer.from(block.buffer, block.byteOffset, block.length)
}
