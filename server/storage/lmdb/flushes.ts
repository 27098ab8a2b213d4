// The main thread's handle on the thread that writes the store's file. It sends one flush at a
// time, in pieces so that the event loop keeps running, and reports when the flush is durable. A
// flush that finds the disk full is retried; any other failure is final.

import { Worker } from 'node:worker_threads'
import { assert } from '../../base/assert.ts'
import type {
  FileHead,
  RunOptions,
  StateNumber,
  WriterMessage,
  WriterOptions,
  WriterReport,
} from './file.ts'
import type { Layer } from './layer.ts'
import { packPieces } from './piece.ts'
import type { IndexParts } from './run-index.ts'

/** The changes that become durable together. The layers must not change until the commit. */
export type Flush = {
  /** The unflushed changes (a layer) for each of the file's two state trees that has any. */
  readonly parts: readonly { readonly state: StateNumber; readonly layer: Layer }[]
  /** Trees of the file to be emptied first. */
  readonly clear: readonly StateNumber[]
  /** The tree that becomes the current state, or null to keep it. */
  readonly state: StateNumber | null
}

export type FlushWriterOptions = {
  readonly dir: string
  readonly mapBytes: number
  readonly retryMs: number
  readonly runs: RunOptions
  readonly onCommitted: (flush: Flush, ms: number) => void
  readonly onFull: () => void
  /**
   * Called when sorted runs were compacted into this state's tree. The callback must stop reading
   * them and call `forget`.
   */
  readonly onMerged: (state: StateNumber) => void
  /** Called once if the store fails. No flush is committed afterwards. */
  readonly onFailure: (error: Error) => void
}

/** The current state's tree and the index of its runs, as the writer thread found them. */
type Opened = { readonly state: StateNumber; readonly index: IndexParts }

/** The flush in flight, the number of its latest attempt, and its unsent messages. */
type Sending = { readonly flush: Flush; number: number; pieces: Iterator<WriterMessage> | null }

export class FlushWriter {
  /** The disk is full, and the flush in flight will be retried. */
  isFull = false
  private readonly options: FlushWriterOptions
  private readonly worker: Worker
  private sending: Sending | null = null
  /** The flush attempts so far, including retries. */
  private rounds = 0
  private retry: NodeJS.Timeout | null = null
  private isOver = false
  /** The pending calls of `head`, oldest first. */
  private readonly headRequests: ((head: FileHead) => void)[] = []

  private constructor(options: FlushWriterOptions) {
    this.options = options
    const { dir, mapBytes, runs } = options
    const workerData: WriterOptions = { dir, mapBytes, runs }
    this.worker = startThread(workerData)
  }

  /** Resolves with the current state's tree and index once the thread has opened the file. */
  static async start(
    options: FlushWriterOptions,
  ): Promise<Opened & { readonly writer: FlushWriter }> {
    const writer = new FlushWriter(options)
    const { state, index } = await writer.opened().catch(async cause => {
      await writer.worker.terminate()
      throw new Error(`the store ${options.dir} cannot be opened: ${String(cause)}`, { cause })
    })
    writer.worker.on('message', (report: WriterReport) => writer.onReport(report))
    writer.worker.on('error', error => writer.fail(error))
    writer.worker.on('exit', () => writer.fail(new Error('its thread has ended')))
    return { writer, state, index }
  }

  get isBusy(): boolean {
    return this.sending !== null
  }

  send(flush: Flush): void {
    assert(this.sending === null, 'one flush is in flight at a time')
    if (this.isOver) return
    this.sending = { flush, number: 0, pieces: null }
    this.begin(this.sending)
  }

  /** Empties a tree that is not in use, in the background. */
  clear(state: StateNumber): void {
    this.post({ type: 'clear', state })
  }

  /** Tells the thread that compacted runs are no longer read. */
  forget(state: StateNumber): void {
    this.post({ type: 'forget', state })
  }

  setLowOnSpace(isLow: boolean): void {
    this.post({ type: 'space', isLow })
  }

