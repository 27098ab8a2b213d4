// The client with which a replica chooses a peer, the donor, and fetches its store file
// (protocol.ts).

import { setTimeout as sleep } from 'node:timers/promises'
import { isRecord } from '../../base/json.ts'
import { COPY_IDLE_MS, COPY_PIECE_BYTES } from '../../base/limits.ts'
import {
  type Answer,
  Connections,
  type ExchangeLimits,
} from '../../client/connection/connections.ts'
import { PEER_PREFIX } from '../../http/peer-endpoint.ts'
import type { PeerTokens } from '../../network/transport.ts'
import {
  BEGIN,
  CHECKSUM_HEADER,
  CHUNK,
  type CopyGrant,
  type CopyRequest,
  checksumOf,
  END,
  endSchema,
  grantSchema,
  OFFER,
  type Offer,
  offerSchema,
  parsed,
} from './protocol.ts'

export type DonorOffer = { readonly replica: number; readonly url: string; readonly offer: Offer }

/** The copy cannot continue. The message says why. */
export class DonorError extends Error {
  override readonly name = 'DonorError'
}

const OFFER_MS = 2_000
/**
 * How long to look for a donor. It allows for an election, since the replica that is being replaced
 * may have been the leader.
 */
const ELECTION_MS = 2_000
/** A chunk is requested again after this long without a byte of the response. */
const SILENCE_MS = 10_000
/** Attempts per chunk. */
const CHUNK_TRIES = 3
const PAUSE_MS = 200
const CHUNK_LIMITS = { timeoutMs: COPY_IDLE_MS, silenceMs: SILENCE_MS }
/** The size limit of a response. It has a margin, since another release may send larger chunks. */
const ANSWER_BYTES_MAX = 16 * COPY_PIECE_BYTES

export class DonorClient {
  private readonly connections = new Connections({ perNode: 1 })
  private readonly baseRequest: CopyRequest
  private readonly peerTokens: PeerTokens

  constructor(baseRequest: CopyRequest, peerTokens: PeerTokens) {
    this.baseRequest = baseRequest
    this.peerTokens = peerTokens
  }

  /**
   * Asks the other replicas for offers and picks one. `urls` is indexed by replica id, with '' for
   * unused ids. Returns null if no peer is ready.
   */
  async chooseDonor(urls: readonly string[], waitMs = ELECTION_MS): Promise<DonorOffer | null> {
    const giveUpAt = performance.now() + waitMs
    for (;;) {
      const donor = await this.bestOffer(urls)
      const isOver = performance.now() >= giveUpAt || this.connections.isClosed
      if (donor !== null || isOver) return donor
      await sleep(PAUSE_MS)
    }
  }

  /**
   * Prefers the leader, which sends the log anyway. A leader that is being removed is no longer in
   * `urls`, so any other offer is the fallback.
   */
  private async bestOffer(urls: readonly string[]): Promise<DonorOffer | null> {
    const peers = [...urls.entries()].filter(
      ([id, url]) => url !== '' && id !== this.baseRequest.replica,
    )
    const offers = peers.map(async ([replica, url]) => {
      const offer = parsed(
        offerSchema,
        bodyOf(await this.post(url, OFFER, {}, { timeoutMs: OFFER_MS })),
      )
      if (offer === null) throw new DonorError('its offer is malformed')
      return { replica, url, offer }
    })
    const preferred = offers.map(async offered => {
      const donor = await offered
      if (donor.offer.isLarge && !donor.offer.isLeader) throw new DonorError('it is not the leader')
      return donor
    })
    return await Promise.any(preferred)
      .catch(() => Promise.any(offers))
      .catch(() => null)
  }

  /** Starts a copy session at the donor. Rejects with DonorError. */
  async begin({ url }: DonorOffer): Promise<CopyGrant> {
    const loan = parsed(
      grantSchema,
      bodyOf(await this.post(url, BEGIN, {}, { timeoutMs: COPY_IDLE_MS })),
    )
    if (loan === null) throw new DonorError('its response is malformed')
    return loan
  }

  /**
   * Fetches the chunk at offset `at`. It has at least one byte, and none beyond the end of the
   * file. Rejects with DonorError.
   */
  async chunk({ url }: DonorOffer, { loan, bytes }: CopyGrant, at: number): Promise<Buffer> {
    for (let tries = 1; ; tries++) {
      const answer = await this.post(url, CHUNK, { loan, at }, CHUNK_LIMITS)
      if (answer.type === 'answer' && answer.status === 200) {
        const { body, headers } = answer
        const fits = body.length > 0 && at + body.length <= bytes
        const isWhole = fits && headers[CHECKSUM_HEADER] === checksumOf(body, at)
        if (isWhole) return body
      }
      if (tries === CHUNK_TRIES) throw new DonorError(faultOf(answer) ?? 'a chunk arrived damaged')
      await sleep(PAUSE_MS)
    }
  }

  /**
   * Lets the donor unpin its file. Returns the donor's last decided slot, or 0 if that is unknown.
   */
  async finish({ url }: DonorOffer, { loan }: CopyGrant): Promise<number> {
    const answer = await this.post(url, END, { loan }, { timeoutMs: SILENCE_MS })
    return (answer.type === 'answer' ? parsed(endSchema, answer.body)?.decided : null) ?? 0
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  private post(
    url: string,
    type: string,
    more: Pick<CopyRequest, 'loan' | 'at'>,
    limits: ExchangeLimits,
  ): Promise<Answer> {
    const headers = { authorization: `Bearer ${this.peerTokens()[0]}` }
    const body = JSON.stringify({ ...this.baseRequest, ...more })
    const request = { method: 'POST', path: PEER_PREFIX + type, headers, body } as const
    return this.connections.exchange(url, request, { ...limits, answerBytesMax: ANSWER_BYTES_MAX })
  }
}

function bodyOf(answer: Answer): Buffer {
  if (answer.type === 'answer' && answer.status === 200) return answer.body
  throw new DonorError(faultOf(answer) ?? '')
}

/** Describes why a request failed, or returns null if it succeeded. */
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
