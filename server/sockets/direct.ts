// The socket fast path: reads and writes that bypass Node's streams. Their queues, request objects
// and callbacks add a fifth to the system call of a small response, and a tenth to the time of a
// small request. The fast path relies on undocumented internals that a version of Node may change.
// It is therefore off until a self-test with real sockets has passed in this process (trial.ts). If
// it ever throws later, that connection is closed and the fast path is turned off.

import { Socket, type SocketConstructorOpts } from 'node:net'
import type { Writable } from 'node:stream'
import { TLSSocket } from 'node:tls'

/** With this variable set to `off`, only Node's documented interfaces are used. */
export const SWITCH = 'SHARDGLASS_DIRECT_SOCKETS'

/** Whether the fast path is enabled in this process. A change applies to new connections. */
export const trust = { isGiven: false }

/** Runs an inspection of Node's internals. Null if they are not as expected, or if it throws. */
function inspected<T>(inspect: () => T | null): T | null {
  try {
    return inspect()
  } catch {
    return null
  }
}

/**
 * Turns the fast path off after an exception. It is unknown how much was read or written, so the
 * connection is closed and its client retries.
 */
function disableFastPath(socket: Socket | Writable, error: unknown): void {
  if (trust.isGiven) process.emitWarning(`disabled the socket fast path: ${error}`)
  trust.isGiven = false
  socket.destroy()
}

/** The libuv handle behind a socket. */
type Handle = {
  /**
   * Returns an error number, or 0. Bytes that cannot be sent at once are copied and queued, tracked
   * by the write request `request`. From Node 26 on, `request` is null, and Node returns a write
   * request of its own if it queues bytes.
   */
  writeLatin1String(request: object | null, text: string): unknown
  readonly writeQueueSize: number
  /** Called when bytes arrive (without their count), at the end of the stream, and on errors. */
  onread: (...given: unknown[]) => unknown
  readonly bytesRead: number
  useUserBuffer(buffer: Buffer): void
}

const METHODS = ['writeLatin1String', 'onread', 'useUserBuffer']
const NUMBERS = ['writeQueueSize', 'bytesRead']

/** Returns the socket's libuv handle, or null if it does not have the expected shape. */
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

/**
 * A function that returns the `request` argument for `writeLatin1String`: a new write request, or
 * null on Node versions that create their own. The constant is null if Node behaves in neither way.
 */
const makeWriteRequest = inspected(findWriteRequest)

function findWriteRequest(): (() => object | null) | null {
  const given: unknown[] = []
  const writeLatin1String = (request: unknown): number => {
    given.push(request)
    return 0
  }
  const handle = { writeLatin1String }
  const options: SocketConstructorOpts & { readonly handle: object } = { handle }
  new Socket({ ...options, readable: false, writable: true })
    .on('error', () => undefined)
    .write('x', 'latin1')
  const [request] = given
  if (request === null) return () => null
  return typeof request === 'object' ? () => Reflect.construct(request.constructor, []) : null
}

/**
 * Writes strings to one socket, directly to its handle while the stream has nothing queued. Order
 * with writes to the stream is preserved. Errors are left to the stream.
 */
export class DirectWriter {
  private readonly socket: Writable
  /** Null if only the stream can be used. */
  private readonly handle: Handle | null
  /** The write request. It is reused until a write is partial and Node keeps it. */
  private request: object | null = null
  /** Whether the last write was partial, so that bytes may still be queued. */
  private wasPartial = false

  /** `isTrusted` enables direct writes. The self-test passes true, before it has a verdict. */
  constructor(socket: Writable, isTrusted = trust.isGiven) {
    this.socket = socket
    this.handle = isTrusted && makeWriteRequest !== null ? inspected(() => handleOf(socket)) : null
    if (this.handle !== null) this.request = makeWriteRequest?.() ?? null
  }

  /** False if all writes go through the stream. */
  get isDirect(): boolean {
    return this.handle !== null
  }

  /** False once the socket is closed, or will close after sending its queue. */
  get isOpen(): boolean {
    return this.socket.writable
  }

  /** Whether the socket has unsent bytes. */
  get isBehind(): boolean {
    // TLS reports a completed write one turn late, often after the client's next request has come.
    if (this.socket instanceof TLSSocket) return this.socket.writableNeedDrain
    if (this.wasPartial) this.wasPartial = (this.handle?.writeQueueSize ?? 0) > 0
    return this.wasPartial || this.socket.writableLength > 0
  }

