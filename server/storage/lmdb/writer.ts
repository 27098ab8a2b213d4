// A thread that writes stores' files. It receives a flush in pieces, reserves space for it
// (reserve-space.ts), and commits it in one synced transaction. Between flushes it deletes unused
// data and compacts runs (merge.ts), in small steps.

import { constants, getPriority, setPriority } from 'node:os'
import { join } from 'node:path'
import { type MessagePort, parentPort } from 'node:worker_threads'
import type { ByteString } from '../../base/bytes.ts'
import { pauseAtExit } from '../threads.ts'
import { append, canAppend } from './append.ts'
import { type Change, listed } from './change.ts'
import {
  blockKey,
  DATA_FILE,
  FORMAT,
  foundBlock,
  type LmdbFile,
  openLmdbFile,
  readRuns,
  type StateNumber,
  type Tree,
  type WriterMessage,
  type WriterReport,
  type WriterStart,
} from './file.ts'
import { Merger, type Step, type TreeChanges } from './merge.ts'
import { PieceBuffer, packedChanges } from './piece.ts'
import { portionsOf } from './portions.ts'
import { FileReserve } from './reserve-space.ts'
import { RunIndex } from './run-index.ts'

type Commit = Extract<WriterMessage, { readonly type: 'commit' }>
/** The outcome of one step of background work. */
type StepOutcome = 'cleared' | 'merged' | 'full'
type Failed = Extract<WriterReport, { readonly type: 'failed' }>

const FORMAT_KEY = 'format'
const STATE_KEY = 'state'
/** Keys that one clearing transaction deletes. A flush can run between two of them. */
const CLEAR_KEYS = 2000
/** The keys that one clearing transaction deletes when the disk has no space for CLEAR_KEYS. */
const CLEAR_KEYS_FEW = 100
/** The space that is kept allocated after the file's last page while disk space is low. */
const TAIL_BYTES = 12 * 1024 * 1024
/** The part of TAIL_BYTES that compaction leaves to flushes. */
const FLUSH_MARGIN_BYTES = 4 * 1024 * 1024
/** MDB_MAP_FULL: the file has reached its largest size. */
const MAP_FULL = -30792
/** Compaction pauses for this multiple of its working time, to leave the disk to others. */
const PAUSE_FACTOR = 3
/** The pause when the disk is full. */
const FULL_PAUSE_MS = 1_000
/**
 * Added to this thread's nice value. Under contention the thread then gets a third of a normal CPU
 * share; with less, flushes would pile up.
 */
const NICE_INCREMENT = 5

class Writer {
  private readonly file: LmdbFile
  private readonly port: MessagePort
  private readonly space: FileReserve
  private readonly mergers: readonly [Merger, Merger]
  /** The pieces of the next flush, for each of the two states. */
  private readonly pieces = [new PieceBuffer(), new PieceBuffer()] as const
  /** The unused state whose tree is being emptied in the background, if any. */
  private clearing: StateNumber | null = null
  private isLowOnSpace = false
  private hasFreedPages = false
  private work: NodeJS.Timeout | null = null

  constructor(file: LmdbFile, space: FileReserve, { port, runs }: WriterStart) {
    this.file = file
    this.space = space
    this.port = port
    const merger = (state: StateNumber): Merger => {
      const onMerged = (): void => this.report({ type: 'merged', state })
      return new Merger({ file: this.file, state, options: runs, onMerged })
    }
    this.mergers = [merger(0), merger(1)]
    this.start()
  }

  onMessage(message: WriterMessage): void {
    switch (message.type) {
      case 'piece':
        this.pieces[message.state].add(message.bytes)
        return
      case 'commit':
        this.commit(message)
        return
      case 'clear':
        this.clear(message.state)
        break
      case 'merge':
        this.mergers[message.state].request()
        break
      case 'forget':
        this.mergers[message.state].forget()
        break
      case 'space':
        this.isLowOnSpace = message.isLow
        for (const merger of this.mergers) merger.isEager = message.isLow
        if (message.isLow) this.space.setTail(TAIL_BYTES)
        break
      case 'head':
        this.report({ type: 'head', ...this.space.head() })
        return
      case 'close':
        if (this.work !== null) clearTimeout(this.work)
        return
    }
    this.workLater(0)
  }

  private start(): void {
    const { meta } = this.file
    const format = numberAt(meta, FORMAT_KEY)
    if (format !== null && format > FORMAT)
      throw new Error(`format ${format}, this program knows ${FORMAT}: written by a newer version?`)
    if (format !== FORMAT) meta.transactionSync(() => putNumber(meta, FORMAT_KEY, FORMAT))
    const state = stateIn(meta)
    this.clear(state === 1 ? 0 : 1)
    const { parts } = this.indexOf(state)
    const buffers = parts.tables.map(({ pairs }) => pairs.buffer as ArrayBuffer)
    this.report({ type: 'ready', state, index: parts }, buffers)
    this.workLater(0)
  }

