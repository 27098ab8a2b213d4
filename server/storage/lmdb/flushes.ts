// The main thread's end of the writer thread: sends it one round of changes at a time, a few at once
// so that the event loop goes on, and says when the round is durable. A round that found the disk
// full is sent again; any other failure is final.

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

/** What becomes durable together. The layers must not change until the round has landed. */
export type Round = {
  readonly parts: readonly { readonly state: StateNumber; readonly layer: Layer }[]
  /** Trees of the file to be emptied first. */
  readonly clear: readonly StateNumber[]
  /** The tree that is the state from now on; null: no change. */
  readonly state: StateNumber | null
}

export type RoundWriterOptions = {
  readonly dir: string
  readonly mapBytes: number
  readonly retryMs: number
  readonly runs: RunOptions
  readonly onLanded: (round: Round, ms: number) => void
  readonly onFull: () => void
  /** What runs of this state held is in its tree now; to be answered by `forget`. */
  readonly onMerged: (state: StateNumber) => void
  /** Called once; nothing lands any more. */
  readonly onFailure: (error: Error) => void
}

/** What the thread found in the file. */
type Opened = { readonly state: StateNumber; readonly index: IndexParts }

type Sending = { readonly round: Round; number: number; pieces: Iterator<WriterMessage> | null }

export class RoundWriter {
  /** The disk is full; the round under way is tried again. */
  isFull = false
  private readonly options: RoundWriterOptions
  private readonly worker: Worker
  private readonly progress = new Int32Array(new SharedArrayBuffer(8))
  private sending: Sending | null = null
  private rounds = 0
  private retry: NodeJS.Timeout | null = null
  private isOver = false
  /** Who waits for the file's head, in the order of asking. */
  private readonly asking: ((head: FileHead) => void)[] = []

  private constructor(options: RoundWriterOptions) {
    this.options = options
    const { dir, mapBytes, runs } = options
    const workerData: WriterOptions = { dir, mapBytes, runs, progress: this.progress }
    this.worker = startThread(workerData)
  }

  /** Resolves with the tree that is the state, once the thread has opened the file. */
  static async start(
    options: RoundWriterOptions,
  ): Promise<Opened & { readonly writer: RoundWriter }> {
    const writer = new RoundWriter(options)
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

  send(round: Round): void {
    assert(this.sending === null, 'one round is under way at a time')
    if (this.isOver) return
    this.sending = { round, number: 0, pieces: null }
    this.begin(this.sending)
  }

  /** Empties a tree that is not in use, in the background. */
  clear(state: StateNumber): void {
    this.post({ type: 'clear', state })
  }

  /** Merged runs are not looked into any more. */
  forget(state: StateNumber): void {
    this.post({ type: 'forget', state })
  }

  setLowOnSpace(isLow: boolean): void {
    this.post({ type: 'space', isLow })
  }

  /** Of the last commit. Never settles once the store has failed or is closed. */
  head(): Promise<FileHead> {
    this.post({ type: 'head' })
    return new Promise(resolve => this.asking.push(resolve))
  }

  /** Blocks until the round under way has landed; false: it has not, within `ms` or at all. */
  wait(ms: number): boolean {
    const { sending } = this
    if (sending === null || this.isFull || this.isOver) return false
    while (this.sendPiece(sending));
    Atomics.wait(this.progress, 0, (sending.number - 1) | 0, ms)
    if (Atomics.load(this.progress, 0) !== (sending.number | 0)) return false
    if (Atomics.load(this.progress, 1) !== 0) return false
    this.onLanded(sending.number, 0)
    return true
  }

  /** Ends the thread. A round under way is dropped unless it was sent already. */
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
    sending.pieces = messagesOf(sending.round, this.rounds)
    this.sendOn(sending)
  }

  private sendOn(sending: Sending): void {
    if (this.sending === sending && this.sendPiece(sending)) {
      setImmediate(() => this.sendOn(sending))
    }
  }

  /** False when all was sent. */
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
    if (report.type === 'landed') this.onLanded(report.round, report.ms)
    if (report.type === 'merged') this.options.onMerged(report.state)
    if (report.type === 'head') this.asking.shift()?.(report)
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

  /** The thread's own report comes later again when the round was waited for. */
  private onLanded(number: number, ms: number): void {
    const { sending } = this
    if (sending === null || sending.number !== number) return
    this.sending = null
    this.isFull = false
    this.options.onLanded(sending.round, ms)
  }

  private fail(cause: unknown): void {
    if (this.isOver) return
    this.isOver = true
    void this.worker.terminate()
    this.options.onFailure(new Error('the store cannot be made durable', { cause }))
  }
}

/** Its garbage is mostly buffers, which lie outside the heap: they go with the young generation, and
 * with V8's usual size of that they come to 50 MB. */
const LIMITS = { maxYoungGenerationSizeMb: 3 }

/** From a build it is a file; from source, TypeScript needs its loader in the new thread too. */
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

function* messagesOf(round: Round, number: number): Generator<WriterMessage, undefined> {
  for (const { state, layer } of round.parts) {
    for (const bytes of packPieces(layer)) yield { type: 'piece', state, bytes }
  }
  yield { type: 'commit', round: number, clear: round.clear, state: round.state }
}
