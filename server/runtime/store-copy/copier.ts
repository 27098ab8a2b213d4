// The new replica's side of a store copy (protocol.ts). Before anything is opened in its directory,
// it fetches another replica's store file. After any failure it starts with an empty store.

import { statfsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { CopiedFrom } from '../../base/contract.ts'
import { COPY_REST, COPY_TRIES } from '../../base/limits.ts'
import { RULES } from '../../base/rules.ts'
import type { PeerTokens } from '../../network/transport.ts'
import { systemClock } from '../../process/clock.ts'
import { describe, Refusal } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { FILE_FORM } from '../../storage/lmdb/lmdb-store.ts'
import { type Folders, isUnused, PartFile } from './part-file.ts'
import type { Loan, Wish } from './protocol.ts'
import { type Giver, Source, SourceError } from './source.ts'
import { youngCollector } from './young-garbage.ts'

export type CopierOptions = Pick<Wish, 'cluster' | 'gid' | 'replica'> & {
  readonly folders: Folders
  /** The base URLs of the group, by replica id. */
  readonly urls: readonly string[]
  readonly peerTokens: PeerTokens
  readonly log: Log
  /** Called before the first chunk, and after each chunk. */
  readonly onProgress: (progress: Progress) => Promise<void> | void
}

/** `from`: the donor's replica id. `total`: the size of the whole file. */
export type Progress = { readonly from: number; readonly bytes: number; readonly total: number }

const COLLECT_PIECES = 4
const WITHOUT = 'cannot copy the store of another replica: falling back to a snapshot'

/** Returns null if nothing was copied, in which case the store is unchanged. */
export async function copyStore(options: CopierOptions): Promise<CopiedFrom | null> {
  const { cluster, gid, replica, folders, log } = options
  if (!isUnused(folders)) return null
  const rules = Math.max(...RULES.map(({ number }) => number))
  const source = new Source({ cluster, gid, replica, form: FILE_FORM, rules }, options.peerTokens)
  try {
    return await copyFromGroup(source, options)
  } catch (error) {
    if (error instanceof Refusal) throw error
    log('warn', WITHOUT, { event: 'copyFailed', reason: describe(error) })
    return null
  } finally {
    await source.close()
  }
}

async function copyFromGroup(source: Source, options: CopierOptions): Promise<CopiedFrom | null> {
  for (let tries = 1; ; tries++) {
    const giver = await source.giverAmong(options.urls)
    if (giver === null && tries > 1) throw new SourceError('no replica is ready')
    if (giver === null || !giver.offer.isLarge) return null
    if (giver.offer.unfit !== null) throw new SourceError(giver.offer.unfit)
    try {
      return await copyFrom(source, giver, options)
    } catch (error) {
      if (!(error instanceof SourceError) || tries === COPY_TRIES) throw error
      const fields = { event: 'copyBroken', reason: error.message }
      options.log('warn', 'store copy was interrupted: starting over', fields)
    }
  }
}

async function copyFrom(
  source: Source,
  giver: Giver,
  { folders, log, onProgress }: CopierOptions,
): Promise<CopiedFrom> {
  const startedAt = systemClock.now().micros
  const { replica: from } = giver
  const loan = await source.begin(giver)
  refuseWithoutRoom(folders, loan)
  log('info', 'copying the store of another replica', {
    event: 'copyBegun',
    from,
    bytes: loan.bytes,
  })
  const part = await PartFile.create(folders)
  try {
    const tell = () => onProgress({ from, bytes: part.bytes, total: loan.bytes })
    const collect = youngCollector()
    let chunks = 0
    const pieceAt = (at: number) => (at < loan.bytes ? source.piece(giver, loan, at) : null)
    await tell()
    for (let piece = await pieceAt(0); piece !== null; await tell()) {
      const askedAt = performance.now()
      const { bytes, isBusy } = piece
      // Fetch the next chunk while this one is written.
      const [next] = await Promise.all([pieceAt(part.bytes + bytes.length), part.append(bytes)])
      piece = next
      chunks += 1
      if (chunks % COLLECT_PIECES === 0) collect()
      if (isBusy) await sleep(COPY_REST * (performance.now() - askedAt))
    }
    await part.install(loan.records.map(record => Buffer.from(record, 'base64')))
    const decided = await source.finish(giver, loan)
    return { from, decided, startedAt, chunks, bytes: loan.bytes }
  } finally {
    await part.close()
  }
}

/** The fallback, a snapshot, contains no free pages and may still fit. */
function refuseWithoutRoom({ storeDir }: Folders, { bytes }: Loan): void {
  const { bavail, bsize } = statfsSync(storeDir)
  if (bavail * bsize < bytes) throw new Error(`not enough free disk space for ${bytes} bytes`)
}
