// The exchange on a web Request and Response, for an app that is called without a server.

import * as assert from 'node:assert/strict'
import type { HttpApp } from '../../../server/http/app.ts'
import {
  type EventStream,
  Exchange,
  type ExchangeShared,
  type HttpResponse,
  headersOf,
  isEventStream,
  newShared,
} from '../../../server/http/exchange.ts'
import { createAuth } from '../../../server/http/gate/auth.ts'
import { type Problem, problem } from '../../../server/http/gate/problem.ts'
import { Body } from '../../../server/http/responses/body.ts'
import { ApiContract } from './api-contract.ts'

/** What an app answers, without a server. Throws if the response breaks the app's openapi.json. */
export async function ask(app: HttpApp, path: string, init: RequestInit = {}): Promise<Response> {
  const { router, shared } = app
  assert.ok(router !== null, 'it has routes')
  const exchange = new WebExchange(new Request(`http://localhost${path}`, init), shared)
  const contract = contractOf(app, exchange)
  const route = router.find(exchange)
  router.serve(exchange, route)
  const response = await exchange.response
  if (route !== null) await contract?.check(exchange.method, route.path, response)
  return response
}

const contracts = new WeakMap<HttpApp, ApiContract | undefined>()

/** Read past the router, so that it is not counted as a request. */
function contractOf(app: HttpApp, exchange: Exchange): ApiContract | undefined {
  if (!contracts.has(app)) {
    const answer = app.routes.find(({ path }) => path === '/openapi.json')?.handle(exchange)
    contracts.set(app, answer && new ApiContract(JSON.parse(answer.body)))
  }
  return contracts.get(app)
}

function bytesOf(body: string | Uint8Array | Body): Buffer {
  return body instanceof Body ? Buffer.concat([...body.chunks()]) : Buffer.from(body)
}

const NOBODY = {
  auth: createAuth({ tokens: [], peerTokens: () => [] }),
  onFault: (error: unknown) => assert.ifError(error),
}

export class WebExchange extends Exchange {
  protected readonly socketAddress = ''
  readonly connection = null
  /** Resolves to the answer. */
  readonly response: Promise<Response>
  private readonly request: Request
  private resolve: (response: Response) => void = () => {}

  constructor(request: Request, shared: ExchangeShared = newShared(NOBODY)) {
    const url = new URL(request.url)
    super(shared, request.method, url.pathname + url.search)
    this.request = request
    this.response = new Promise(resolve => {
      this.resolve = resolve
    })
  }

  header(name: string): string | undefined {
    return this.request.headers.get(name) ?? undefined
  }

  readBody(bytesMax: number, done: (body: Buffer | Problem) => void): void {
    const read = this.request.arrayBuffer()
    const give = (body: Buffer | Problem) => this.guard(() => done(body))
    read.then(
      bytes => {
        const isOver = bytes.byteLength > bytesMax
        give(
          isOver ? problem('too-large', `the body exceeds ${bytesMax} bytes`) : Buffer.from(bytes),
        )
      },
      () => give(problem('bad-request', 'the body cannot be read')),
    )
  }

  protected send(answer: HttpResponse): void {
    this.end(answer, 0)
    const headers = new Headers()
    const list = headersOf(answer)
    for (let index = 0; index + 1 < list.length; index += 2) {
      headers.append(list[index] ?? '', list[index + 1] ?? '')
    }
    const { status, body } = answer
    const isEmpty = body === null || this.method === 'HEAD'
    if (isEmpty) return this.resolve(new Response(null, { status, headers }))
    if (isEventStream(body)) {
      return this.resolve(new Response(this.streamed(body), { status, headers }))
    }
    this.resolve(new Response(typeof body === 'string' ? body : bytesOf(body), { status, headers }))
  }

  private streamed(stream: EventStream): ReadableStream<Uint8Array> {
    const control = new AbortController()
    if (this.shared.isClosing) control.abort()
    this.shared.traffic.streams.add(control)
    const events = stream.events(control.signal)[Symbol.asyncIterator]()
    const end = (): void => {
      control.abort()
      this.shared.traffic.streams.delete(control)
    }
    return new ReadableStream({
      async pull(target) {
        const next = await events.next()
        if (next.done !== true) return target.enqueue(bytesOf(next.value))
        end()
        target.close()
      },
      cancel: end,
    })
  }
}
