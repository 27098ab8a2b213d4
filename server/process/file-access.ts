// Checks file permissions and explains access errors. The checks ask who else has access instead of
// demanding one mode, because containers and systemd provide secrets as root-owned files that the
// process's group can read, in world-readable folders.

import fs from 'node:fs'
import path from 'node:path'
import { transient } from './transient.ts'

/** Owner, group and mode of a file, as `stat` gives them. */
export type Permissions = { readonly uid: number; readonly gid: number; readonly mode: number }

/** The user that the process runs as, and all its groups. */
export type Account = { readonly uid: number; readonly groups: readonly number[] }

const WRITE = 0o2
const ANY = 0o7
const ROOT = 0

export function ownAccount(): Account {
  const { getuid, getgid, getgroups } = process
  return { uid: getuid?.() ?? ROOT, groups: [getgid?.() ?? ROOT, ...(getgroups?.() ?? [])] }
}

/** Whether users other than root and this one can read a secret, or change it. */
export function isExposed(secret: Permissions, self = ownAccount()): boolean {
  return isGrantedToOthers(ANY, secret, self)
}

/** Whether users other than root and this one can make or replace files in a folder. */
export function isWritableByOthers(folder: Permissions, self = ownAccount()): boolean {
  return isGrantedToOthers(WRITE, folder, self)
}

/**
 * Whether other users have any of these rights. Group permissions do not count if root owns the
 * file and the group is root's or one of this process's.
 */
function isGrantedToOthers(
  rights: number,
  { uid, gid, mode }: Permissions,
  self: Account,
): boolean {
  if ((mode & rights) !== 0) return true
  if ((mode & (rights << 3)) === 0) return false
  return uid !== ROOT || !(gid === ROOT || self.groups.includes(gid))
}

/** The mode as people write it: `0755`. */
export function shownMode({ mode }: Permissions): string {
  return (mode & 0o7777).toString(8).padStart(4, '0')
}

/** The owner's name, or `user 1000` if the machine has no name for the id. */
export function ownerOf(file: string): string {
  return userName(fs.statSync(file).uid)
}

function userName(uid: number): string {
  try {
    const accounts = fs.readFileSync('/etc/passwd', 'utf8').split('\n')
    const name = accounts.find(line => line.split(':')[2] === String(uid))?.split(':')[0]
    if (name !== undefined) return name
  } catch {
    // no /etc/passwd: use the numeric id
  }
  return uid === ROOT ? 'root' : `user ${uid}`
}

/** The error for a folder that could not be created. `explain` gets the ancestor that is at fault. */
export function notMade(folder: string, error: unknown, explain: (why: string) => Error): Error {
  let above = path.resolve(folder)
  for (; !fs.existsSync(above); above = path.dirname(above)) {
    const target = linkTarget(above)
    if (target === null) continue
    const why = `${above} links to ${target}, which does not exist: check that its disk is mounted`
    return transient(explain(why))
  }
  if (!fs.statSync(above).isDirectory()) return explain(`${above} is a file, not a folder`)
  const denied = closedMountPoint(above)
  if (denied !== null) return transient(explain(denied))
  return explain(accessProblem(above) ?? (error instanceof Error ? error.message : String(error)))
}

/** Why this process cannot use a folder that may only lack its volume; otherwise null. */
export function closedMountPoint(folder: string): string | null {
  const problem = accessProblem(folder)
  if (problem === null) return null
  // A folder that cannot even be listed may be empty too.
  const hasEntries =
    accessProblem(folder, fs.constants.R_OK) === null && fs.readdirSync(folder).length > 0
  return hasEntries ? null : `${problem}: mount its volume, or change its owner (chown -R)`
}

function linkTarget(file: string): string | null {
  try {
    return fs.readlinkSync(file)
  } catch {
    return null
  }
}

/** Why this process cannot access the file, or null if it can. */
export function accessProblem(file: string, rights = fs.constants.R_OK | fs.constants.W_OK) {
  try {
    fs.accessSync(file, rights)
    return null
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : null
    if (code === 'ENOENT') return null // removed meanwhile
    if (code === 'EROFS') return `${file} is on a read-only file system`
    const self = userName(ownAccount().uid)
    const mode = shownMode(fs.statSync(file))
    return `${file} belongs to ${ownerOf(file)} (mode ${mode}), and this process runs as ${self}`
  }
}

/**
 * Describes the first file that this process cannot use, in a folder and its direct subfolders.
 * Such files are left by a start under another user.
 */
export function foreignFile(folder: string): string | null {
  const below = fs.readdirSync(folder, { withFileTypes: true })
  for (const entry of below) {
    // Every ext4 volume has this root-owned folder at its top.
    if (entry.name === 'lost+found') continue
    const file = path.join(folder, entry.name)
    const problem = accessProblem(file)
    if (problem !== null) return problem
    if (!entry.isDirectory()) continue
    for (const name of fs.readdirSync(file)) {
      const inside = accessProblem(path.join(file, name))
      if (inside !== null) return inside
    }
  }
  return null
}
