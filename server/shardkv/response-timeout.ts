// How long a leader waits for another group to log a command and respond. The other waits of
// handoffs and transactions are multiples of this time, so they all lengthen on a slow cluster.
//
// Only responses teach it. Silence says nothing about speed, and a timeout that grew during an
// outage would delay the recovery after it. It is not replicated: `apply` must not depend on it.

import { LearnedTimeout } from '../base/learned-timeout.ts'
import { REQUEST_TIMEOUT_MS } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'

type Context = Pick<MachineContext<never>, 'now' | 'answerMicros'>

/** When a request was sent first, and when last, µs. */
export type Sent = { readonly firstAt: number; readonly lastAt: number }

const MS = 1000
/** Resends back off up to this pause, unless the timeout itself is longer. */
const BACKOFF_MICROS_MAX = 800 * MS
/** A response takes a round trip and a round of Paxos. The timeout allows for twice that. */
const ROUNDS = 4
/**
 * A response to a resent request may belong to any of the sends. It counts from the first, but as
 * at most this multiple of the time since the last: a prompt one shows a loss, and no slowness.
 */
const AMBIGUITY_FACTOR = 4

export class ResponseTimeout {
  private readonly learned: LearnedTimeout
  private readonly calmMicros: number

  constructor(calmMs: number) {
    this.learned = new LearnedTimeout({ minMs: calmMs, maxMs: REQUEST_TIMEOUT_MS })
    this.calmMicros = calmMs * MS
  }

  /**
   * `count` timeouts, µs, up to a request's usual deadline. This group's own rounds stand in for
   * the responses of others, of which there may have been none for long.
   */
  micros({ now, answerMicros }: Context, count = 1): number {
    const timeout = Math.max(this.learned.ms(now.micros / MS) * MS, ROUNDS * answerMicros)
    return Math.ceil(Math.min(count * timeout, REQUEST_TIMEOUT_MS * MS))
  }

  /** How much longer the timeout is than on a calm cluster, µs. */
  excessMicros(context: Context): number {
    return this.micros(context) - this.calmMicros
  }

  /** The timeout of a request that has gone unanswered `misses` times, µs. */
  afterMisses(misses: number, context: Context): number {
    const backoff = Math.min(BACKOFF_MICROS_MAX, this.calmMicros * 2 ** misses)
    return Math.max(backoff, this.micros(context))
  }

  onResponse({ firstAt, lastAt }: Sent, micros: number): void {
    const since = Math.max(firstAt, micros - AMBIGUITY_FACTOR * (micros - lastAt))
    this.learned.onWaited(since / MS, micros / MS)
  }
}

/** Adds a send at `micros` to those of one request. */
export function sentAgain(sent: Sent | null, micros: number): Sent {
  return { firstAt: sent?.firstAt ?? micros, lastAt: micros }
}