  /**
   * Fetches LMDB's meta pages as of the last commit. The promise never settles once the store has
   * failed or is closed.
   */
  head(): Promise<FileHead> {
    this.post({ type: 'head' })
    return new Promise(resolve => this.headRequests.push(resolve))
  }

  /** Ends the thread. A flush in flight is dropped unless it was sent completely. */
  async close(): Promise<void> {
    if (this.retry !== null) clearTimeout(this.retry)
    if (this.isOver) return
    this.isOver = true
    const ended = new Promise(resolve => this.worker.once('exit', resolve))
    this.post({ type: 'close' })
    await ended
  }

  private opened(): Promise<Opened> {
    return new Promise((resolve, reject) => {
      this.worker.once('message', (report: WriterReport) => {
        if (report.type === 'ready') resolve(report)
        else reject(new Error(report.type === 'refused' ? report.message : 'out of turn'))
      })
      this.worker.once('error', reject)
      this.worker.once('exit', () => reject(new Error('its thread has ended')))
    })
  }

  private begin(sending: Sending): void {
    this.rounds += 1
    sending.number = this.rounds
    sending.pieces = messagesOf(sending.flush, this.rounds)
    this.sendOn(sending)
  }

  private sendOn(sending: Sending): void {
    if (this.sending === sending && this.sendPiece(sending)) {
      setImmediate(() => this.sendOn(sending))
    }
  }

  /** Sends the flush's next message. Returns false if none was left. */
  private sendPiece(sending: Sending): boolean {
    const next = sending.pieces?.next()
    if (next === undefined || next.done === true) {
      sending.pieces = null
      return false
    }
    this.post(next.value)
    return true
  }

  private post(message: WriterMessage): void {
    const isPiece = message.type === 'piece' && message.bytes.buffer instanceof ArrayBuffer
    this.worker.postMessage(message, isPiece ? [message.bytes.buffer] : [])
  }

  private onReport(report: WriterReport): void {
    if (report.type === 'committed') this.onCommitted(report.flush, report.ms)
    if (report.type === 'merged') this.options.onMerged(report.state)
    if (report.type === 'head') this.headRequests.shift()?.(report)
    if (report.type !== 'failed' || this.sending === null) return
    if (!report.isFull) {
      this.fail(new Error(report.message))
      return
    }
    this.isFull = true
    const { sending } = this
    this.retry = setTimeout(() => this.begin(sending), this.options.retryMs)
    this.options.onFull()
  }

  private onCommitted(number: number, ms: number): void {
    const { sending } = this
    if (sending === null || sending.number !== number) return
    this.sending = null
    this.isFull = false
    this.options.onCommitted(sending.flush, ms)
  }

  private fail(cause: unknown): void {
    if (this.isOver) return
    this.isOver = true
    void this.worker.terminate()
    this.options.onFailure(new Error('the store cannot be made durable', { cause }))
  }
}

/**
 * Keeps the thread's young generation small. Its garbage is mostly off-heap buffers, which are
 * freed only when that generation is collected; at V8's default size they would add up to 50 MB.
 */
const LIMITS = { maxYoungGenerationSizeMb: 3 }

/**
 * Starts the writer thread from the compiled file or, when running from source, with the TypeScript
 * loader registered first.
 */
function startThread(workerData: WriterOptions): Worker {
  if (!import.meta.url.endsWith('.ts')) {
    return new Worker(new URL('writer.js', import.meta.url), {
      workerData,
      resourceLimits: LIMITS,
    })
  }
  const loader = JSON.stringify(import.meta.resolve('tsx/esm/api'))
  const file = JSON.stringify(new URL('writer.ts', import.meta.url).href)
  const code = `import(${loader}).then(tsx => { tsx.register(); return import(${file}) })`
  return new Worker(code, { eval: true, workerData, resourceLimits: LIMITS })
}

function* messagesOf(flush: Flush, number: number): Generator<WriterMessage, undefined> {
  for (const { state, layer } of flush.parts) {
    for (const bytes of packPieces(layer)) yield { type: 'piece', state, bytes }
  }
  yield { type: 'commit', flush: number, clear: flush.clear, state: flush.state }
}
