// Reads a plain request directly from a socket's bytes. A plain request is HTTP/1.1, arrives
// complete in one read, and has no header that affects framing or the connection. Nearly all load
// consists of such requests.
//
// This is not a full HTTP parser: whatever it declines goes to Node's. It may therefore be
// arbitrarily strict, but must never accept a request that Node would reject or read differently.
// Responses have the same bytes that Node would write.

import type { Socket } from 'node:net'
import { assert } from '../../base/assert.ts'
import { HEADERS_MAX } from '../../base/limits.ts'
import { peerAddress } from '../../process/address-families.ts'
import {
  byteLength,
  EMPTY,
  Exchange,
  type ExchangeShared,
  type HttpResponse,
  headerLines,
  isEventStream,
  statusLine,
} from '../exchange.ts'
import { KEEP_ALIVE_MS, PLAIN_HEAD_BYTES_MAX, PLAIN_TEXT_BYTES_MAX } from '../gate/bounds.ts'
import type { Problem } from '../gate/problem.ts'
import { isHost } from '../gate/target.ts'
import { Body, CHUNK_BYTES } from '../responses/body.ts'

/** The part of a request between target and body. It rarely changes within a connection. */
export type PlainHead = {
  /** As received, from the space before the version to the empty line. */
  readonly text: string
  /** Names in lower case → values. */
  readonly fields: ReadonlyMap<string, string>
  readonly bodyLength: number
}

/** The connection that a request arrived on. */
export interface PlainChannel {
  readonly socket: Socket
  readonly shared: ExchangeShared
  /** Queues a small response. `text` has one character per byte. */
  sendSoon(text: string): void
  send(head: string, body: string | Uint8Array): void
  /** Sends a body in chunks, as fast as the client reads. */
  sendLarge(head: string, body: string | Uint8Array | Body, exchange: Exchange): void
}

/** Returns null if Node must parse the request. `known` is an earlier head, reused if identical. */
export function readPlainRequest(
  channel: PlainChannel,
  bytes: Buffer,
  known: PlainHead | null,
): PlainExchange | null {
  const targetAt = endOfWord(bytes, 0) + 1
  const headAt = endOfWord(bytes, targetAt)
  if (bytes[targetAt - 1] !== SPACE || headAt > PLAIN_HEAD_BYTES_MAX) return null
  const isKnown =
    known !== null && bytes.toString('latin1', headAt, headAt + known.text.length) === known.text
  const head = isKnown ? known : readHead(bytes, headAt)
  if (head === null) return null
  const bodyAt = headAt + head.text.length
  if (bodyAt + head.bodyLength !== bytes.length) return null
  const text = bytes.toString('latin1', 0, headAt)
  const [method, target] = [text.slice(0, targetAt - 1), text.slice(targetAt)]
  const body = head.bodyLength === 0 ? EMPTY : bytes.subarray(bodyAt)
  return new PlainExchange(channel, { method, target, head, body })
}

/** Position of the first byte from `at` on that is not visible ASCII. */
function endOfWord(bytes: Buffer, at: number): number {
  let end = at
  for (let byte = bytes[end] ?? 0; byte > SPACE && byte < DELETE; byte = bytes[end] ?? 0) end += 1
  return end
}

