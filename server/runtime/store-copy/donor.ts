// The donor's side of a store copy (protocol.ts). For each copying replica it pins the store file
// at one commit, and has the core retain the log from there on, until the copy ends or falls idle.

import { randomUUID } from 'node:crypto'
import type { Copied, Replica, ReplicaStatus } from '../../base/contract.ts'
import {
  COPY_BYTES_MIN,
  COPY_IDLE_MS,
  COPY_PIECE_BYTES,
  COPY_USED_SHARE_MIN,
  SNAPSHOT_IDLE_MS,
} from '../../base/limits.ts'
import type { PeerResponse } from '../../http/peer-endpoint.ts'
import type { HostCounters } from '../../node/host.ts'
import { encodeRecord } from '../../paxos/record.ts'
import { systemClock } from '../../process/clock.ts'
import { FILE_FORM, type FileImage, type LmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import {
  BEGIN,
  BUSY_HEADER,
  END,
  type End,
  type Loan,
  OFFER,
  type Offer,
  PIECE,
  parsed,
  SUM_HEADER,
  sumOf,
  type Wish,
  wishSchema,
} from './protocol.ts'

export type LenderOptions = {
  readonly cluster: string
  readonly store: Pick<LmdbStore, 'image' | 'usage'>
  readonly core: Pick<Replica<never, unknown>, 'marked' | 'durableState'>
  readonly host: {
    status(): Pick<ReplicaStatus, 'gid' | 'role' | 'isReady' | 'slots'>
    /** Resolves once the core retains its log for this replica. */
    lend(replica: number, copied?: Copied): Promise<void>
    readonly counters: Pick<HostCounters, 'requests' | 'records'>
  }
  /** Overrides COPY_IDLE_MS in tests. */
  readonly idleMs?: number
}

type Lent = {
  readonly id: string
  readonly startedAt: number
  /**
   * Reused for all chunks: a buffer per chunk would cause two full garbage collections a second.
   */
  readonly buffer: Buffer
  readonly keeping: NodeJS.Timeout
  readonly idle: NodeJS.Timeout
  /** Null until the store has pinned its file. */
  image: FileImage | null
  /** The operation in progress on the image. Never rejects. */
  work: Promise<unknown> | null
  chunks: number
  /** The value of `served` at the previous chunk. */
  served: number
}

export class Lender {
  private readonly options: LenderOptions
  /** By the id of the copying replica. */
  private readonly loans = new Map<number, Lent>()
  private ending: Promise<unknown> = Promise.resolve()
  private isClosed = false

  constructor(options: LenderOptions) {
    this.options = options
  }

  /** Null if the request is not part of a store copy. */
  answer(type: string, body: Buffer): Promise<PeerResponse> | null {
    return [OFFER, BEGIN, PIECE, END].includes(type)
      ? this.serve(type, parsed(wishSchema, body))
      : null
  }

  /** Call it before the store is closed. */
  async close(): Promise<void> {
    this.isClosed = true
    for (const replica of [...this.loans.keys()]) this.end(replica)
    await this.ending
  }

  private async serve(type: string, wish: Wish | null): Promise<PeerResponse> {
    if (wish === null) return refusal(400, 'the request is malformed')
    if (type === PIECE || type === END) {
      const lent = this.loans.get(wish.replica)
      if (lent === undefined || lent.id !== wish.loan)
        return refusal(410, 'the copy session has ended')
      return type === END ? json(this.finish(wish.replica, lent)) : await this.piece(lent, wish)
    }
    const { gid, role, isReady } = this.options.host.status()
    if (wish.cluster !== this.options.cluster || wish.gid !== gid) {
      return refusal(421, 'it belongs to another group')
    }
    if (!isReady || this.isClosed) return refusal(409, 'it is not ready')
    const offer = this.offer(wish)
    if (type === OFFER) return json({ ...offer, isLeader: role === 'leader' })
    return offer.unfit === null ? await this.begin(wish) : refusal(409, offer.unfit)
  }

  private offer({ form, rules }: Wish): Omit<Offer, 'isLeader'> {
    const { fileBytes, usedBytes } = this.options.store.usage()
    const offer = (unfit: string | null) => ({ unfit, isLarge: usedBytes >= COPY_BYTES_MIN })
    if (usedBytes < COPY_BYTES_MIN) return offer('it is small')
    if (usedBytes < COPY_USED_SHARE_MIN * fileBytes) return offer('most of its file is free')
    if (form !== FILE_FORM) return offer(`its file has format ${FILE_FORM}, not ${form}`)
    const { marked } = this.options.core
    return offer(
      rules < marked ? `it is at cluster version ${marked}: start a newer release` : null,
    )
  }

  private async begin(wish: Wish): Promise<PeerResponse> {
    const { replica } = wish
    const { store, core, host } = this.options
    const lent = this.open(replica)
    const image = await this.working(lent, async () => {
      // The log is retained first, so that no slot falls between the file and the retained log.
      await host.lend(replica)
      lent.image = await store.image()
      return lent.image
    })
    // Check again: the cluster version may have been raised meanwhile, and the file may reflect
    // that.
    const { unfit } = this.isClosed ? { unfit: 'it is stopping' } : this.offer(wish)
    if (unfit !== null) {
      if (this.loans.get(replica) === lent) this.end(replica)
      return refusal(409, unfit)
    }
    // A promise belongs to this acceptor alone, and is not copied.
    const records = core.durableState().filter(({ type }) => type !== 'promise')
    const encoded = records.map(record => Buffer.from(encodeRecord(record)).toString('base64'))
    return json({ loan: lent.id, bytes: image.bytes, records: encoded })
  }

  private open(replica: number): Lent {
    const { host, idleMs = COPY_IDLE_MS } = this.options
    this.end(replica)
    const lent: Lent = {
      id: randomUUID(),
      startedAt: systemClock.now().micros,
      buffer: Buffer.allocUnsafeSlow(COPY_PIECE_BYTES),
      keeping: setInterval(() => void host.lend(replica), SNAPSHOT_IDLE_MS / 4),
      idle: setTimeout(() => this.end(replica), idleMs),
      ...{ image: null, work: null, chunks: 0, served: this.served },
    }
    this.loans.set(replica, lent)
    return lent
  }

  private async piece(lent: Lent, { at = 0 }: Wish): Promise<PeerResponse> {
    const { image, buffer } = lent
    if (image === null || lent.work !== null) return refusal(409, 'another read is in progress')
    if (at >= image.bytes) return refusal(400, 'the range is past the end of the file')
    lent.idle.refresh()
    const body = await this.working(lent, () => image.read(at, buffer))
    const isBusy = this.served > lent.served
    lent.served = this.served
    lent.chunks += 1
    const sum = { 'content-type': 'application/octet-stream', [SUM_HEADER]: sumOf(body, at) }
    return { status: 200, headers: isBusy ? { ...sum, [BUSY_HEADER]: '1' } : sum, body }
  }

  private finish(replica: number, { startedAt, chunks, image }: Lent): End {
    const { host } = this.options
    void host.lend(replica, { startedAt, chunks, bytes: image?.bytes ?? 0 })
    this.end(replica)
    return { decided: host.status().slots.decided }
  }

  /** Grows while clients are active. A follower sees their activity only as log records. */
  private get served(): number {
    const { requests, records } = this.options.host.counters
    return requests + records
  }

  private async working<T>(lent: Lent, work: () => Promise<T>): Promise<T> {
    const done = work()
    lent.work = done.catch(() => undefined)
    try {
      return await done
    } finally {
      lent.work = null
    }
  }

  private end(replica: number): void {
    const lent = this.loans.get(replica)
    if (lent === undefined) return
    this.loans.delete(replica)
    clearInterval(lent.keeping)
    clearTimeout(lent.idle)
    this.ending = Promise.all([this.ending, lent.work]).then(() => lent.image?.close())
  }
}

function json(value: Offer | Loan | End): PeerResponse {
  return { status: 200, body: JSON.stringify(value) }
}

function refusal(status: number, detail: string): PeerResponse {
  return { status, body: JSON.stringify({ detail }) }
}
