// The side of a store copy (protocol.ts) that sends its store file to another replica. For each
// copying replica, this donor pins the file at one commit and has the core retain the log from
// there on, until the copy ends or falls idle.

import { randomUUID } from 'node:crypto'
import type { Copied, Replica } from '../../base/contract.ts'
import { jsonOf } from '../../base/json.ts'
import {
  COPY_BYTES_MIN,
  COPY_IDLE_MS,
  COPY_PIECE_BYTES,
  COPY_USED_SHARE_MIN,
  SNAPSHOT_IDLE_MS,
} from '../../base/limits.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import type { PeerResponse } from '../../http/peer-endpoint.ts'
import type { HostPacer } from '../../node/host-pacer.ts'
import { encodeRecord } from '../../paxos/record.ts'
import { systemClock } from '../../process/clock.ts'
import { FILE_FORM, type FileImage, type LmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import {
  BEGIN,
  CHECKSUM_HEADER,
  CHUNK,
  type CopyGrant,
  type CopyRequest,
  checksumOf,
  copyRequestSchema,
  END,
  type End,
  OFFER,
  type Offer,
} from './protocol.ts'

export type DonorOptions = {
  readonly cluster: string
  readonly store: Pick<LmdbStore, 'image' | 'usage'>
  readonly core: Pick<Replica<never, unknown>, 'marked' | 'durableState'>
  readonly driver: {
    status(): Pick<ReplicaStatus, 'gid' | 'role' | 'isReady' | 'slots'>
    /** Resolves once the core retains its log for this replica. */
    lend(replica: number, copied?: Copied): Promise<void>
  }
  readonly pacer: Pick<HostPacer, 'pace'>
  /** Overrides COPY_IDLE_MS in tests. */
  readonly idleMs?: number
}

type CopySession = {
  readonly id: string
  readonly startedAt: number
  /**
   * The read buffer for all chunks. A new buffer per chunk would cause two full garbage collections
   * a second.
   */
  readonly buffer: Buffer
  /** Periodically renews the core's retention of the log. */
  readonly renewal: NodeJS.Timeout
  /** Ends the session if no chunk is requested in time. */
  readonly idle: NodeJS.Timeout
  /** The store file as of the pinned commit; null until the store has pinned it. */
  image: FileImage | null
  /** The operation in progress on the image. Never rejects. */
  work: Promise<unknown> | null
  chunks: number
}

export class Donor {
  private readonly options: DonorOptions
  /** The copies in progress, by the id of the copying replica. */
  private readonly sessions = new Map<number, CopySession>()
  /** Resolves once the images of all ended sessions are closed. */
  private ending: Promise<unknown> = Promise.resolve()
  private isClosed = false

  constructor(options: DonorOptions) {
    this.options = options
  }

  /** Serves a peer's request. Returns null if the request is not part of a store copy. */
  respond(type: string, body: Buffer): Promise<PeerResponse> | null {
    return [OFFER, BEGIN, CHUNK, END].includes(type)
      ? this.serve(type, copyRequestSchema.safeParse(jsonOf(body)).data ?? null)
      : null
  }

  /** Ends all copy sessions. Call it before the store is closed. */
  async close(): Promise<void> {
    this.isClosed = true
    for (const replica of [...this.sessions.keys()]) this.end(replica)
    await this.ending
  }

  private async serve(type: string, request: CopyRequest | null): Promise<PeerResponse> {
    if (request === null) return rejection(400, 'the request is malformed')
    if (type === CHUNK || type === END) {
      const session = this.sessions.get(request.replica)
      if (session === undefined || session.id !== request.loan)
        return rejection(410, 'the copy session has ended')
      return type === END
        ? json(this.finish(request.replica, session))
        : await this.chunk(session, request)
    }
    const { gid, role, isReady } = this.options.driver.status()
    if (request.cluster !== this.options.cluster || request.gid !== gid) {
      return rejection(421, 'it belongs to another group')
    }
    if (!isReady || this.isClosed) return rejection(409, 'it is not ready')
    const offer = this.offer(request)
    if (type === OFFER) return json({ ...offer, isLeader: role === 'leader' })
    return offer.unfit === null ? await this.begin(request) : rejection(409, offer.unfit)
  }

  private offer({ form, rules }: CopyRequest): Omit<Offer, 'isLeader'> {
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

  private async begin(request: CopyRequest): Promise<PeerResponse> {
    const { replica } = request
    const { store, core, driver } = this.options
    const session = this.open(replica)
    const image = await this.tracked(session, async () => {
      // The log is retained first, so that no slot falls between the file and the retained log.
      await driver.lend(replica)
      session.image = await store.image()
      return session.image
    })
    // Check again: the cluster version may have been raised meanwhile, and the file may reflect
    // that.
    const { unfit } = this.isClosed ? { unfit: 'it is stopping' } : this.offer(request)
    if (unfit !== null) {
      if (this.sessions.get(replica) === session) this.end(replica)
      return rejection(409, unfit)
    }
    // Leave out the Paxos promise, which belongs to this acceptor alone.
    const records = core.durableState().filter(({ type }) => type !== 'promise')
    const encoded = records.map(record => Buffer.from(encodeRecord(record)).toString('base64'))
    return json({ loan: session.id, bytes: image.bytes, records: encoded })
  }

  private open(replica: number): CopySession {
    const { driver, idleMs = COPY_IDLE_MS } = this.options
    this.end(replica)
    const session: CopySession = {
      id: randomUUID(),
      startedAt: systemClock.now().micros,
      buffer: Buffer.allocUnsafeSlow(COPY_PIECE_BYTES),
      renewal: setInterval(() => void driver.lend(replica), SNAPSHOT_IDLE_MS / 4),
      idle: setTimeout(() => this.end(replica), idleMs),
      ...{ image: null, work: null, chunks: 0 },
    }
    this.sessions.set(replica, session)
    return session
  }

  private async chunk(session: CopySession, { at = 0 }: CopyRequest): Promise<PeerResponse> {
    const { image, buffer } = session
    if (image === null || session.work !== null)
      return rejection(409, 'another read is in progress')
    if (at >= image.bytes) return rejection(400, 'the range is past the end of the file')
    session.idle.refresh()
    const body = await this.tracked(session, async () => {
      const piece = await image.read(at, buffer)
      await this.options.pacer.pace('repair', { bytes: piece.length })
      return piece
    })
    session.chunks += 1
    const checksum = {
      'content-type': 'application/octet-stream',
      [CHECKSUM_HEADER]: checksumOf(body, at),
    }
    return { status: 200, headers: checksum, body }
  }

  private finish(replica: number, { startedAt, chunks, image }: CopySession): End {
    const { driver } = this.options
    void driver.lend(replica, { startedAt, chunks, bytes: image?.bytes ?? 0 })
    this.end(replica)
    return { decided: driver.status().slots.decided }
  }

  private async tracked<T>(session: CopySession, work: () => Promise<T>): Promise<T> {
    const done = work()
    session.work = done.catch(() => undefined)
    try {
      return await done
    } finally {
      session.work = null
    }
  }

  private end(replica: number): void {
    const session = this.sessions.get(replica)
    if (session === undefined) return
    this.sessions.delete(replica)
    clearInterval(session.renewal)
    clearTimeout(session.idle)
    this.ending = Promise.all([this.ending, session.work]).then(() => session.image?.close())
  }
}

function json(value: Offer | CopyGrant | End): PeerResponse {
  return { status: 200, body: JSON.stringify(value) }
}

function rejection(status: number, detail: string): PeerResponse {
  return { status, body: JSON.stringify({ detail }) }
}
