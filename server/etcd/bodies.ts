// Bounds the requests of unary calls that are still arriving, which need no credentials so far.
// The oldest is refused first, so stuck clients keep no other from being served.

import { BODY_TIMEOUT_MS } from '../base/limits.ts'
import type { Environment } from '../client/keyspaces/keyspace-client.ts'
import { BODIES_BYTES_MAX } from '../http/gate/bounds.ts'

export type Body = { bytes: number; readonly dueAt: number; refuse(): void }

/** About the memory of a call beside its request. */
const CALL_BYTES = 4096

export class Bodies {
  private readonly environment: Environment
  /** The oldest comes first. */
  private readonly unfinished = new Set<Body>()
  private bytes = 0

  constructor(environment: Environment) {
    this.environment = environment
  }

  /** Counts a request until it is released. `refuse` must let go of what has arrived. */
  begin(refuse: () => void): Body {
    const body = { bytes: 0, dueAt: this.environment.nowMs() + BODY_TIMEOUT_MS, refuse }
    this.unfinished.add(body)
    this.resize(body, 0)
    return body
  }

  /** `requestBytes` is all that is kept of the request so far. */
  resize(body: Body, requestBytes: number): void {
    if (!this.unfinished.has(body)) return
    this.bytes += CALL_BYTES + requestBytes - body.bytes
    body.bytes = CALL_BYTES + requestBytes
    if (this.bytes > BODIES_BYTES_MAX) this.trim()
  }

  /** Refuses the requests that are overdue, or beyond the total size. */
  trim(): void {
    for (const body of this.unfinished) {
      if (this.bytes <= BODIES_BYTES_MAX && body.dueAt > this.environment.nowMs()) return
      this.release(body)
      body.refuse()
    }
  }

  release(body: Body): void {
    if (this.unfinished.delete(body)) this.bytes -= body.bytes
  }
}
