// Reading and writing sockets past Node's streams, whose queues, request objects and callbacks cost a small
// answer a fifth of what the system's own call does, and a small request a tenth of its time. What that
// rests on is not documented, and a version of Node may do it otherwise. So it is off until a trial with
// real sockets of this very process has gone well (trial.ts); and should it ever throw later, it costs that
// connection, and is off again.

import { Socket, type SocketConstructorOpts } from 'node:net'
import type { Writable } from 'node:stream'
import { TLSSocket } from 'node:tls'

/** `off`: sockets are only used as Node documents it. */
export const SWITCH = 'SHARDGLASS_DIRECT_SOCKETS'

/** Of the whole process; for connections that begin from now on. */
export const trust = { isGiven: false }

/** What is found by looking at Node's insides; null: they are otherwise, or threw. */
function found<T>(look: () => T | null): T | null {
  try {
    return look()
  } catch {
    return null
  }
}

/** Nobody knows how much was read or written by what threw: the connection ends, and its client asks anew. */
function distrust(socket: Socket | Writable, error: unknown): void {
  if (trust.isGiven) process.emitWarning(`disabled the socket fast path: ${error}`)
  trust.isGiven = false
  socket.destroy()
}

/** A socket as libuv has it. */
type Handle = {
  /**
   * Returns an error's number, or 0. What cannot be sent at once is copied and queued, with `rest` to stand
   * for it. From Node 26 on `rest` is null, and what stands for it is returned when there is one.
   */
  writeLatin1String(rest: object | null, text: string): unknown
  readonly writeQueueSize: number
  /** Called when something came, with no word of how much, and at the end or an error. */
  onread: (...given: unknown[]) => unknown
  readonly bytesRead: number
  useUserBuffer(buffer: Buffer): void
}

const METHODS = ['writeLatin1String', 'onread', 'useUserBuffer']
const NUMBERS = ['writeQueueSize', 'bytesRead']

/** Null where it is otherwise than known. */
function handleOf(socket: Writable): Handle | null {
  // A TLS handle has the same methods, but takes only one write at a time.
  if (socket instanceof TLSSocket) return null
  const handle: unknown = Reflect.get(socket, '_handle')
  return isHandle(handle) ? handle : null
}

function isHandle(handle: unknown): handle is Handle {
  if (typeof handle !== 'object' || handle === null) return false
  const hasMethods = METHODS.every(name => typeof Reflect.get(handle, name) === 'function')
  return hasMethods && NUMBERS.every(name => typeof Reflect.get(handle, name) === 'number')
}

/** Makes what stands for the rest of a write, or null where Node does; null itself: neither is known. */
const makeRest = found(findRest)

function findRest(): (() => object | null) | null {
  const given: unknown[] = []
  const writeLatin1String = (rest: unknown): number => {
    given.push(rest)
    return 0
  }
  const handle = { writeLatin1String }
  const options: SocketConstructorOpts & { readonly handle: object } = { handle }
  new Socket({ ...options, readable: false, writable: true })
    .on('error', () => undefined)
    .write('x', 'latin1')
  const [rest] = given
  if (rest === null) return () => null
  return typeof rest === 'object' ? () => Reflect.construct(rest.constructor, []) : null
}

/**
 * Writes texts to one socket: where nothing waits in the stream, to what is behind it, as the stream would.
 * What is written to the stream meanwhile keeps its place. Whatever does not simply go well is the stream's.
 */
export class DirectWriter {
  private readonly socket: Writable
  /** Null: only the stream can write. */
  private readonly handle: Handle | null
  /** For all writes until one leaves something. */
  private rest: object | null = null
  /** The last write left something: it may be on its way yet. */
  private hasLeft = false

  /** `isTrusted`: by a trial, or for it. */
  constructor(socket: Writable, isTrusted = trust.isGiven) {
    this.socket = socket
    this.handle = isTrusted && makeRest !== null ? found(() => handleOf(socket)) : null
    if (this.handle !== null) this.rest = makeRest?.() ?? null
  }

  /** False: all is written to the stream. */
  get isDirect(): boolean {
    return this.handle !== null
  }

  /** False: it was closed, or will be when what it has is sent. */
  get isOpen(): boolean {
    return this.socket.writable
  }

  /** It has bytes that were not sent yet. */
  get isBehind(): boolean {
    // TLS reports a completed write one turn late, often after the client's next request has come.
    if (this.socket instanceof TLSSocket) return this.socket.writableNeedDrain
    if (this.hasLeft) this.hasLeft = (this.handle?.writeQueueSize ?? 0) > 0
    return this.hasLeft || this.socket.writableLength > 0
  }

