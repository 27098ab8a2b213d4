// Opens a channel as a stream, with the handshake of a dial (dial.ts). If no response comes, the
// connection may have died unnoticed, so a replacement is dialled meanwhile.

import { assert } from '../../base/assert.ts'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import type { PeerFailure } from '../counters.ts'
import { CHANNEL_PATH, checkOpened, type Dialled, refusedDial } from '../dial.ts'
import { afterAwake } from '../failure-monitor.ts'
import { peerHeaders } from '../identity.ts'
import type { LinkContext } from '../transport.ts'
import type { SharedConnection } from './connection.ts'
import { NO_ENDPOINT_STATUS, OPENED_STATUS, type StreamResponse } from './control.ts'
import type { Located, SharedTarget } from './locator.ts'
import type { Stream } from './stream.ts'

/** A request is repeated after a replaced connection, and after an ended run. */
const REQUESTS_MAX = 3

export class Opening {
  private readonly target: SharedTarget
  private readonly context: LinkContext
  private readonly done: (dialled: Dialled) => void
  private stream: Stream | null = null
  private cancelSearch: (() => void) | null = null
  private cancelTimer: (() => void) | null = null
  private requests = 0
  private isFinished = false

  /** Calls `done` once, later, unless `cancel` comes first. */
  constructor(target: SharedTarget, context: LinkContext, done: (dialled: Dialled) => void) {
    this.target = target
    this.context = context
    this.done = done
    this.locate()
  }

  readonly cancel = (): void => {
    this.cancelTimer?.()
    this.cancelSearch?.()
    this.stream?.end()
    this.stream = null
  }

  private locate(): void {
    const { target, context } = this
    this.cancelSearch = context.network.locator.locate(target, context, result => {
      if (result.type !== 'located') this.finish(result)
      else if (result.connection.socket !== this.stream?.socket) this.request(result)
    })
  }

  private request({ connection, endpoint, streams, dialMs }: Located): void {
    this.cancel()
    const { identity, monitors } = this.context
    const headers = peerHeaders(identity, this.target.address)
    const request = { endpoint, path: CHANNEL_PATH, headers, body: '' }
    const stream = connection.request(request, response => this.onResponse(stream, response))
    streams.add(stream)
    this.stream = stream
    this.requests += 1
    const { silenceMs, probeMs } = monitors.of(this.target.url)
    const waitMs = silenceMs + Math.min(probeMs, dialMs)
    this.cancelTimer = afterAwake(waitMs, () => this.onLate(connection))
  }

  private onLate(connection: SharedConnection): void {
    const giveUp = (): void => {
      connection.doubt()
      this.fail('timeout')
    }
    this.cancelTimer = afterAwake(REQUEST_TIMEOUT_MS, giveUp)
    // The request may wait behind data, which a replacement would lose.
    if (connection.socket.isLoaded || connection.lane === 'bulk') return
    connection.doubt()
    this.locate()
  }

  private onResponse(stream: Stream, response: StreamResponse | null): void {
    const { target, context } = this
    this.stream = null
    if (response?.status === OPENED_STATUS)
      return this.finish(checkOpened(context.identity, target.address, response.headers, stream))
    if (response !== null && response.status !== NO_ENDPOINT_STATUS)
      return this.finish(refusedDial(response.status, response.body))
    if (response !== null) context.network.locator.forget(target.url)
    if (this.requests >= REQUESTS_MAX) return this.fail('reset')
    this.cancel()
    this.locate()
  }

  private fail(failure: PeerFailure): void {
    this.finish({ type: 'failed', failure, refused: null })
  }

  private finish(dialled: Dialled): void {
    assert(!this.isFinished, 'an opening has one result')
    this.isFinished = true
    this.cancel()
    this.done(dialled)
  }
}
