// Reads the metadata of backup files, for pruning, the overwrite checks and the choice of a chain
// to restore. An encrypted file needs no key for this: its header and cut are in clear text.

import { isCode } from '../../../server/credentials/secrets.ts'
import { hasKeys, InventoryTaker, restorableIds } from '../../../server/shardkv/inventory.ts'
import { type FilePart, type Reading, readBackup } from './file-reader.ts'
import type { Chain } from './folder.ts'
import { BackupError, type Header } from './frames.ts'
import { addToInventory, type Cut, type Holdings } from './records.ts'
import { storageOf } from './storage/location.ts'

/**
 * A chain with at least one file. `at` and `lastAt` are the times of its first and last cuts.
 * `origin` is the first readable header of its files; null if there is none.
 */
export type KnownChain = Chain & {
  readonly origin: Header | null
  readonly at: number
  readonly lastAt: number
}

export function partsOf(
  path: string,
  reading: Reading = { acceptsSummary: true },
): AsyncGenerator<FilePart> {
  return readBackup(storageOf(path).read(path), path, reading)
}

/** Reads only the start of the file. */
export async function headerOf(path: string): Promise<Header> {
  for await (const part of partsOf(path)) if (part.type === 'header') return part.header
  throw new BackupError('backup-damaged', `${path} has no header`)
}

/**
 * Reads the whole file and returns its cut. If an earlier release left out the cut's `holdings`, they
 * are taken from this file's records. Where those are encrypted or in earlier files, any put counts
 * as a key, and the keyspaces stay unknown.
 */
export async function cutOf(path: string): Promise<Cut & { readonly holdings: Holdings }> {
  const taker = new InventoryTaker()
  let isFull = false
  for await (const part of partsOf(path)) {
    if (part.type === 'header') isFull = part.header.previous === null
    if (part.type === 'records') for (const record of part.records) addToInventory(taker, record)
    if (part.type !== 'cut') continue
    const { cut, unreadRecords = 0 } = part
    const { inventory } = taker
    const holdings =
      isFull && unreadRecords === 0
        ? { hasKeys: hasKeys(inventory), keyspaces: restorableIds(inventory) }
        : { hasKeys: hasKeys(inventory) || (cut.puts ?? unreadRecords) > 0 }
    return { holdings, ...cut }
  }
  throw new BackupError('backup-damaged', `${path} has no end mark`)
}

/** Adds origin and times to each chain that has a finished file, and sorts them by first cut. */
export async function inspectChains(chains: readonly Chain[]): Promise<readonly KnownChain[]> {
  const known: KnownChain[] = []
  for (const chain of chains) {
    const { 0: first } = chain.files
    if (first === undefined) continue
    const origin = await firstReadable(chain.files, headerOf)
    known.push({ ...chain, origin, at: first.at, lastAt: chain.files.at(-1)?.at ?? first.at })
  }
  return known.sort((one, other) => one.at - other.at)
}

/** Whether the chain ever had a key of either kind. Null if damage hides that. */
export async function hasHadKeys({ files }: Chain): Promise<boolean | null> {
  const taker = new InventoryTaker()
  try {
    for (const { path } of files) {
      for await (const part of partsOf(path)) {
        if (part.type === 'records') {
          for (const record of part.records) addToInventory(taker, record)
          if (hasKeys(taker.inventory)) return true
        }
        if (part.type !== 'cut') continue
        const { holdings, puts } = part.cut
        if (holdings?.hasKeys) return true
        if (holdings) return (await cutOf(files.at(-1)?.path ?? path)).holdings.hasKeys
        if (part.unreadRecords && puts !== 0) return true
      }
    }
    return false
  } catch (error) {
    if (error instanceof BackupError) return null
    throw error
  }
}

/** What `read` gives for the first file that is neither damaged nor deleted; null if none is. */
export async function firstReadable<T>(
  files: readonly { readonly path: string }[],
  read: (path: string) => Promise<T>,
): Promise<T | null> {
  for (const { path } of files) {
    try {
      return await read(path)
    } catch (error) {
      if (!(error instanceof BackupError || isCode(error, 'ENOENT'))) throw error
    }
  }
  return null
}

/** Whether the path is a file with an encrypted backup. Reads only its start. */
export async function isEncrypted(path: string): Promise<boolean> {
  if (!(await storageOf(path).stat(path))?.bytes) return false
  let isFound = false
  const onEncrypted = (): void => {
    isFound = true
  }
  const parts = partsOf(path, { acceptsSummary: true, onEncrypted })
  try {
    await parts.next()
  } catch (error) {
    // Damage further on does not change how the file begins.
    if (!(error instanceof BackupError)) throw error
  } finally {
    await parts.return(undefined)
  }
  return isFound
}
