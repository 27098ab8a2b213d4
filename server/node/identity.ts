// Whose data a directory holds. A directory that was emptied and filled again is another life of its
// replica, with another incarnation: it must not vote under the old one, whose promises it has lost.
// So the identity is written once, durably, before anything else, and never guessed again.

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { isRecord } from '../base/json.ts'
import type { StartCounts } from '../network/transport.ts'
import {
  accessProblem,
  foreignFile,
  isWritableByOthers,
  ownAccount,
  shownMode,
  whyNotMade,
} from '../process/file-access.ts'
import { writeWhole } from '../storage/atomic-file.ts'
import { syncDirectory } from '../storage/log/files.ts'
import { lockFolder } from './identity-lock.ts'
import { openStartCounts, STARTS_FILE } from './start-counts.ts'
import { VOTES_FILE } from './vote-file.ts'

/** What a data directory was made for. `incarnation`: 16 hex digits, new for each directory. */
export type Identity = {
  readonly cluster: string
  readonly gid: number
  readonly replica: number
  readonly kind: 'shardmaster' | 'shardkv'
  readonly incarnation: string
}

export type DataDirectoryOptions = Omit<Identity, 'incarnation'> & {
  readonly dir: string
  /** What it holds is taken up by another life of the replica. */
  readonly isOtherLife?: boolean
}

/** An open data directory: locked, and its identity checked. */
export type DataDirectory = {
  readonly identity: Identity
  /** It was made just now. */
  readonly isNew: boolean
  /** Folders for the log and the store; they are there. */
  readonly logDir: string
  readonly storeDir: string
  readonly startCounts: StartCounts
  /** Lets go of the lock; log and store must be closed by then. */
  release(): Promise<void>
}

/** The directory must not be used; the message says what to do. Nothing was changed. */
export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError'
}

const FORMAT = 1
const FILE = 'identity.json'
const FOLDERS = ['log', 'store'] as const
/** All that one life of a replica has written. */
export const OF_A_LIFE: readonly string[] = [FILE, STARTS_FILE, VOTES_FILE, ...FOLDERS]

/** Opens the data directory, making it (mode 0700) if it is not there or empty. */
export async function openDataDirectory(options: DataDirectoryOptions): Promise<DataDirectory> {
  const { dir } = options
  await makePrivate(dir)
  const release = await lockFolder(dir)
  if (release === null) refuse(dir, 'is in use by another process')
  try {
    const found = readIdentity(dir)
    if (found !== null) compare(dir, found, options)
    const isKept = found !== null && options.isOtherLife !== true
    const identity = isKept ? found : writeIdentity(options)
    const [logDir, storeDir] = FOLDERS.map(name => path.join(dir, name))
    if (logDir === undefined || storeDir === undefined) throw new Error('two folders')
    for (const folder of [logDir, storeDir]) {
      fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
      // A copy may have left it open, and the directory above no longer keeps others out.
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

/** Others may look at the names in it; what it holds is in folders and files of its own. */
async function makePrivate(dir: string): Promise<void> {
  const made = makeFolder(dir)
  if (made !== undefined) await syncDirectory(path.dirname(made))
  refuseShared(dir)
  const foreign = accessProblem(dir) ?? foreignFile(dir)
  if (foreign === null) return
  refuse(
    dir,
    `cannot be used: ${foreign}; change its owner to this user (chown -R), or use another`,
  )
}

/** The topmost folder that had to be made for it, if any. */
function makeFolder(dir: string): string | undefined {
  try {
    return fs.mkdirSync(dir, { recursive: true, mode: 0o700 })
  } catch (error) {
    return refuse(dir, `cannot be created: ${whyNotMade(dir, error)}`)
  }
}

function refuseShared(dir: string): void {
  const found = fs.statSync(dir)
  if (!isWritableByOthers(found)) return
  const isGroupOnly = (found.mode & 0o002) === 0
  if (isGroupOnly && found.uid === ownAccount().uid) {
    // Volumes of containers give their group this right again at each mount.
    fs.chmodSync(dir, found.mode & 0o7755)
    return
  }
  const advice = 'chmod go-w it, or name a subdirectory, which will be created'
  refuse(dir, `is writable by other users (mode ${shownMode(found)}): ${advice}`)
}

/** Null in a directory without data. */
function readIdentity(dir: string): Identity | null {
  const file = path.join(dir, FILE)
  if (!fs.existsSync(file)) {
    const left = FOLDERS.filter(name => fs.existsSync(path.join(dir, name)))
    if (left.length === 0) return null
    refuse(dir, `holds data (${left.join(', ')}) but no ${FILE}: restore that, or start empty`)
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
  const isWhole =
    typeof cluster === 'string' &&
    typeof gid === 'number' &&
    typeof replica === 'number' &&
    (kind === 'shardmaster' || kind === 'shardkv') &&
    typeof incarnation === 'string' &&
    /^[0-9a-f]{16}$/.test(incarnation)
  if (!isWhole) refuse(dir, `has a damaged ${FILE}`)
  return { cluster, gid, replica, kind, incarnation }
}

function compare(dir: string, found: Identity, wanted: DataDirectoryOptions): void {
  for (const field of ['cluster', 'kind', 'gid', 'replica'] as const) {
    if (found[field] === wanted[field]) continue
    refuse(dir, `belongs to ${field} ${found[field]}, not ${wanted[field]}`)
  }
}

function writeIdentity(options: DataDirectoryOptions): Identity {
  const { dir, cluster, gid, replica, kind } = options
  const incarnation = randomBytes(8).toString('hex')
  const identity: Identity = { cluster, gid, replica, kind, incarnation }
  writeWhole(dir, FILE, `${JSON.stringify({ format: FORMAT, ...identity }, null, 2)}\n`)
  return identity
}

function refuse(dir: string, why: string): never {
  throw new DataDirectoryError(`data directory ${dir} ${why}`)
}