  /**
   * Writes `text` as latin1, one byte per character. Returns false if some bytes are still unsent.
   * The socket must be open.
   */
  write(text: string): boolean {
    const { socket, handle } = this
    if (handle === null || socket.writableLength > 0) return this.writeToStream(text)
    try {
      return this.writeTo(handle, text)
    } catch (error) {
      disableFastPath(socket, error)
      return false
    }
  }

  private writeTo(handle: Handle, text: string): boolean {
    const { socket, request } = this
    const result = handle.writeLatin1String(request, text)
    // The stream will get the same error, and handles it.
    if (typeof result === 'number' && result !== 0) return this.writeToStream(text)
    if (handle.writeQueueSize === 0) return true
    this.wasPartial = true
    const pending = typeof result === 'object' ? result : request
    if (pending === null) throw new Error('a partial write cannot be tracked')
    const oncomplete = (status: number): void => {
      if (status < 0) socket.destroy()
    }
    Object.assign(pending, { oncomplete })
    if (pending === request) this.request = makeWriteRequest?.() ?? null
    return false
  }

  private writeToStream(text: string): boolean {
    this.socket.write(text, 'latin1')
    return this.socket.writableLength === 0
  }
}

/** The size of Node's own reads. */
const READ_BUFFER_BYTES = 64 * 1024
/** Views of the shared buffer are cached for lengths below this. */
const CACHED_VIEWS = 4 * 1024
const shared = Buffer.allocUnsafeSlow(READ_BUFFER_BYTES)

/**
 * Length → the buffer's prefix of that length. Creating a view costs more than parsing a small
 * request.
 */
const views: (Buffer | undefined)[] = new Array(CACHED_VIEWS).fill(undefined)

function sharedPrefix(length: number): Buffer {
  if (length >= CACHED_VIEWS) return shared.subarray(0, length)
  const view = views[length] ?? shared.subarray(0, length)
  views[length] = view
  return view
}

type OnreadSymbols = { readonly buffer: symbol; readonly callback: symbol; readonly next: symbol }

const onreadSymbols = inspected(findSymbols)

function findSymbols(): OnreadSymbols | null {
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
 * Reads the socket into a buffer that all sockets share. By default Node allocates 64 KiB per read.
 * `net.Socket` can use its owner's buffer (the option `onread`), but a server cannot set that for
 * accepted connections. This function sets the same internal fields, found on a socket that was
 * created with the option.
 *
 * Calls `onBytes` in place of `data` events. The bytes are valid only until it returns, and the
 * socket's timeout sees no activity. Returns a function that restores `data` events. Changes
 * nothing if the fast path is unavailable. `isTrusted`: the self-test has passed, or is the caller.
 */
export function readShared(
  socket: Socket,
  onBytes: (bytes: Buffer) => void,
  isTrusted = trust.isGiven,
): () => void {
  // The self-test does not cover TLS.
  if (!isTrusted || socket instanceof TLSSocket) return unchanged
  try {
    const handle = handleOf(socket)
    if (onreadSymbols === null || handle === null) return unchanged
    return readHandle(socket, handle, onreadSymbols, onBytes)
  } catch (error) {
    disableFastPath(socket, error)
    return unchanged
  }
}

function readHandle(
  socket: Socket,
  handle: Handle,
  { buffer, callback, next }: OnreadSymbols,
  onBytes: (bytes: Buffer) => void,
): () => void {
  if (Reflect.get(socket, buffer) !== shared) {
    Reflect.set(socket, buffer, shared)
    Reflect.set(socket, next, null)
    Reflect.set(socket, callback, (length: number) =>
      socket.push(Buffer.from(sharedPrefix(length))),
    )
    handle.useUserBuffer(shared)
  }
  const { onread } = handle
  let seen = handle.bytesRead
  const countNew = (): number | null => {
    try {
      return handle.bytesRead - seen
    } catch (error) {
      disableFastPath(socket, error)
      return null
    }
  }
  handle.onread = (...given) => {
    const count = countNew()
    if (count === null) return
    if (count === 0) return onread.apply(handle, given)
    seen += count
    onBytes(sharedPrefix(count))
  }
  return () => {
    handle.onread = onread
  }
}

function unchanged(): void {}
