// Sends a transport's single HTTP requests, such as probes, over shared connections. They then need
// no handshake, and leave no idle socket behind.

import type { Answer, Exchange } from '../../client/connection/connections.ts'
import type { Lane } from '../carrier.ts'
import { CONNECTION_PATH, type Dialler } from '../dial.ts'
import { NO_ENDPOINT_STATUS } from './control.ts'
import type { Located, Locator } from './locator.ts'

export type SingleRequest = Exchange & { readonly body?: string }

export class SharedRequests {
  private readonly locator: Locator
  private readonly dialler: Dialler
  /** Each ends one pending operation. */
  private readonly pending = new Set<() => void>()

  constructor(locator: Locator, dialler: Dialler) {
    this.locator = locator
    this.dialler = dialler
  }

  /** Tries to get a connection to the URL. */
  connect(url: string, timeoutMs: number, lane: Lane = 'main'): Promise<void> {
    const target = { address: null, url, lane, path: CONNECTION_PATH } as const
    return this.within<void>(
      timeoutMs,
      () => undefined,
      done =>
        this.locator.locate(target, this.dialler, result => {
          if (result.type === 'open') result.carrier.end(0)
          done()
        }),
    )
  }

  /** Resolves to null if the request was not run, and needs a connection of its own. */
  async exchange(url: string, request: SingleRequest, timeoutMs: number): Promise<Answer | null> {
    const endsAt = performance.now() + timeoutMs
    let located = this.locator.find(url, 'main')
    // Behind much data, a probe would take a slow link for a broken one. The bulk connection costs
    // one handshake, where the probes of all replicas would slow a busy peer with one each.
    if (located?.connection.socket.isLoaded) {
      await this.connect(url, timeoutMs, 'bulk')
      located = this.locator.find(url, 'bulk')
      if (endsAt - performance.now() < 1) return unanswered('timeout')
    }
    if (located === null || located.connection.socket.isLoaded) return null
    const answer = await this.send(located, request, Math.ceil(endsAt - performance.now()))
    if (answer.type === 'failed') return answer
    if (answer.status !== NO_ENDPOINT_STATUS) return answer
    this.locator.forget(url)
    return null
  }

  close(): void {
    for (const end of this.pending) end()
  }

  private send(to: Located, request: SingleRequest, timeoutMs: number): Promise<Answer> {
    const { connection, endpoint } = to
    const { path, headers, body = '' } = request
    const onLate = (): Answer => {
      connection.doubt()
      return unanswered('timeout')
    }
    return this.within<Answer>(timeoutMs, onLate, done => {
      const stream = connection.request({ endpoint, path, headers, body }, response => {
        if (response === null) done(unanswered('unreachable'))
        else done({ type: 'answer', ...response, body: Buffer.from(response.body) })
      })
      return () => stream.end()
    })
  }

  /** `start` calls `done` later, and returns a function that cancels it. */
  private within<T>(
    ms: number,
    onLate: () => T,
    start: (done: (value: T) => void) => () => void,
  ): Promise<T> {
    return new Promise(resolve => {
      const finish = (value: T): void => {
        this.pending.delete(end)
        clearTimeout(timer)
        cancel()
        resolve(value)
      }
      const end = (): void => finish(onLate())
      const timer = setTimeout(end, ms)
      const cancel = start(finish)
      this.pending.add(end)
    })
  }
}

function unanswered(reason: Extract<Answer, { type: 'failed' }>['reason']): Answer {
  const cause = new Error('no response on the shared connection')
  return { type: 'failed', reason, isDefinite: false, cause }
}
