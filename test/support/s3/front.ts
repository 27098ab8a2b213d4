// An HTTP server before an S3 backend, which records requests and injects faults.

import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { buffer } from 'node:stream/consumers'
import '../aws-isolation.ts'

export type Call = { method: string; url: URL; headers: IncomingHttpHeaders; body: Buffer }
/** With `cutAt`, the connection breaks after that many bytes of the body. */
export type Answer = {
  status: number
  headers?: IncomingHttpHeaders
  body?: Buffer | string
  cutAt?: number
}
export type Backend = (call: Call) => Answer | Promise<Answer>
/** Gives a response, 'lost' to break the connection, or nothing to pass the call on. */
export type Fault = (call: Call, backend: Backend) => unknown

export const BUCKET = 'backups'
/** Access key → secret key. */
export const KEYS = { first: 'first-secret', second: 'second-secret' }

export function refusal(status: number, code: string, message = ''): Answer {
  return { status, body: `<Error><Code>${code}</Code><Message>${message}</Message></Error>` }
}

export function accessKeyOf({ headers }: Call): string | undefined {
  return /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1]
}

/** Makes this process and its later children use this server. */
export function useEndpoint(url: string): void {
  Object.assign(process.env, {
    AWS_ENDPOINT_URL: url,
    AWS_ACCESS_KEY_ID: 'first',
    AWS_SECRET_ACCESS_KEY: KEYS.first,
  })
}

export async function startFront(backend: Backend, tls?: { cert: Buffer; key: Buffer }) {
  const server = tls ? createTlsServer(tls) : createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const front = {
    url: `${tls ? 'https' : 'http'}://127.0.0.1:${server.address().port}`,
    fault: null as Fault | null,
    /** "METHOD TARGET" of each request. */
    log: [] as string[],
    stop: () => server.close().closeAllConnections(),
  }
  server.on('request', async (request, response) => {
    const { method, url, headers } = request
    const body = await buffer(request).catch(() => null)
    if (body === null) return
    front.log.push(`${method} ${url}`)
    const call = { method, url: new URL(url, front.url), headers, body }
    const answer = (await front.fault?.(call, backend)) || (await backend(call))
    if (answer === 'lost') return response.destroy()
    const bytes = Buffer.from(answer.body ?? '')
    const { 'transfer-encoding': _, ...others } = answer.headers ?? {}
    response.writeHead(answer.status, { ...others, 'content-length': bytes.length })
    if (answer.cutAt === undefined) response.end(bytes)
    else response.write(bytes.subarray(0, answer.cutAt), () => response.destroy())
  })
  return front
}
