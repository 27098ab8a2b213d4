// The main thread's handle on the thread that writes the store's file. It sends one flush at a
// time, in pieces so that the event loop keeps running, and reports when the flush is durable. A
// flush that finds the disk full is retried; any other failure is final.

import { assert } from '../../base/assert.ts'
import type { FileHead, RunOptions, StateNumber, WriterMessage, WriterReport } from './file.ts'
import type { Layer } from './layer.ts'
import { packPieces } from './piece.ts'
import type { IndexParts } from './run-index.ts'
import { type WriterChannel, WriterThreads } from './writer-threads.ts'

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
  /** Default: a thread of its own. */
  readonly threads?: WriterThreads | undefined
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
  private readonly channel: WriterChannel
  /** Set until the thread has opened the file. */
  private onOpened: ((opened: Opened | Error) => void) | null = null
  /** Resolves when the thread no longer uses the file. */
  private readonly closed: Promise<void>
  private onClosed = (): void => undefined
  private sending: Sending | null = null
  /** The flush attempts so far, including retries. */
  private rounds = 0
  private retry: NodeJS.Timeout | null = null
  private isOver = false
  /** The pending calls of `head`, oldest first. */
  private readonly headRequests: ((head: FileHead) => void)[] = []

  private constructor(options: FlushWriterOptions) {
    this.options = options
    const { dir, mapBytes, runs, threads = new WriterThreads() } = options
    this.channel = threads.open({ dir, mapBytes, runs }, error => {
      this.fail(error)
      this.onClosed()
    })
    this.channel.port.on('message', (report: WriterReport) => this.onReport(report))
    this.closed = new Promise<void>(resolve => {
      this.onClosed = resolve
    }).then(this.channel.release)
  }

  /** Resolves with the current state's tree and index once the thread has opened the file. */
  static async start(
    options: FlushWriterOptions,
  ): Promise<Opened & { readonly writer: FlushWriter }> {
    const writer = new FlushWriter(options)
    const opened = await new Promise<Opened | Error>(resolve => {
      writer.onOpened = resolve
    })
    if (!(opened instanceof Error)) return { writer, state: opened.state, index: opened.index }
    await writer.closed
    throw new Error(`the store ${options.dir} cannot be opened: ${opened}`, { cause: opened })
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

  /** Has the state's runs compacted, whatever their size. */
  merge(state: StateNumber): void {
    this.post({ type: 'merge', state })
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

  /** Has the thread close the file. A flush in flight is dropped unless it was sent completely. */
  close(): Promise<void> {
    if (this.retry !== null) clearTimeout(this.retry)
    this.post({ type: 'close' })
    this.isOver = true
    return this.closed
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
    if (this.isOver) return
    const isPiece = message.type === 'piece' && message.bytes.buffer instanceof ArrayBuffer
    this.channel.port.postMessage(message, isPiece ? [message.bytes.buffer] : [])
  }

  private onReport(report: WriterReport): void {
    if (report.type === 'ready') {
      this.onOpened?.(report)
      this.onOpened = null
    }
    if (report.type === 'refused') this.fail(new Error(report.message))
    if (report.type === 'closed') this.onClosed()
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

  private fail(cause: Error): void {
    if (this.isOver) return
    void this.close()
    if (this.onOpened !== null) this.onOpened(cause)
    else this.options.onFailure(new Error('the store cannot be made durable', { cause }))
  }
}

function* messagesOf(flush: Flush, number: number): Generator<WriterMessage, undefined> {
  for (const { state, layer } of flush.parts) {
    for (const bytes of packPieces(layer)) yield { type: 'piece', state, bytes }
  }
  yield { type: 'commit', flush: number, clear: flush.clear, state: flush.state }
}
