// The receiving side of a store copy (protocol.ts): fetches the store file of a peer, the donor. A
// new replica does so before its log and store are opened, and a lagging one while it runs
// (disk-catch-up.ts). If the copy fails, the replica catches up from a snapshot. Only a Refusal,
// such as a port in use, stops a start.

import { statfsSync } from 'node:fs'
import type { CopiedFrom } from '../../base/contract.ts'
import { COPY_TRIES } from '../../base/limits.ts'
import { RULES } from '../../base/rules.ts'
import type { PeerTokens } from '../../network/transport.ts'
import { systemClock } from '../../process/clock.ts'
import { describe, Refusal } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { collectAfter } from '../../process/young-garbage.ts'
import { writeInPlace } from '../../storage/in-place.ts'
import { FILE_FORM } from '../../storage/lmdb/lmdb-store.ts'
import { DonorClient, DonorError, type DonorOffer } from './donor-client.ts'
import { type Folders, isUnused, PartFile } from './part-file.ts'
import type { CopyGrant, CopyRequest } from './protocol.ts'

export type CopierOptions = Pick<CopyRequest, 'cluster' | 'gid' | 'replica'> & {
  readonly folders: Folders
  /** The base URLs of the group, by replica id. */
  readonly urls: readonly string[]
  readonly peerTokens: PeerTokens
  readonly log: Log
  /** How long to look for a donor; by default about one election. */
  readonly donorWaitMs?: number
  /** The free space that the file must leave to running replicas; default 0. */
  readonly reserveBytes?: number
  /** Makes the copy fail at its next request. */
  readonly signal?: AbortSignal
  /** Called before the first chunk, and after each chunk. */
  readonly onProgress: (progress: Progress) => Promise<void> | void
  /** Called with the size of each chunk, for metrics. */
  readonly onChunk?: (bytes: number) => void
}

/** What becomes of the file. `records` are those with which the donor's log segments begin. */
export type Destination = {
  /** Called before the first chunk. Throws to refuse the donor. */
  prepare(records: readonly Uint8Array[]): Promise<void>
  /** Called when the whole file is durable. */
  install(part: PartFile, records: readonly Uint8Array[]): Promise<void>
}

/** The progress of a copy: `bytes` of the `total` file size have arrived from replica `from`. */
export type Progress = { readonly from: number; readonly bytes: number; readonly total: number }

const FALLBACK_TEXT = 'cannot copy the store of another replica: falling back to a snapshot'

/**
 * Copies a donor's store into an unused directory. Returns null if no copy was attempted, or if the
 * copy did not complete.
 */
export async function copyStore(options: CopierOptions): Promise<CopiedFrom | null> {
  const { folders } = options
  if (!isUnused(folders)) return null
  return await fetchStore(options, {
    prepare: () => writeInPlace(folders.storeDir),
    install: (part, records) => part.install(records),
  })
}

/** Fetches a donor's store if it is large. Returns null unless the copy is complete. */
export async function fetchStore(
  options: CopierOptions,
  destination: Destination,
): Promise<CopiedFrom | null> {
  const { cluster, gid, replica, log } = options
  if (options.signal?.aborted) return null
  const rules = Math.max(...RULES.map(({ number }) => number))
  const client = new DonorClient(
    { cluster, gid, replica, form: FILE_FORM, rules },
    options.peerTokens,
  )
  options.signal?.addEventListener('abort', () => void client.close())
  try {
    return await copyFromGroup(client, { ...options, ...destination })
  } catch (error) {
    if (error instanceof Refusal) throw error
    if (!options.signal?.aborted)
      log('warn', FALLBACK_TEXT, { event: 'copyFailed', reason: describe(error) })
    return null
  } finally {
    await client.close()
  }
}

async function copyFromGroup(
  client: DonorClient,
  options: CopierOptions & Destination,
): Promise<CopiedFrom | null> {
  for (let tries = 1; ; tries++) {
    const donor = await client.chooseDonor(options.urls, options.donorWaitMs)
    if (donor === null && tries > 1) throw new DonorError('no replica is ready')
    if (donor === null || !donor.offer.isLarge) return null
    if (donor.offer.unfit !== null) throw new DonorError(donor.offer.unfit)
    try {
      return await copyFrom(client, donor, options)
    } catch (error) {
      options.signal?.throwIfAborted()
      if (!(error instanceof DonorError) || tries === COPY_TRIES) throw error
      const fields = { event: 'copyBroken', reason: error.message }
      options.log('warn', 'store copy was interrupted: starting over', fields)
    }
  }
}

async function copyFrom(
  client: DonorClient,
  donor: DonorOffer,
  options: CopierOptions & Destination,
): Promise<CopiedFrom> {
  const { folders, log, onProgress, onChunk, prepare, install } = options
  const startedAt = systemClock.now().micros
  const { replica: from } = donor
  const grant = await client.begin(donor)
  const records = grant.records.map(record => Buffer.from(record, 'base64'))
  await prepare(records)
  requireFreeSpace(options, grant)
  log('info', 'copying the store of another replica', {
    event: 'copyBegun',
    from,
    bytes: grant.bytes,
  })
  const part = await PartFile.create(folders)
  try {
    const report = () => onProgress({ from, bytes: part.bytes, total: grant.bytes })
    let chunks = 0
    const chunkAt = (at: number) => (at < grant.bytes ? client.chunk(donor, grant, at) : null)
    await report()
    for (let chunk = await chunkAt(0); chunk !== null; await report()) {
      const bytes: Buffer = chunk
      onChunk?.(bytes.length)
      // Fetch the next chunk while this one is written.
      const [next] = await Promise.all([chunkAt(part.bytes + bytes.length), part.append(bytes)])
      chunk = next
      chunks += 1
      collectAfter(bytes.length)
    }
    await install(part, records)
    const decided = await client.finish(donor, grant)
    return { from, decided, startedAt, chunks, bytes: grant.bytes }
  } finally {
    await part.close()
  }
}

/**
 * Throws if the donor's file does not fit on the disk. The fallback, a snapshot, contains no free
 * pages and may still fit.
 */
function requireFreeSpace(
  { folders, reserveBytes = 0 }: CopierOptions,
  { bytes }: CopyGrant,
): void {
  const { bavail, bsize } = statfsSync(folders.storeDir)
  if (bavail * bsize < bytes + reserveBytes)
    throw new Error(`not enough free disk space for ${bytes} bytes`)
}
