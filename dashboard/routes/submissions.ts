// Makes a form act once. At a double click a browser sends two posts and shows the response to the
// second; a reload sends the post again. Each rendered form has a random id, so a post with the same
// id and content is a repeat, and gets the result of the first.

import { hash } from 'node:crypto'
import { FORM_ID_FIELD } from '../views/layout.tsx'

/** How long a result is kept for a repeat. */
export const RESULT_KEPT_MS = 10 * 60_000
/** The oldest results go first. A refused form returns a value of up to 1 MiB, in hexadecimal. */
const RESULTS_MAX = { count: 1_000, bytes: 32 * 1024 * 1024 }

/** Sends a file, which is produced as it is read and so can go to one request only. */
export type FileSender<Request> = (request: Request) => Response

type Result = Pick<Response, 'status' | 'headers'> & { readonly body: ArrayBuffer }

type Running<Request> = {
  readonly result: Promise<Result | FileSender<Request>>
  /** The browser has abandoned all posts but this one. */
  latest: Request
}

export class Submissions<Request extends { readonly req: { readonly path: string } }> {
  private readonly nowMs: () => number
  private readonly running = new Map<string, Running<Request>>()
  /** In the order in which they ended. */
  private readonly ended = new Map<string, Result & { readonly atMs: number }>()
  private endedBytes = 0

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  /** Calls `act`, unless the post is a repeat. Guards must run first: a result may hold a secret. */
  async once(
    request: Request,
    form: URLSearchParams,
    act: () => Promise<Response | FileSender<Request>>,
  ): Promise<Response> {
    // The form has the session's CSRF secret, or the token of a login, so no other user has its key.
    const key = form.has(FORM_ID_FIELD)
      ? hash('sha256', `${request.req.path}?${form}`)
      : crypto.randomUUID()
    this.evict()
    const ended = this.ended.get(key)
    if (ended !== undefined) return responseOf(ended)
    const running = this.running.getOrInsertComputed(key, () => ({
      result: this.run(key, act),
      latest: request,
    }))
    running.latest = request
    const result = await running.result
    if (typeof result !== 'function') return responseOf(result)
    return running.latest === request ? result(request) : new Response(null, { status: 204 })
  }

  /** A download is not kept: it changes nothing, and its page stays open for another click. */
  private async run(
    key: string,
    act: () => Promise<Response | FileSender<Request>>,
  ): Promise<Result | FileSender<Request>> {
    try {
      const response = await act()
      if (typeof response === 'function') return response
      const { status, headers } = response
      const result = { status, headers, body: await response.arrayBuffer(), atMs: this.nowMs() }
      this.ended.set(key, result)
      this.endedBytes += result.body.byteLength
      return result
    } finally {
      this.running.delete(key)
    }
  }

  private evict(): void {
    for (const [key, { atMs, body }] of this.ended) {
      const isFull = this.ended.size > RESULTS_MAX.count || this.endedBytes > RESULTS_MAX.bytes
      if (!isFull && this.nowMs() - atMs < RESULT_KEPT_MS) return
      this.ended.delete(key)
      this.endedBytes -= body.byteLength
    }
  }
}

/** Middleware changes the headers of a response, so each has its own. */
function responseOf({ status, headers, body }: Result): Response {
  return new Response(body, { status, headers: new Headers(headers) })
}
