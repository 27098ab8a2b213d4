// Opens a data directory and checks which replica it belongs to. An emptied directory starts a new
// incarnation of its replica, which must not vote as the old one, whose promises it has lost. The
// identity is therefore written once, durably, before anything else, and is never inferred.

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { isRecord } from '../base/json.ts'
import type { StartCounts } from '../network/transport.ts'
import {
  accessProblem,
  closedMountPoint,
  foreignFile,
  isWritableByOthers,
  notMade,
  ownAccount,
  shownMode,
} from '../process/file-access.ts'
import { transient } from '../process/transient.ts'
import { replaceDataFile } from '../storage/atomic-file.ts'
import { syncDirectory } from '../storage/log/files.ts'
import { checkPinned, pinFolder } from '../storage/pinned-folder.ts'
import { lockFolder, type ReleaseLock } from './identity-lock.ts'
import { openStartCounts, STARTS_FILE } from './start-counts.ts'
import { VOTES_FILE } from './vote-file.ts'

/**
 * The replica that a data directory belongs to. `incarnation` is 16 hex digits, chosen at random
 * for each new directory.
 */
export type Identity = {
  readonly cluster: string
  readonly gid: number
  readonly replica: number
  readonly kind: 'shardmaster' | 'shardkv'
  readonly incarnation: string
}

export type DataDirectoryOptions = Omit<Identity, 'incarnation'> & {
  readonly dir: string
  /** Keeps the data, but under a new incarnation, as a forced recovery requires. */
  readonly isNewIncarnation?: boolean
}

/** An open data directory: locked, and its identity checked. */
export type DataDirectory = {
  readonly identity: Identity
  /** Whether the directory had no identity before. */
  readonly isNew: boolean
  /** The folders of the log and the store. Both exist. */
  readonly logDir: string
  readonly storeDir: string
  readonly startCounts: StartCounts
  /** Releases the lock. The log and the store must be closed by then. */
  release(): Promise<void>
}

/** The directory must not be used; the message says what to do. Nothing was changed. */
export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError'
}

const FORMAT = 1
const FILE = 'identity.json'
const OWNER_FIELDS = ['cluster', 'kind', 'gid', 'replica'] as const
const FOLDERS = ['log', 'store'] as const
/** Requests a forced recovery (runtime/forced-recovery.ts). */
export const RECOVERY_FILE = 'goes-on-alone'
/** The files and folders that belong to one incarnation. */
export const INCARNATION_FILES: readonly string[] = [
  RECOVERY_FILE,
  FILE,
  STARTS_FILE,
  VOTES_FILE,
  ...FOLDERS,
]

/**
 * Opens the data directory. Creates it (mode 0700) if it is missing, and gives an empty one an
 * identity.
 */
export async function openDataDirectory(options: DataDirectoryOptions): Promise<DataDirectory> {
  const { dir } = options
  await makePrivate(dir)
  const unpin = pinFolder(dir)
  let unlock: ReleaseLock | null = null
  const release = async (): Promise<void> => {
    await unlock?.()
    unpin()
  }
  try {
    unlock = await lockFolder(dir)
    if (unlock === null) refuseLocked(options)
    checkPinned(dir)
    const found = readIdentity(dir)
    if (found !== null) checkIdentity(dir, found, options)
    const isKept = found !== null && options.isNewIncarnation !== true
    const identity = isKept ? found : writeIdentity(options)
    const [logDir, storeDir] = FOLDERS.map(name => path.join(dir, name))
    if (logDir === undefined || storeDir === undefined) throw new Error('two folders')
    for (const folder of [logDir, storeDir]) {
      fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
      // Copying may have made the folder world-readable, and its parent need not be private.
      if ((fs.statSync(folder).mode & 0o007) !== 0) fs.chmodSync(folder, 0o700)
    }
    await syncDirectory(dir)
    const startCounts = openStartCounts(dir)
    return { identity, isNew: found === null, logDir, storeDir, startCounts, release }
  } catch (error) {
    await release()
    throw error
  }
}

/**
 * Creates the directory if needed, and checks that it belongs to this user. Other users may be able
 * to list it, since the data is in private files and subfolders.
 */