  /**
   * Builds the index of a state's runs. That takes half a second for millions of changes, so it
   * runs here and not on the main thread.
   */
  private indexOf(state: StateNumber): RunIndex {
    const index = new RunIndex()
    const blocks = this.file.runs[state]
    index.follow(readRuns(this.file, state), number =>
      foundBlock(blocks.getBinaryFast(blockKey(number))),
    )
    return index
  }

  /**
   * Starts to empty an unused state. If the disk is full its runs stay for now, which is safe
   * because a state is always cleared again before it is filled.
   */
  private clear(state: StateNumber): void {
    this.clearing = state
    const dropped = this.mergers[state].drop()
    if (dropped !== null) this.write([dropped])
  }

  private commit(message: Commit): void {
    const start = performance.now()
    const flush = [this.pieces[0].take(), this.pieces[1].take()] as const
    if (this.clearing !== null && message.clear.includes(this.clearing)) this.clearing = null
    try {
      if (!this.put(message, flush) && !this.put(message, flush, { isSpaceShort: true })) {
        this.onFailed(message, { message: 'the disk is full', isFull: true })
        return
      }
    } catch (error) {
      this.onFailed(message, describeFailure(error))
      return
    }
    this.report({ type: 'committed', flush: message.flush, ms: performance.now() - start })
    this.workLater(0)
  }

  private onFailed({ flush }: Commit, failure: Pick<Failed, 'message' | 'isFull'>): void {
    this.report({ type: 'failed', flush, ...failure })
  }

  private put(
    { clear, state }: Commit,
    flush: readonly [Buffer, Buffer],
    { isSpaceShort = false } = {},
  ): boolean {
    const { meta } = this.file
    const durable = stateIn(meta)
    const spare = durable === 0 ? 1 : 0
    if (!this.fill(spare, flush[spare], clear.includes(spare))) return false
    const isCleared = clear.includes(durable)
    const merger = this.mergers[durable]
    const dropped = isCleared ? merger.drop() : null
    const parts = dropped === null ? [] : [dropped]
    const changesOfState = flush[durable]
    // LMDB writes faster in key order. Sorting in this thread keeps the main thread free.
    if (changesOfState.length > 0)
      parts.push(...merger.placed(packedChanges(changesOfState), isCleared, isSpaceShort))
    const entry: Change = [STATE_KEY, Buffer.from(String(state), 'latin1')]
    if (state !== null) parts.push({ tree: meta, changes: listed([entry]) })
    return isCleared ? this.write(parts, [durable]) : this.appendOrWrite(parts)
  }

  /**
   * Writes part of an incoming snapshot to the tree that is not current. Returns false if there is
   * no space; the flush is then retried whole, and overwrites its earlier portions.
   */
  private fill(spare: StateNumber, changesOfState: Buffer, isCleared: boolean): boolean {
    const merger = this.mergers[spare]
    const dropped = isCleared ? merger.drop() : null
    if (isCleared && !this.write(dropped === null ? [] : [dropped], [spare])) return false
    for (const portion of portionsOf(packedChanges(changesOfState))) {
      if (!this.appendOrWrite(merger.filled(portion))) return false
    }
    return true
  }

  private appendOrWrite(parts: readonly TreeChanges[]): boolean {
    const [first] = parts
    if (first === undefined) return true
    if (parts.length > 1 || !canAppend(first.tree, first.changes)) return this.write(parts)
    if (!this.space.reserveForAppend(first.changes)) return false
    this.file.root.transactionSync(() => append(first.tree, first.changes))
    return true
  }

  /** Writes all parts in one transaction. Returns false if there is no space. */
  private write(parts: readonly TreeChanges[], clear: readonly StateNumber[] = []): boolean {
    if (!this.space.reserve(parts.map(({ changes }) => changes))) return false
    this.file.root.transactionSync(() => {
      for (const state of clear) {
        this.file.states[state].clearSync()
        this.file.runs[state].clearSync()
      }
      for (const { tree, changes } of parts) {
        changes.keys.forEach((key, index) => {
          const value = changes.valueAt(index)
          if (value === null) tree.removeSync(key)
          else tree.putSync(key, value)
        })
      }
    })
    this.hasFreedPages = true
    return true
  }

  /**
   * Makes a trivial commit while space is low, because LMDB reuses the pages that a commit has
   * freed only after one more commit.
   */
  private releaseFreedPages(): void {
    if (!this.isLowOnSpace || !this.hasFreedPages) return
    const entry: Change = [FORMAT_KEY, Buffer.from(String(FORMAT), 'latin1')]
    this.write([{ tree: this.file.meta, changes: listed([entry]) }])
    this.hasFreedPages = false
  }

