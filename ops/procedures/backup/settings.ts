// The settings that protect backups: how long they are kept, and to which keys they are encrypted.
// Each file's header records them, and the next backup to that place inherits what its command line
// leaves out. So a command line from before a flag was added neither deletes nor exposes anything.
// A header needs no overwriting, and goes with every copy of the folder.

import { checkedRecipients } from './encryption/keys.ts'
import { chainsIn } from './folder.ts'
import { BackupError, type Header } from './frames.ts'
import { firstReadable, headerOf, inspectChains, isEncrypted } from './inspection.ts'
import { storageOf } from './storage/location.ts'

/** A setting is undefined if nobody has chosen it. */
export type Settings = {
  /** How far back restores can go; infinite to delete no chain. */
  readonly keepMs?: number | undefined
  /** Public age keys; empty for `--no-encrypt`. */
  readonly recipients?: readonly string[] | undefined
}

/** An earlier file, with its header unless that is unreadable. */
type Earlier = { readonly path: string; readonly header: Header | null }

export const DEFAULT_KEEP_MS = 7 * 86_400_000

/** The `keepMs` of a chain's headers. */
export function storedKeep(keepMs: number | undefined): number | null {
  return keepMs === undefined ? null : keepMs > Number.MAX_SAFE_INTEGER ? 0 : Math.ceil(keepMs)
}

/** The `--keep` that was chosen for a chain, if its header has one. */
export function keepMsOf(header: Pick<Header, 'keepMs'> | null): number | undefined {
  const keepMs = header?.keepMs ?? undefined
  return keepMs === 0 ? Number.POSITIVE_INFINITY : keepMs
}

/** Completes the given settings with the latest choices in the folder, for whichever cluster. */
export async function settingsForFolder(folder: string, given: Settings): Promise<Settings> {
  const isComplete = given.keepMs !== undefined && given.recipients !== undefined
  if (isComplete || !(await storageOf(folder).isFolder(folder))) return given
  const earlier = (await inspectChains(await chainsIn(folder)))
    .toReversed()
    .map(({ files, origin, path }) => ({ path: files.at(-1)?.path ?? path, header: origin }))
  const keeps = earlier.flatMap(({ header }) => keepMsOf(header) ?? [])
  return {
    keepMs: given.keepMs ?? keeps[0],
    recipients: given.recipients ?? (await recipientsOfEarlier(folder, earlier)),
  }
}

/** The keys of the file that a single backup replaces; undefined unless that is encrypted. */
export async function recipientsOfFile(path: string): Promise<Settings['recipients']> {
  if (!(await isEncrypted(path))) return undefined
  return recipientsOfEarlier(path, [{ path, header: await firstReadable([{ path }], headerOf) }])
}

/** Refuses to follow encrypted backups with a plain one. */
export function notPlain(place: string, cause: string): BackupError {
  return new BackupError(
    'backup-encrypted',
    `the last backup in ${place} is encrypted, ${cause}: give --encrypt-to, or --no-encrypt for a plain one`,
  )
}

/**
 * `earlier` is newest first. A plain file that records no choice cancels no recorded keys: an older
 * release or a second job wrote it. It does cancel unknown keys, or an upgrade would stop a job
 * that gave up encryption long before.
 */
async function recipientsOfEarlier(
  place: string,
  earlier: readonly Earlier[],
): Promise<Settings['recipients']> {
  let isPlainSince = false
  for (const { path, header } of earlier) {
    if (header?.recipients !== undefined) return checkedRecipients(header.recipients, path)
    if (!isPlainSince && (await isEncrypted(path))) throw notPlain(place, 'and names no keys')
    isPlainSince ||= header !== null
  }
  return undefined
}