  /**
   * `text`: characters of bytes (latin1). False: some of it was not sent yet. Only while the socket is open.
   */
  write(text: string): boolean {
    const { socket, handle } = this
    if (handle === null || socket.writableLength > 0) return this.writeToStream(text)
    try {
      return this.writeTo(handle, text)
    } catch (error) {
      distrust(socket, error)
      return false
    }
  }

  private writeTo(handle: Handle, text: string): boolean {
    const { socket, rest } = this
    const said = handle.writeLatin1String(rest, text)
    // The stream will meet the same error, and knows what follows from it.
    if (typeof said === 'number' && said !== 0) return this.writeToStream(text)
    if (handle.writeQueueSize === 0) return true
    this.hasLeft = true
    const left = typeof said === 'object' ? said : rest
    if (left === null) throw new Error('a partial write cannot be tracked')
    const oncomplete = (status: number): void => {
      if (status < 0) socket.destroy()
    }
    Object.assign(left, { oncomplete })
    if (left === rest) this.rest = makeRest?.() ?? null
    return false
  }

  private writeToStream(text: string): boolean {
    this.socket.write(text, 'latin1')
    return this.socket.writableLength === 0
  }
}

/** As much as Node reads at once. */
const BYTES = 64 * 1024
/** So many lengths have a view of their own. */
const VIEWS = 4 * 1024
const shared = Buffer.allocUnsafeSlow(BYTES)

/** Length → the buffer up to there: a view costs more to make than a small request to look through. */
const views: (Buffer | undefined)[] = new Array(VIEWS).fill(undefined)

function upTo(length: number): Buffer {
  if (length >= VIEWS) return shared.subarray(0, length)
  const view = views[length] ?? shared.subarray(0, length)
  views[length] = view
  return view
}

type Names = { readonly buffer: symbol; readonly callback: symbol; readonly next: symbol }

const names = found(findNames)

function findNames(): Names | null {
  const onread = { buffer: shared, callback: () => true }
  const options: SocketConstructorOpts & { readonly onread: typeof onread } = { onread }
  const socket = new Socket(options)
  const symbols = Object.getOwnPropertySymbols(socket)
  const holding = (value: unknown): symbol | undefined =>
    symbols.find(symbol => Reflect.get(socket, symbol) === value)
  const buffer = holding(onread.buffer)
  const callback = holding(onread.callback)
  const next = symbols.find(({ description }) => description === 'kBufferGen')
  return buffer && callback && next ? { buffer, callback, next } : null
}

/**
 * Reads many sockets into one buffer: for each read Node makes 64 KiB and gives back all but what came.
 * `net.Socket` can be told to use a buffer of its owner's (`onread`), but not by a server for the connections
 * it accepts. So what that option sets is set on them here, as found on a socket that was made with it.
 *
 * Calls `onBytes` with all that comes, in place of `data` events; the bytes are there until it returns.
 * Returns what makes them events again; until then the socket's own timeout sees nothing come.
 * Where that cannot be had, nothing is changed. `isTrusted`: by a trial, or for it.
 */
export function readShared(
  socket: Socket,
  onBytes: (bytes: Buffer) => void,
  isTrusted = trust.isGiven,
): () => void {
  // The trial is made without encryption.
  if (!isTrusted || socket instanceof TLSSocket) return unchanged
  try {
    const handle = handleOf(socket)
    if (names === null || handle === null) return unchanged
    return readHandle(socket, handle, names, onBytes)
  } catch (error) {
    distrust(socket, error)
    return unchanged
  }
}

function readHandle(
  socket: Socket,
  handle: Handle,
  { buffer, callback, next }: Names,
  onBytes: (bytes: Buffer) => void,
): () => void {
  if (Reflect.get(socket, buffer) !== shared) {
    Reflect.set(socket, buffer, shared)
    Reflect.set(socket, next, null)
    Reflect.set(socket, callback, (length: number) => socket.push(Buffer.from(upTo(length))))
    handle.useUserBuffer(shared)
  }
  const { onread } = handle
  let seen = handle.bytesRead
  const countNew = (): number | null => {
    try {
      return handle.bytesRead - seen
    } catch (error) {
      distrust(socket, error)
      return null
    }
  }
  handle.onread = (...given) => {
    const count = countNew()
    if (count === null) return
    if (count === 0) return onread.apply(handle, given)
    seen += count
    onBytes(upTo(count))
  }
  return () => {
    handle.onread = onread
  }
}

function unchanged(): void {}
