// The self-test that enables the socket fast path (direct.ts). The process connects to itself, and
// echoes bytes through the fast path: small writes, large ones, and writes under backpressure.
// Every byte must come back, and Node's HTTP parser must then be able to take over the connection.

import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, Socket, type SocketConstructorOpts } from 'node:net'
import { BOOLEAN_WORDS, parseBoolean } from '../base/boolean.ts'
import { DirectWriter, readShared, SWITCH, trust } from './direct.ts'

/**
 * The result of the self-test. `trusted`: it passed. `off`: the operator disabled the fast path.
 * `undecided`: it timed out, which may be a fault or just a stalled machine.
 */
export type Verdict =
  | { readonly type: 'trusted' | 'off' | 'undecided' }
  | { readonly type: 'failed'; why: string }

/** The test's timeout. It normally takes 10 ms, but many starting processes may share a CPU. */
const TRIAL_MS = 5_000
/** The pause before a test that timed out is repeated. It doubles each time. */
const RETRY_MS = 1_000
const RETRY_MS_MAX = 3_600_000
const LENGTHS = [1, 300, 5_000, 100_000]
/**
 * Writes of this size are repeated until backpressure shows. No operating system buffers as many as
 * LARGE_WRITES_MAX of them.
 */
const LARGE_WRITE_BYTES = 1024 * 1024
const LARGE_WRITES_MAX = 1_000
const RESPONSE = /^HTTP\/1.1 200 .*\r\n\r\n\/trial$/s
const PERIOD = 251
const PATTERN = Buffer.from(Array.from({ length: PERIOD }, (_, at) => at))

let verdict: Promise<Verdict> | null = null

/**
 * Runs the self-test once per process, and resolves to its verdict. An undecided test is repeated
 * in the background. Until a test has passed, only Node's documented interfaces are used.
 */
export function trySockets(trialMs = TRIAL_MS): Promise<Verdict> {
  const attempt = async (retryMs: number): Promise<Verdict> => {
    const found = await testFastPath(trialMs)
    if (found.type === 'undecided') {
      setTimeout(() => attempt(Math.min(2 * retryMs, RETRY_MS_MAX)), retryMs).unref()
    }
    return found
  }
  verdict ??= attempt(RETRY_MS)
  return verdict
}

export async function testFastPath(trialMs = TRIAL_MS): Promise<Verdict> {
  const isWanted = parseBoolean(process.env[SWITCH]?.trim() || 'on')
  if (isWanted === null) return { type: 'failed', why: `${SWITCH} must be ${BOOLEAN_WORDS}` }
  if (!isWanted) return { type: 'off' }
  const open: Socket[] = []
  let timer: NodeJS.Timeout | undefined
  try {
    const hasPassed = await new Promise<boolean>((resolve, reject) => {
      timer = setTimeout(() => resolve(false), trialMs)
      runTrial(open, reject).then(() => resolve(true), reject)
    })
    if (!hasPassed) return { type: 'undecided' }
    trust.isGiven = true
    return { type: 'trusted' }
  } catch (error) {
    return { type: 'failed', why: error instanceof Error ? error.message : String(error) }
  } finally {
    clearTimeout(timer)
    for (const socket of open) socket.destroy()
  }
}

type Fail = (why: Error) => void

/**
 * Runs the test, and adds its sockets to `open`. Event listeners report errors through `fail`,
 * because nothing would catch their exceptions.
 */
async function runTrial(open: Socket[], fail: Fail): Promise<void> {
  const near = new Client(fail)
  const far = await connected(near, open, fail)
  let writer = new DirectWriter(far, true)
  if (!writer.isDirect) throw new Error('direct writes are unavailable')
  let onBytes = (bytes: Buffer): unknown => writer.write(bytes.toString('latin1'))
  const onEvent = (): void => fail(new Error('bytes came as events'))
  far.on('data', onEvent)
  const readByEvents = readShared(far, bytes => onBytes(bytes), true)
  for (const length of LENGTHS) {
    near.socket.write(near.next(length))
    await near.hasAll()
  }
  near.socket.pause()
  for (let count = 0; writer.write(near.next(LARGE_WRITE_BYTES).toString('latin1')); count++) {
    if (count === LARGE_WRITES_MAX) throw new Error('backpressure is not detected')
    // Use a new writer each time. A writer that failed to notice a partial write would reuse a
    // pending write request, and Node would abort.
    writer = new DirectWriter(far, true)
  }
  writer.write(near.next(1).toString('latin1'))
  near.socket.resume()
  await near.hasAll()
  while (writer.isBehind) await new Promise(setImmediate)
  onBytes = bytes => {
    readByEvents()
    far.off('data', onEvent).pause()
    far.unshift(Buffer.from(bytes))
    giveToNode(far)
    far.resume()
    near.socket.write('Connection: close\r\n\r\n')
  }
  near.isUsingHttp = true
  near.socket.write('GET /trial HTTP/1.1\r\nHost: here\r\n')
  await once(near.socket, 'end')
  if (!RESPONSE.test(near.response)) throw new Error('Node cannot take over')
}

/** The test's client. Sends a byte pattern that repeats after `PERIOD`, and checks the echo. */
class Client {
  readonly socket: Socket
  isUsingHttp = false
  response = ''
  private readonly bytes = Buffer.alloc(PERIOD + LARGE_WRITE_BYTES, PATTERN)
  private sent = 0
  private seen = 0
  private onAll: () => void = () => undefined

  constructor(fail: Fail) {
    const callback = (length: number, buffer: Uint8Array): boolean => {
      const isRight = this.isRight(Buffer.from(buffer.buffer, 0, length))
      if (!isRight) fail(new Error('other bytes arrived'))
      if (this.seen >= this.sent) this.onAll()
      return true
    }
    const onread = { buffer: Buffer.allocUnsafeSlow(64 * 1024), callback }
    const options: SocketConstructorOpts & { readonly onread: typeof onread } = { onread }
    this.socket = new Socket(options)
  }

  next(length: number): Buffer {
    const at = this.sent % PERIOD
    this.sent += length
    return this.bytes.subarray(at, at + length)
  }

  async hasAll(): Promise<void> {
    if (this.seen < this.sent) await new Promise<void>(resolve => (this.onAll = resolve))
  }

  private isRight(bytes: Buffer): boolean {
    if (this.isUsingHttp) {
      this.response += bytes.toString('latin1')
      return true
    }
    const at = this.seen % PERIOD
    this.seen += bytes.length
    return bytes.equals(this.bytes.subarray(at, at + bytes.length))
  }
}

function giveToNode(socket: Socket): void {
  const server = createHttpServer((request, response) => {
    const body = request.url ?? ''
    response.setHeader('Content-Length', body.length).end(body)
  })
  server.emit('connection', socket)
}

/** Connects the client over loopback, and returns the server's end. */
async function connected(near: Client, open: Socket[], fail: Fail): Promise<Socket> {
  const { socket } = near
  const onClose = (): void => {
    if (!near.isUsingHttp) fail(new Error('the connection ended'))
  }
  const server = createServer({ noDelay: true })
  try {
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    open.push(socket.on('error', fail).connect({ port, host: '127.0.0.1', noDelay: true }))
    const [[far]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')])
    open.push(far.on('error', fail))
    for (const each of open) each.on('close', onClose)
    return far
  } finally {
    server.close()
  }
}
