// Bounds the requests of unary calls that are still arriving, which need no credentials so far.
// The oldest is refused first, so stuck clients keep no other from being served.

import type { Readable } from 'node:stream'
import { BODY_TIMEOUT_MS } from '../base/limits.ts'
import type { Environment } from '../client/keyspaces/keyspace-client.ts'
import { BODIES_BYTES_MAX } from '../http/gate/bounds.ts'

type Body = { bytes: number; readonly dueAt: number; refuse(): void }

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

  /** Counts a request until it ends. `refuse` must let go of what has arrived. */
  track(request: Readable, refuse: () => void): void {
    const body = { bytes: 0, dueAt: this.environment.nowMs() + BODY_TIMEOUT_MS, refuse }
    const grow = (bytes: number): void => {
      if (!this.unfinished.has(body)) return
      body.bytes += bytes
      this.bytes += bytes
      if (this.bytes > BODIES_BYTES_MAX) this.trim()
    }
    const release = (): void => this.release(body)
    this.unfinished.add(body)
    request.on('data', (chunk: Buffer) => grow(chunk.length))
    request.on('end', release).on('close', release)
    grow(CALL_BYTES)
  }

  /** Refuses the requests that are overdue, or beyond the total size. */
  trim(): void {
    for (const body of this.unfinished) {
      if (this.bytes <= BODIES_BYTES_MAX && body.dueAt > this.environment.nowMs()) return
      this.release(body)
      body.refuse()
    }
  }

  private release(body: Body): void {
    if (this.unfinished.delete(body)) this.bytes -= body.bytes
  }
}