  /** Schedules one step of background work. Flushes can run between steps. */
  private workLater(ms: number): void {
    this.work ??= setTimeout(() => {
      this.work = null
      const start = performance.now()
      const outcome = this.clearStep() ?? this.mergeStep()
      if (outcome === null) this.releaseFreedPages()
      if (outcome === 'full') this.workLater(FULL_PAUSE_MS)
      if (outcome === 'cleared') this.workLater(0)
      const isUrgent = this.isLowOnSpace || this.mergers.some(merger => merger.isBehind)
      if (outcome === 'merged')
        this.workLater(isUrgent ? 0 : PAUSE_FACTOR * (performance.now() - start))
    }, ms)
  }

  /** Deletes some unused keys. Returns null if there are none. */
  private clearStep(): StepOutcome | null {
    for (const { tree, keys } of this.unused()) {
      if (keys.length === 0) continue
      const deletions = keys.map((key): Change => [key, null])
      const clears = (count: number) =>
        this.write([{ tree, changes: listed(deletions.slice(0, count)) }])
      return clears(CLEAR_KEYS) || clears(CLEAR_KEYS_FEW) ? 'cleared' : 'full'
    }
    return null
  }

  private *unused(): Generator<{ readonly tree: Tree; readonly keys: readonly ByteString[] }> {
    const { runs, states } = this.file
    for (const state of [0, 1] as const) {
      yield { tree: runs[state], keys: this.mergers[state].leftovers(CLEAR_KEYS) }
    }
    if (this.clearing === null) return
    const tree = states[this.clearing]
    yield { tree, keys: [...tree.getKeys({ start: '\0', limit: CLEAR_KEYS })] }
    this.clearing = null
  }

  private mergeStep(): StepOutcome | null {
    for (const merger of this.mergers) {
      const usual = merger.step()
      if (usual === null) continue
      const step = this.fits(usual) ? usual : merger.step(true)
      if (step === null || !this.fits(step) || !this.write(step.parts)) return 'full'
      step.onWritten()
      return 'merged'
    }
    return null
  }

  private fits({ parts }: Step): boolean {
    const changes = parts.map(part => part.changes)
    return this.space.reserve(changes, this.isLowOnSpace ? FLUSH_MARGIN_BYTES : 0)
  }

  private report(message: WriterReport, moved: ArrayBuffer[] = []): void {
    this.port.postMessage(message, moved)
  }
}

/** The tree that a restart would open as the current state. */
function stateIn(meta: Tree): StateNumber {
  return numberAt(meta, STATE_KEY) === 1 ? 1 : 0
}

function numberAt(tree: Tree, key: ByteString): number | null {
  const value = tree.getBinary(key)
  return value === undefined ? null : Number(value.toString('latin1'))
}

function putNumber(tree: Tree, key: ByteString, value: number): void {
  tree.putSync(key, Buffer.from(String(value), 'latin1'))
}

/**
 * Describes a write error. Only MAP_FULL can be retried, since LMDB detects it before writing. Any
 * other error is final.
 */
function describeFailure(error: unknown): Pick<Failed, 'message' | 'isFull'> {
  const code = error instanceof Error && 'code' in error ? error.code : null
  const message = error instanceof Error ? error.message : String(error)
  return { message, isFull: code === MAP_FULL }
}

/**
 * Lowers this thread's priority: no request waits for a flush, and all replicas of a group flush at
 * once. Only Linux sets priorities per thread.
 */
function yieldToRequests(): void {
  if (process.platform !== 'linux') return
  try {
    setPriority(Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW))
  } catch {
    // A sandbox may forbid changing the priority, and correctness does not depend on it.
  }
}

/** Serves one more store. A file that cannot be opened fails that store alone. */
async function serve(start: WriterStart): Promise<void> {
  const { port, dir } = start
  let file: LmdbFile | null = null
  let space: FileReserve | null = null
  try {
    file = openLmdbFile(start)
    space = new FileReserve(file, join(dir, DATA_FILE))
    const writer = new Writer(file, space, start)
    await new Promise<void>(resolve => {
      port.on('message', (message: WriterMessage) => {
        writer.onMessage(message)
        if (message.type === 'close') resolve()
      })
    })
  } catch (error) {
    const { message } = describeFailure(error)
    port.postMessage({ type: 'refused', message } satisfies WriterReport)
  }
  space?.close()
  await file?.root.close()
  port.postMessage({ type: 'closed' } satisfies WriterReport)
}

pauseAtExit()
parentPort?.on('message', (start: WriterStart) => void serve(start))
// A node's start waits for the first file, so that is opened at the normal priority.
parentPort?.once('message', yieldToRequests)
