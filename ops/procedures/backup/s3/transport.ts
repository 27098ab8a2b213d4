// Carries the SDK's requests to S3 and STS. They have connections of their own, since the cluster's
// carry its token and trust only its CA.

import type { ClientRequest, IncomingMessage } from 'node:http'
import { Agent } from 'node:https'
import { NodeHttpHandler } from '@smithy/node-http-handler'
import { HttpsProxyAgent } from 'https-proxy-agent'
import { getProxyForUrl } from 'proxy-from-env'
import { givenPath } from '../../../../server/process/invocation.ts'
import { readCertificates, toPem } from '../../../../server/tls/certificates.ts'
import { unreachable } from './bucket-error.ts'

/** A request fails after this time without a byte, which leaves a retry within a journal's life. */
const SILENCE_MS = 30_000
/** A page of 1,000 of the longest keys, all escaped, is smaller than this. */
const TEXT_BYTES_MAX = 8 * 1024 * 1024

type Handle = NodeHttpHandler['handle']

export class Transport {
  /** By origin, since NO_PROXY may exempt S3 and not STS. */
  private readonly handlers = new Map<string, NodeHttpHandler>()
  private readonly ca: string | undefined
  /** The last response's Date minus `performance.now()`; null before the first. */
  private clockOrigin: number | null = null

  constructor(caFile: string | undefined) {
    this.ca = caFile && readCas(caFile)
  }

  /** The server's time in ms since 1970, up to a second behind; null before its first response. */
  get serverTime(): number | null {
    return this.clockOrigin === null ? null : this.clockOrigin + performance.now()
  }

  /** Adds `origin` to the response, for messages. Rejects with a BucketError if there is none. */
  readonly handle: Handle = async (request, options) => {
    const { protocol, hostname, port, query } = request
    const origin = `${protocol}//${hostname}${port ? `:${port}` : ''}`
    const proxy = protocol === 'https:' ? getProxyForUrl(origin) : ''
    const handler = this.handlers.getOrInsertComputed(origin, () => this.handlerFor(proxy))
    try {
      const { response } = await handler.handle(request, options)
      const date = Date.parse(response.headers.date ?? '')
      if (!Number.isNaN(date)) this.clockOrigin = date - performance.now()
      const isDownload = query['x-id'] === 'GetObject' && response.statusCode < 300
      const body = isDownload ? response.body : await bodyOf(response.body)
      return { response: Object.assign(response, { body, origin: routeOf(origin, proxy) }) }
    } catch (cause) {
      throw unreachable(routeOf(origin, proxy), cause as Error)
    }
  }

  private handlerFor(proxy: string): NodeHttpHandler {
    if (proxy !== '' && !(/^https?:/.test(proxy) && URL.canParse(proxy)))
      throw new RangeError('HTTPS_PROXY must be http(s)://HOST[:PORT]')
    // The handler's deadlines do not close a connection to a silent proxy.
    const options = { keepAlive: true, ca: this.ca, timeout: SILENCE_MS }
    const httpsAgent = proxy === '' ? new Agent(options) : new HttpsProxyAgent(proxy, options)
    // A proxy's agent applies its own options to the proxy alone, and these to the server.
    httpsAgent.options.ca = this.ca
    return new NodeHttpHandler({
      httpsAgent,
      connectionTimeout: SILENCE_MS,
      socketTimeout: SILENCE_MS,
    })
  }
}

/** Leaves out the proxy's password. */
function routeOf(origin: string, proxy: string): string {
  return proxy === '' ? origin : `${origin} (through the proxy ${new URL(proxy).origin})`
}

async function bodyOf(stream: IncomingMessage & { req: ClientRequest }): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of stream) {
    bytes += chunk.length
    if (bytes > TEXT_BYTES_MAX) throw new Error('the response is too large')
    chunks.push(chunk)
  }
  // A server may refuse a part before it has read it. The caller will reuse the part's buffer.
  if (!stream.req.writableFinished) stream.req.destroy()
  return Buffer.concat(chunks)
}

function readCas(path: string): string {
  try {
    return toPem(readCertificates(givenPath(path)))
  } catch (cause) {
    throw new RangeError(`AWS_CA_BUNDLE: ${cause instanceof Error ? cause.message : cause}`, {
      cause,
    })
  }
}
