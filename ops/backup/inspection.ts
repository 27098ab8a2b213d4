// Reads the metadata of backup files, for pruning, the overwrite checks and the choice of a chain
// to restore. An encrypted file needs no key for this: its header and cut are in clear text.

import { isCode } from '../../server/credentials/secrets.ts'
import { type FilePart, type Reading, readBackup } from './file-reader.ts'
import type { Chain } from './folder.ts'
import { BackupError, type Header } from './frames.ts'
import type { Cut } from './records.ts'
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
 * Reads the whole file and returns its cut. If an earlier release left out the cut's `puts`, the
 * put records of this file are counted instead.
 */
export async function cutOf(path: string): Promise<Cut & { readonly puts: number }> {
  let puts = 0
  for await (const part of partsOf(path)) {
    if (part.type === 'records') puts += part.records.filter(({ type }) => type === 'put').length
    if (part.type === 'cut')
      return { ...part.cut, puts: part.cut.puts ?? puts + (part.unreadRecords ?? 0) }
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

/** Whether any key was ever written to the chain. Null if damage hides that. */
export async function hasKeys({ files }: Chain): Promise<boolean | null> {
  try {
    for (const { path } of files) {
      for await (const part of partsOf(path)) {
        if (part.type === 'records' && part.records.some(({ type }) => type === 'put')) return true
        if (part.type !== 'cut') continue
        if (part.cut.puts === undefined) {
          if (part.unreadRecords) return true
        } else return part.cut.puts > 0 || (await cutOf(files.at(-1)?.path ?? path)).puts > 0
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
