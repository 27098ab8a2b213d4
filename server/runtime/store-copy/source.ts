// The client with which a new replica chooses a donor and fetches its store (protocol.ts).

import { setTimeout as sleep } from 'node:timers/promises'
import { isRecord } from '../../base/json.ts'
import { COPY_IDLE_MS, COPY_PIECE_BYTES } from '../../base/limits.ts'
import { type Answer, Connections, type ExchangeLimits } from '../../client/connections.ts'
import { PEER_PREFIX } from '../../http/peer-endpoint.ts'
import type { PeerTokens } from '../../network/transport.ts'
import {
  BEGIN,
  BUSY_HEADER,
  END,
  endSchema,
  type Loan,
  loanSchema,
  OFFER,
  type Offer,
  offerSchema,
  PIECE,
  parsed,
  SUM_HEADER,
  sumOf,
  type Wish,
} from './protocol.ts'

export type Giver = { readonly replica: number; readonly url: string; readonly offer: Offer }
export type Piece = { readonly bytes: Buffer; readonly isBusy: boolean }

/** The copy cannot continue. The message says why. */
export class SourceError extends Error {
  override readonly name = 'SourceError'
}

const OFFER_MS = 2_000
/** Time for an election: the replica that is being replaced may have been the leader. */
const ELECTION_MS = 2_000
/** A chunk is requested again after this long without a byte of the response. */
const SILENCE_MS = 10_000
/** Attempts per chunk. */
const PIECE_TRIES = 3
const PAUSE_MS = 200
const PIECE_LIMITS = { timeoutMs: COPY_IDLE_MS, silenceMs: SILENCE_MS }
/** Another release may send larger chunks. */
const ANSWER_BYTES_MAX = 16 * COPY_PIECE_BYTES

export class Source {
  private readonly connections = new Connections({ perNode: 1 })
  private readonly wish: Wish
  private readonly peerTokens: PeerTokens

  constructor(wish: Wish, peerTokens: PeerTokens) {
    this.wish = wish
    this.peerTokens = peerTokens
  }

  /**
   * `urls` is indexed by replica id. Skips this replica and unused ids. Null if no peer is ready.
   */
  async giverAmong(urls: readonly string[]): Promise<Giver | null> {
    const giveUpAt = performance.now() + ELECTION_MS
    for (;;) {
      const giver = await this.bestOffer(urls)
      if (giver !== null || performance.now() >= giveUpAt) return giver
      await sleep(PAUSE_MS)
    }
  }

  /**
   * Prefers the leader, which sends the log anyway. A leader that is being removed is no longer in
   * `urls`, so any other offer is the fallback.
   */
  private async bestOffer(urls: readonly string[]): Promise<Giver | null> {
    const asked = [...urls.entries()].filter(([id, url]) => url !== '' && id !== this.wish.replica)
    const offers = asked.map(async ([replica, url]) => {
      const offer = parsed(
        offerSchema,
        bodyOf(await this.ask(url, OFFER, {}, { timeoutMs: OFFER_MS })),
      )
      if (offer === null) throw new SourceError('its offer is malformed')
      return { replica, url, offer }
    })
    const final = offers.map(async offered => {
      const giver = await offered
      if (giver.offer.isLarge && !giver.offer.isLeader)
        throw new SourceError('it is not the leader')
      return giver
    })
    return await Promise.any(final)
      .catch(() => Promise.any(offers))
      .catch(() => null)
  }

  /** Rejects with DonorError. */
  async begin({ url }: Giver): Promise<Loan> {
    const loan = parsed(
      loanSchema,
      bodyOf(await this.ask(url, BEGIN, {}, { timeoutMs: COPY_IDLE_MS })),
    )
    if (loan === null) throw new SourceError('its response is malformed')
    return loan
  }

  /** Returns at least one byte, and none beyond the end. Rejects with DonorError. */
  async piece({ url }: Giver, { loan, bytes }: Loan, at: number): Promise<Piece> {
    for (let tries = 1; ; tries++) {
      const answer = await this.ask(url, PIECE, { loan, at }, PIECE_LIMITS)
      if (answer.type === 'answer' && answer.status === 200) {
        const { body, headers } = answer
        const fits = body.length > 0 && at + body.length <= bytes
        const isWhole = fits && headers[SUM_HEADER] === sumOf(body, at)
        if (isWhole) return { bytes: body, isBusy: BUSY_HEADER in headers }
      }
      if (tries === PIECE_TRIES) throw new SourceError(faultOf(answer) ?? 'a chunk arrived damaged')
      await sleep(PAUSE_MS)
    }
  }

  /**
   * Lets the donor unpin its file. Returns the donor's last decided slot, or 0 if that is unknown.
   */
  async finish({ url }: Giver, { loan }: Loan): Promise<number> {
    const answer = await this.ask(url, END, { loan }, { timeoutMs: SILENCE_MS })
    return (answer.type === 'answer' ? parsed(endSchema, answer.body)?.decided : null) ?? 0
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  private ask(
    url: string,
    type: string,
    more: Pick<Wish, 'loan' | 'at'>,
    limits: ExchangeLimits,
  ): Promise<Answer> {
    const headers = { authorization: `Bearer ${this.peerTokens()[0]}` }
    const body = JSON.stringify({ ...this.wish, ...more })
    const request = { method: 'POST', path: PEER_PREFIX + type, headers, body } as const
    return this.connections.exchange(url, request, { ...limits, answerBytesMax: ANSWER_BYTES_MAX })
  }
}

function bodyOf(answer: Answer): Buffer {
  if (answer.type === 'answer' && answer.status === 200) return answer.body
  throw new SourceError(faultOf(answer) ?? '')
}

/** Null for a successful response. */
function faultOf(answer: Answer): string | null {
  if (answer.type === 'failed') return `it is unreachable: ${answer.cause.message}`
  if (answer.status === 200) return null
  try {
    const value: unknown = JSON.parse(answer.body.toString())
    if (isRecord(value) && typeof value.detail === 'string') return value.detail
  } catch {
    // Not JSON, such as a proxy's error page.
  }
  return `it responded with status ${answer.status}`
}
