// Sends one OTLP/HTTP request and interprets the response as the specification requires: only 429,
// 502, 503 and 504 are retried, after `Retry-After` if given, and 200 may be a partial success.

import type { Agent, IncomingMessage } from 'node:http'
import { gunzipSync } from 'node:zlib'
import { isRecord } from '../../base/json.ts'
import { requestFor } from '../../client/connection/connect.ts'
import { explainTls } from '../../client/connection/tls-error.ts'
import type { Sent } from '../traces/span-export.ts'
import { ProtobufReader } from './protobuf.ts'

export type OtlpRequest = {
  readonly url: string
  readonly agent: Agent
  /** The request's headers, which must include Content-Type. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  /** The deadline for the whole exchange, including the response. */
  readonly timeoutMs: number
  readonly onHeaders?: (headers: IncomingMessage['headers']) => void
}

/** The size at which reading a response stops. */
const ANSWER_BYTES_MAX = 64 * 1024
/** Caps the receiver's `Retry-After`. */
const RETRY_AFTER_MS_MAX = 3_600_000
const REASON_LENGTH_MAX = 300

/**
 * Posts a batch of spans. The promise never rejects. Redirects are not followed, since headers with
 * secrets would be sent along.
 */
export function postSpans(options: OtlpRequest): Promise<Sent> {
  const { url, agent, body, timeoutMs } = options
  const headers = { ...options.headers, 'Content-Length': String(body.byteLength) }
  const sent = new Promise<Sent>(resolve => {
    const outgoing = requestFor(new URL(url))(url, { method: 'POST', agent, headers })
    let answer: HttpResponse | null = null
    /**
     * Aborts the request. If a status has arrived, it decides the outcome without the rest of the
     * body.
     */
    const end = (reason: string): void => {
      clearTimeout(deadline)
      const isSilent = outgoing.socket?.connecting === false
      resolve(
        answer === null ? { type: 'away', reason, isSilent, retryMs: null } : outcomeOf(answer),
      )
      outgoing.destroy()
    }
    const deadline = setTimeout(() => end(`no response in ${timeoutMs / 1000} s`), timeoutMs)
    outgoing.on('error', error => {
      const { code, message }: NodeJS.ErrnoException = explainTls(error)
      end(code ?? message)
    })
    outgoing.on('response', response => {
      options.onHeaders?.(response.headers)
      answer = { response, body: Buffer.alloc(0) }
      const parts: Buffer[] = []
      response.on('data', (part: Buffer) => {
        parts.push(part)
        answer = { response, body: Buffer.concat(parts) }
        if (answer.body.length > ANSWER_BYTES_MAX) end('too long')
      })
      response.on('error', error => end(error.message))
      response.on('end', () => {
        clearTimeout(deadline)
        if (answer !== null) resolve(outcomeOf(answer))
      })
    })
    outgoing.end(body)
  })
  return sent.catch(error => ({ type: 'refused', reason: `request failed: ${error}` }))
}

type HttpResponse = { readonly response: IncomingMessage; readonly body: Buffer }

function outcomeOf(answer: HttpResponse): Sent {
  const { statusCode: status = 0, statusMessage = '', headers } = answer.response
  const parsed = messageOf(answer)
  if (status >= 200 && status < 300) return parsed
  const text = parsed.reason === '' ? statusMessage : parsed.reason
  const to = headers.location === undefined ? '' : `, redirecting to ${headers.location}`
  const reason = `${status} ${text}${to}`.slice(0, REASON_LENGTH_MAX)
  if (![429, 502, 503, 504].includes(status)) return { type: 'refused', reason }
  const retryMs = retryAfterMs(headers['retry-after'], Date.now())
  return { type: 'away', reason, isSilent: false, retryMs }
}

/** Parses `Retry-After` as seconds or a date. Returns null if it is neither. */
export function retryAfterMs(value: string | undefined, nowMs: number): number | null {
  if (value === undefined) return null
  const ms = /^\s*\d+\s*$/.test(value) ? Number(value) * 1000 : Date.parse(value) - nowMs
  return Number.isNaN(ms) ? null : Math.min(Math.max(ms, 0), RETRY_AFTER_MS_MAX)
}

type Accepted = Extract<Sent, { readonly type: 'sent' }>
const ALL_ACCEPTED: Accepted = { type: 'sent', rejected: 0, reason: '' }

/**
 * Reads the number of rejected spans and the message from an ExportTraceServiceResponse or a
 * Status.
 */
function messageOf({ response, body }: HttpResponse): Accepted {
  const { 'content-type': type = '', 'content-encoding': coding } = response.headers
  if (body.length === 0) return ALL_ACCEPTED
  const isSuccess = (response.statusCode ?? 0) < 300
  try {
    const plain = coding === 'gzip' ? gunzipSync(body, { maxOutputLength: ANSWER_BYTES_MAX }) : body
    if (/^application\/json\b/i.test(type)) return fromJson(JSON.parse(plain.toString()))
    if (/^application\/problem\+json\b/i.test(type)) {
      return { ...ALL_ACCEPTED, reason: String(JSON.parse(plain.toString()).detail ?? '') }
    }
    if (/^application\/x-protobuf\b/i.test(type)) return fromProtobuf(plain, isSuccess)
  } catch {
    // An unreadable body is handled below, like one of an unknown type.
  }
  return isSuccess
    ? { ...ALL_ACCEPTED, reason: 'the response is not OTLP: is it a collector?' }
    : ALL_ACCEPTED
}

function fromJson(answer: unknown): Accepted {
  const message = isRecord(answer) ? answer : {}
  const { partialSuccess: part } = message
  if (!isRecord(part)) return { ...ALL_ACCEPTED, reason: String(message.message ?? '') }
  const { rejectedSpans = 0, errorMessage = '' } = part
  return { type: 'sent', rejected: Number(rejectedSpans) || 0, reason: String(errorMessage) }
}

/**
 * Parses a protobuf response. An error (a Status) has its message in field 2; a success has its
 * partial result in field 1.
 */
function fromProtobuf(body: Buffer, isSuccess: boolean): Accepted {
  const reader = new ProtobufReader(body)
  let accepted = ALL_ACCEPTED
  while (reader.next()) {
    if (isSuccess && reader.field === 1) {
      const outer = reader.enter()
      accepted = partOf(reader)
      reader.leave(outer)
    } else if (!isSuccess && reader.field === 2)
      accepted = { ...ALL_ACCEPTED, reason: reader.text() }
    else reader.skip()
  }
  return accepted
}

function partOf(reader: ProtobufReader): Accepted {
  let [rejected, reason] = [0, '']
  while (reader.next()) {
    if (reader.field === 1) rejected = reader.unsigned()
    else if (reader.field === 2) reason = reader.text()
    else reader.skip()
  }
  return { type: 'sent', rejected, reason }
}