async function makePrivate(dir: string): Promise<void> {
  const created = makeFolder(dir)
  if (created !== undefined) await syncDirectory(path.dirname(created))
  refuseShared(dir)
  const denied = closedMountPoint(dir)
  if (denied !== null) throw transient(new DataDirectoryError(`data directory ${denied}`))
  const foreign = accessProblem(dir) ?? foreignFile(dir)
  if (foreign === null) return
  refuse(
    dir,
    `cannot be used: ${foreign}; change its owner to this user (chown -R), or use another`,
  )
}

/** Returns the topmost folder that had to be created, if any. */
function makeFolder(dir: string): string | undefined {
  try {
    return fs.mkdirSync(dir, { recursive: true, mode: 0o700 })
  } catch (error) {
    const failure = `data directory ${dir} cannot be created`
    throw notMade(dir, error, why => new DataDirectoryError(`${failure}: ${why}`))
  }
}

function refuseShared(dir: string): void {
  const found = fs.statSync(dir)
  if (!isWritableByOthers(found)) return
  const isGroupOnly = (found.mode & 0o002) === 0
  if (isGroupOnly && found.uid === ownAccount().uid) {
    // Container volumes are made group-writable again at each mount.
    fs.chmodSync(dir, found.mode & 0o7755)
    return
  }
  const advice = 'chmod go-w it, or name a subdirectory, which will be created'
  refuse(dir, `is writable by other users (mode ${shownMode(found)}): ${advice}`)
}

/** Reads the directory's identity. Returns null if the directory holds no data yet. */
function readIdentity(dir: string): Identity | null {
  const file = path.join(dir, FILE)
  if (!fs.existsSync(file)) {
    const existing = FOLDERS.filter(name => fs.existsSync(path.join(dir, name)))
    if (existing.length === 0) return null
    refuse(dir, `holds data (${existing.join(', ')}) but no ${FILE}: restore that, or start empty`)
  }
  return parseIdentity(dir, fs.readFileSync(file, 'utf8'))
}

function parseIdentity(dir: string, text: string): Identity {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    value = null
  }
  if (!isRecord(value)) refuse(dir, `has a damaged ${FILE}`)
  const { format, cluster, gid, replica, kind, incarnation } = value
  if (format !== FORMAT) {
    refuse(dir, `has format ${format}; this program knows ${FORMAT}: written by a newer version?`)
  }
  const isValid =
    typeof cluster === 'string' &&
    typeof gid === 'number' &&
    typeof replica === 'number' &&
    (kind === 'shardmaster' || kind === 'shardkv') &&
    typeof incarnation === 'string' &&
    /^[0-9a-f]{16}$/.test(incarnation)
  if (!isValid) refuse(dir, `has a damaged ${FILE}`)
  return { cluster, gid, replica, kind, incarnation }
}

function checkIdentity(dir: string, found: Identity, wanted: DataDirectoryOptions): void {
  for (const field of OWNER_FIELDS) {
    if (found[field] === wanted[field]) continue
    refuse(dir, `belongs to ${field} ${found[field]}, not ${wanted[field]}`)
  }
}

function writeIdentity(options: DataDirectoryOptions): Identity {
  const { dir, cluster, gid, replica, kind } = options
  const incarnation = randomBytes(8).toString('hex')
  const identity: Identity = { cluster, gid, replica, kind, incarnation }
  replaceDataFile(dir, FILE, `${JSON.stringify({ format: FORMAT, ...identity }, null, 2)}\n`)
  return identity
}

/** The holder may be this replica's predecessor, which is about to exit. */
function refuseLocked(options: DataDirectoryOptions): never {
  const { dir } = options
  const found = readIdentity(dir)
  const error = new DataDirectoryError(`data directory ${dir} is in use by another process`)
  const isForeign = found !== null && OWNER_FIELDS.some(field => found[field] !== options[field])
  throw isForeign ? error : transient(error)
}

function refuse(dir: string, why: string): never {
  throw new DataDirectoryError(`data directory ${dir} ${why}`)
}
