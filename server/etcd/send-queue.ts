// Paces what the calls of one HTTP/2 connection send. nghttp2 closes a connection that has over
// 5,000 frames queued when it reads, and Node has no option for that. One revoked token or lost
// leader can end more streams than that.

import type { Http2Session } from 'node:http2'

/** Sends between two looks at the queue. Each takes at most three frames. */
const SENDS_MAX = 1_000
/** Sending goes on once fewer frames than this are queued. */
const FRAMES_MAX = 1_000
const STALLED_POLL_MS = 10

export class SendQueue {
  private readonly session: Http2Session
  private readonly waiting: (() => void)[] = []
  /** Sends since the last look. Others wait only while it is SENDS_MAX. */
  private sent = 0

  constructor(session: Http2Session) {
    this.session = session
  }

  /** Runs `send` at once, or later and in order. */
  add(send: () => void): void {
    if (this.sent < SENDS_MAX) {
      this.sent += 1
      send()
    } else if (this.waiting.push(send) === 1) setImmediate(this.resume)
  }

  private readonly resume = (): void => {
    const { outboundQueueSize = 0 } = this.session.state
    if (outboundQueueSize >= FRAMES_MAX) return void setTimeout(this.resume, STALLED_POLL_MS)
    const sends = this.waiting.splice(0, SENDS_MAX)
    this.sent = sends.length
    if (this.waiting.length > 0) setImmediate(this.resume)
    for (const send of sends) send()
  }
}
