// Single HTTP requests to S3 or STS. They have connections of their own, since the cluster's carry
// its token and trust only its CA. Redirects are not followed.

import { Agent, type IncomingMessage, request } from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import { givenPath } from '../../../server/process/invocation.ts'
import { readCertificates, toPem } from '../../../server/tls/certificates.ts'
import { BucketError, errorOf } from './bucket-error.ts'
import { elementsIn, textIn } from './xml.ts'

/** A request fails after this time without a byte, which leaves a retry within a journal's life. */
const SILENCE_MS = 30_000
/** A page of 1,000 of the longest keys, all escaped, is smaller than this. */
const TEXT_BYTES_MAX = 8 * 1024 * 1024

/** The `reason` of a BucketError for a certificate from a CA that is not trusted. */
export const UNKNOWN_CA = 'UnknownCa'

export type HttpRequest = {
  readonly method: string
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  readonly signal: AbortSignal | undefined
  /** Whether the caller reads the body of a success from `stream`. */
  readonly isStreamed?: boolean | undefined
  /** What no message may show. */
  readonly secrets: readonly string[]
}

export type Reply = { readonly stream: IncomingMessage; readonly text: string }

export class Transport {
  private readonly plain = new Agent({ keepAlive: true })
  private readonly secure: TlsAgent
  /** The last response's Date minus `performance.now()`; null before the first. */
  private clockOrigin: number | null = null

  constructor(caFile: string | undefined) {
    this.secure = new TlsAgent({ keepAlive: true, ...(caFile && { ca: readCas(caFile) }) })
  }

  /** The server's time in ms since 1970, up to a second behind; null before its first response. */
  get serverTime(): number | null {
    return this.clockOrigin === null ? null : this.clockOrigin + performance.now()
  }

  /** Resolves to a success, or rejects with a BucketError. */
  async send(call: HttpRequest): Promise<Reply> {
    const reply = await this.exchange(call).catch(cause => {
      throw unreachable(call.url, cause)
    })
    const { stream, text } = reply
    const status = stream.statusCode ?? 0
    // The completion of an upload and a bulk deletion report their failures under status 200.
    if (status < 300 && elementsIn(text, 'Error').length === 0) return reply
    const region = String(stream.headers['x-amz-bucket-region'] ?? textIn(text, 'Region'))
    const isDenied = textIn(text, 'Code') === 'AccessDenied'
    throw errorOf({ status: isDenied ? 403 : status, text, region }, call.url, call.secrets)
  }

  private async exchange({
    method,
    url,
    headers,
    body,
    signal,
    isStreamed,
  }: HttpRequest): Promise<Reply> {
    const agent = url.protocol === 'https:' ? this.secure : this.plain
    const sent = request(url, { method, headers, agent, signal, timeout: SILENCE_MS })
    sent.on('timeout', () => sent.destroy(new Error(`silent for ${SILENCE_MS / 1000} s`)))
    const stream = await new Promise<IncomingMessage>((resolve, reject) => {
      sent.on('response', resolve).on('error', reject).end(body)
    })
    const date = Date.parse(stream.headers.date ?? '')
    if (!Number.isNaN(date)) this.clockOrigin = date - performance.now()
    if (isStreamed && (stream.statusCode ?? 0) < 300) return { stream, text: '' }
    const text = await textOf(stream)
    // A server may refuse a part before it has read it. The caller will reuse the part's buffer.
    if (!sent.writableFinished) sent.destroy()
    return { stream, text }
  }
}

async function textOf(stream: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of stream) {
    bytes += chunk.length
    if (bytes > TEXT_BYTES_MAX) throw new Error('the response is too large')
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

function unreachable({ origin }: URL, cause: NodeJS.ErrnoException): BucketError {
  const { code = '', message } = cause
  if (/CERT|UNABLE_TO_VERIFY/.test(code)) {
    const isCaUnknown = /SELF_SIGNED|UNABLE_TO/.test(code)
    const advice = isCaUnknown ? '; give its CA with AWS_CA_BUNDLE' : ''
    return new BucketError('bucket-refused', `${origin} is not trusted: ${message}${advice}`, {
      cause,
      ...(isCaUnknown && { reason: UNKNOWN_CA }),
    })
  }
  const detail = code === 'EPROTO' ? 'the TLS handshake failed; is it http://?' : message || code
  return new BucketError('bucket-unavailable', `no response from ${origin}: ${detail}`, { cause })
}

function readCas(path: string): ReturnType<typeof toPem> {
  try {
    return toPem(readCertificates(givenPath(path)))
  } catch (cause) {
    throw new RangeError(`AWS_CA_BUNDLE: ${cause instanceof Error ? cause.message : cause}`, {
      cause,
    })
  }
}
