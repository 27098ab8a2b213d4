// Serves the batches that fronts send as frames (network/front/). Each is an exchange of the keyspace
// route, past the gate: its connection has shown the peer token and the cluster's certificate.

import { assert } from '../../base/assert.ts'
import { KEYSPACE_BATCH_BYTES_MAX, MESSAGE_BYTES_MAX } from '../../base/limits.ts'
import type { BatchHead } from '../../client/keyspaces/link.ts'
import type { Frame } from '../../network/front/frames.ts'
import type { ServedChannel } from '../../network/front/served-channels.ts'
import type { KvEntry } from '../entries.ts'
import { Exchange, type HttpResponse } from '../exchange.ts'
import { PEER_GRANT } from '../gate/auth.ts'
import { withRequester } from '../gate/headers.ts'
import { type Problem, problem, problemResponse } from '../gate/problem.ts'
import { runBatch } from './keyspace-batch.ts'
import { keyspaceRoute } from './keyspace-route.ts'

const ROUTE = keyspaceRoute()
/** A batch that has written gets its stored results when it is repeated. */
const UNREAD = problem('overloaded', 'the front has not read its earlier responses', {
  outcome: 'unknown',
})
/** The budgets of a batch keep its results below this. A longer frame would close the connection. */
const RESULTS_BYTES_MAX = MESSAGE_BYTES_MAX - 1024
const OVERSIZED = problem('too-large', 'the results exceed a frame', { outcome: 'unknown' })

export function serveFrame(entry: KvEntry, frame: Frame<BatchHead>, channel: ServedChannel): void {
  const exchange = new FrameExchange(entry, frame, channel)
  const { head } = frame
  exchange.begin(ROUTE)
  exchange.grant = PEER_GRANT
  exchange.readBody(KEYSPACE_BATCH_BYTES_MAX, body => {
    if (!Buffer.isBuffer(body)) return exchange.respond(body)
    runBatch(entry, exchange, {
      id: head.id,
      name: head.name ?? undefined,
      caller: head.caller ?? undefined,
      session: head.session,
      routing: withRequester(exchange, head),
      body,
    })
  })
}

class FrameExchange extends Exchange {
  readonly connection = null
  private readonly entry: KvEntry
  private readonly frame: Frame<BatchHead>
  private readonly channel: ServedChannel
  private hasResponded = false

  constructor(entry: KvEntry, frame: Frame<BatchHead>, channel: ServedChannel) {
    super(entry.shared, ROUTE.method, ROUTE.path)
    this.entry = entry
    this.frame = frame
    this.channel = channel
  }

  protected get socketAddress(): string {
    return this.channel.from
  }

  get isClientGone(): boolean {
    return !this.channel.isOpen
  }

  header(name: string): string | undefined {
    for (const field of this.frame.head.tracing) if (field.name === name) return field.value
    return undefined
  }

  readBody(bytesMax: number, done: (body: Buffer | Problem) => void): void {
    const { body } = this.frame
    const rejection = this.bodyProblem(body.length, bytesMax)
    if (rejection === null) this.chargeBody(body.length)
    this.guard(() => done(rejection ?? body))
  }

  protected send(response: HttpResponse): void {
    if (this.hasResponded) return
    const { status, body: content } = response
    const refusal = content instanceof Uint8Array ? this.resultsProblem(content) : null
    if (refusal !== null) return this.send(problemResponse(refusal, true))
    const body = typeof content === 'string' ? Buffer.from(content) : content
    assert(body instanceof Uint8Array, 'a batch ends with results or a problem')
    this.hasResponded = true
    this.end(response, body.length)
    const { config } = this.entry.describe('')
    this.channel.respond(this.frame.number, { status, config }, body)
  }

  private resultsProblem(results: Uint8Array): Problem | null {
    if (results.length > RESULTS_BYTES_MAX) return OVERSIZED
    return this.channel.hasRoomFor(results) ? null : UNREAD
  }
}
