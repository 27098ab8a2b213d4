// The client with which a replica chooses a peer, the donor, and fetches its store file
// (protocol.ts).

import { setTimeout as sleep } from 'node:timers/promises'
import { COPY_IDLE_MS, COPY_PIECE_BYTES } from '../../base/limits.ts'
import {
  callJson,
  callNode,
  type Decoder,
  type NodeCall,
} from '../../client/connection/call-node.ts'
import { type Answer, Connections } from '../../client/connection/connections.ts'
import { readProblem } from '../../client/problem.ts'
import { PEER_PREFIX } from '../../http/peer-endpoint.ts'
import type { PeerTokens } from '../../network/transport.ts'
import { poll } from '../../process/poll.ts'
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
  chooseDonor(urls: readonly string[], timeoutMs = ELECTION_MS): Promise<DonorOffer | null> {
    const isOver = (): boolean => this.connections.isClosed
    return poll(() => this.bestOffer(urls), Boolean, { intervalMs: PAUSE_MS, timeoutMs, isOver })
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
      const call = this.callOf(OFFER, {}, OFFER_MS)
      return { replica, url, offer: await ask(url, call, offerSchema) }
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
  begin({ url }: DonorOffer): Promise<CopyGrant> {
    return ask(url, this.callOf(BEGIN, {}, COPY_IDLE_MS), grantSchema)
  }

  /**
   * Fetches the chunk at offset `at`. It has at least one byte, and none beyond the end of the
   * file. Rejects with DonorError.
   */
  async chunk({ url }: DonorOffer, { loan, bytes }: CopyGrant, at: number): Promise<Buffer> {
    for (let tries = 1; ; tries++) {
      const call = this.callOf(CHUNK, { loan, at }, COPY_IDLE_MS)
      const answer = await callNode(url, { ...call, silenceMs: SILENCE_MS })
      if (answer.type === 'answer' && answer.status === 200) {
        const { body, headers } = answer
        const fits = body.length > 0 && at + body.length <= bytes
        const isWhole = fits && headers[CHECKSUM_HEADER] === checksumOf(body, at)
        if (isWhole) return body
      }
      if (tries === CHUNK_TRIES) throw new DonorError(chunkFault(answer))
      await sleep(PAUSE_MS)
    }
  }

  /**
   * Lets the donor unpin its file. Returns the donor's last decided slot, or 0 if that is unknown.
   */
  async finish({ url }: DonorOffer, { loan }: CopyGrant): Promise<number> {
    const call = this.callOf(END, { loan }, SILENCE_MS)
    return (await callJson(url, call, endSchema)).value?.decided ?? 0
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  private callOf(
    type: string,
    more: Pick<CopyRequest, 'loan' | 'at'>,
    timeoutMs: number,
  ): NodeCall {
    const [token] = this.peerTokens()
    const request = { path: PEER_PREFIX + type, token, json: { ...this.baseRequest, ...more } }
    const limits = { timeoutMs, answerBytesMax: ANSWER_BYTES_MAX }
    return { method: 'POST', ...request, ...limits, connections: this.connections }
  }
}

async function ask<T>(url: string, call: NodeCall, decoder: Decoder<T>): Promise<T> {
  const { value, error } = await callJson(url, call, decoder)
  if (error === null) return value
  throw new DonorError(error.status === null ? `it is unreachable: ${error.reason}` : error.reason)
}

function chunkFault(answer: Answer): string {
  if (answer.type === 'failed') return `it is unreachable: ${answer.cause.message}`
  if (answer.status === 200) return 'a chunk arrived damaged'
  return readProblem(answer.status, answer.body).detail
}