const [SPACE, DELETE] = [0x20, 0x7f]
const HEAD = /^ HTTP\/1\.1\r\n(?:[\w!#$%&'*+.^`|~-]+:[ -~]*\r\n)+\r\n$/
const LENGTH = /^(?:0|[1-9]\d{0,7})$/
/** Headers that change the framing or the connection's state. Such requests are left to Node. */
const FALLBACK_HEADERS = [
  'transfer-encoding',
  'expect',
  'upgrade',
  'proxy-connection',
  'trailer',
  'te',
]

function readHead(bytes: Buffer, at: number): PlainHead | null {
  const end = bytes.indexOf('\r\n\r\n', at, 'latin1') + 4
  if (end < 4 || end > PLAIN_HEAD_BYTES_MAX) return null
  const text = bytes.toString('latin1', at, end)
  if (!HEAD.test(text)) return null
  const fields = fieldsOf(text)
  if (fields === null || FALLBACK_HEADERS.some(name => fields.has(name))) return null
  const host = fields.get('host')
  if (host === undefined || !isHost(host)) return null
  if ((fields.get('connection') ?? 'keep-alive').toLowerCase() !== 'keep-alive') return null
  const length = fields.get('content-length') ?? '0'
  return LENGTH.test(length) ? { text, fields, bodyLength: Number(length) } : null
}

/** Returns null if a header is repeated, since the meaning of that depends on the header. */
function fieldsOf(text: string): ReadonlyMap<string, string> | null {
  const fields = new Map<string, string>()
  let at = text.indexOf('\r\n') + 2
  for (let end = text.indexOf('\r\n', at); end > at; end = text.indexOf('\r\n', at)) {
    const colon = text.indexOf(':', at)
    const name = text.slice(at, colon).toLowerCase()
    if (fields.has(name) || fields.size === HEADERS_MAX) return null
    fields.set(name, text.slice(colon + 1, end).trim())
    at = end + 2
  }
  return fields
}

type Received = {
  readonly method: string
  readonly target: string
  readonly head: PlainHead
  readonly body: Buffer
}

/**
 * The exchange of a plain request. It does not validate response headers, so it may serve only
 * routes marked `isHot`, whose headers are known to contain no line breaks.
 */
export class PlainExchange extends Exchange {
  readonly head: PlainHead
  private readonly channel: PlainChannel
  private readonly body: Buffer
  private hasResponded = false

  constructor(channel: PlainChannel, { method, target, head, body }: Received) {
    super(channel.shared, method, target)
    this.channel = channel
    this.head = head
    this.body = body
  }

  get connection(): Socket {
    return this.channel.socket
  }

  protected get socketAddress(): string {
    return peerAddress(this.channel.socket) ?? ''
  }

  get isClientGone(): boolean {
    return !this.channel.socket.writable
  }

  header(name: string): string | undefined {
    return this.head.fields.get(name)
  }

  readBody(bytesMax: number, done: (body: Buffer | Problem) => void): void {
    const { length } = this.body
    const rejection = length === 0 ? null : this.bodyProblem(length, bytesMax)
    if (rejection !== null) return done(rejection)
    this.chargeBody(length)
    done(this.body)
  }

  protected send(response: HttpResponse): void {
    const { body } = response
    assert(!isEventStream(body), 'hot routes answer at once')
    if (this.hasResponded) return
    this.hasResponded = true
    const length = byteLength(body)
    this.end(response, length)
    // On an API port the exchange belongs to a replica, but the connection is the port's.
    const head = headOf(response, length, this.channel.shared.isClosing)
    if (body === null) this.channel.sendSoon(head)
    else if (body instanceof Body || length > CHUNK_BYTES) this.channel.sendLarge(head, body, this)
    else if (length > PLAIN_TEXT_BYTES_MAX) this.channel.send(head, body)
    else if (typeof body !== 'string') this.channel.sendSoon(head + textOf(body))
    // ASCII needs no encoding. That keeps the refusals of an overloaded node cheap.
    else if (length === body.length) this.channel.sendSoon(head + body)
    else this.channel.send(head, body)
  }
}

/** Formats the status line, the headers in Node's order, and the empty line. */
function headOf(response: HttpResponse, length: number, isLast: boolean): string {
  const { status, common, headers, body } = response
  let text = `${statusLine(status)}${common?.text ?? ''}${headerLines(headers)}`
  if (body !== null || (status !== 204 && status !== 304)) text += `Content-Length: ${length}\r\n`
  closingHeaders ??= newClosingHeaders()
  return text + (isLast ? closingHeaders.last : closingHeaders.keepAlive)
}

const LAST = 'Connection: close\r\n\r\n'
const KEEP_ALIVE = `Connection: keep-alive\r\nKeep-Alive: timeout=${KEEP_ALIVE_MS / 1000}\r\n\r\n`

/**
 * Caches the Date and Connection headers that end every response head. The cache is cleared when
 * the second in the date changes.
 */
let closingHeaders: ReturnType<typeof newClosingHeaders> | null = null

function newClosingHeaders() {
  const wallMs = Date.now()
  const forget = (): void => {
    closingHeaders = null
  }
  setTimeout(forget, 1000 - (wallMs % 1000)).unref()
  const date = `Date: ${new Date(wallMs).toUTCString()}\r\n`
  return { last: date + LAST, keepAlive: date + KEEP_ALIVE }
}

function textOf(bytes: Uint8Array): string {
  const { buffer, byteOffset, length } = bytes
  const whole = Buffer.isBuffer(bytes) ? bytes : Buffer.from(buffer, byteOffset, length)
  return whole.toString('latin1')
}
