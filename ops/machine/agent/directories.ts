// The replicas' directories below a machine's `data/`:
//
//   shardmaster, kvN   in use; `assigned.json` in each says which assignment it belongs to
//   set-aside/         stopped, until the shardmasters order their deletion
//   kept/              may hold the only copy of some writes; only an operator deletes these
//   deleting/          renamed here first, so that a crash leaves no half of a directory in use

import fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import * as z from 'zod'
import { jsonOf } from '../../../server/base/json.ts'
import { isCode } from '../../../server/credentials/secrets.ts'
import { quarantinedIn } from '../../../server/runtime/quarantine.ts'
import type { Directory } from '../../../server/shardmaster/fleet/agent-plan.ts'
import { replaceInBackground } from '../../../server/storage/atomic-file.ts'
import { syncDirectory } from '../../../server/storage/log/files.ts'
import { checkPinned } from '../../../server/storage/pinned-folder.ts'

export type DirectoryOnDisk = Directory & { readonly path: string }

const MARKER_FILE = 'assigned.json'
const MARKER = z.object({ owner: z.string(), replica: z.int(), since: z.int(), epoch: z.number() })
type Marker = z.infer<typeof MARKER>
const IDENTITY = z.object({ replica: z.int() })
/** Matches no assignment, so the directory is never started and never deleted. */
const DAMAGED: Marker = { owner: 'unknown', replica: 0, since: 0, epoch: 0 }

const IN_USE = /^(?:shardmaster|kv([1-9]\d*))$/
const SET_ASIDE = /^(?:shardmaster|kv([1-9]\d*))-[\d-]+$/

/** The name of a replica's directory and process. */
export function replicaName(gid: number): string {
  return gid === 0 ? 'shardmaster' : `kv${gid}`
}

export class Directories {
  private readonly data: string

  constructor(data: string) {
    this.data = data
  }

  /** Throws if a directory cannot be read, which must not be taken for its absence. */
  list(): readonly DirectoryOnDisk[] {
    const aside = join(this.data, 'set-aside')
    return [...listIn(this.data, false), ...(fs.existsSync(aside) ? listIn(aside, true) : [])]
  }

  /** Throws like `list`. */
  inUse(gid: number): DirectoryOnDisk | undefined {
    const names = fs.readdirSync(this.data).filter(name => name === replicaName(gid))
    return listIn(this.data, false, names)[0]
  }

  async create(gid: number, marker: Marker): Promise<void> {
    const path = join(this.data, replicaName(gid))
    checkPinned(path)
    await fs.promises.mkdir(path, { recursive: true, mode: 0o700 })
    await this.mark(path, marker)
    await syncDirectory(this.data)
  }

  mark(path: string, { owner, replica, since, epoch }: Marker): Promise<void> {
    const text = `${JSON.stringify({ owner, replica, since, epoch })}\n`
    return replaceInBackground({ [join(path, MARKER_FILE)]: text }, { reserveIn: path })
  }

  /** Resolves to the new path, as do the other moves. */
  setAside({ path, gid, since }: DirectoryOnDisk): Promise<string> {
    return move(path, join(this.data, 'set-aside', `${replicaName(gid)}-${since}-${Date.now()}`))
  }

  bringBack({ path, gid }: DirectoryOnDisk): Promise<string> {
    return move(path, join(this.data, replicaName(gid)))
  }

  keep({ path }: DirectoryOnDisk): Promise<string> {
    return move(path, join(this.data, 'kept', basename(path)))
  }

  countKept(): number {
    const kept = join(this.data, 'kept')
    return fs.existsSync(kept) ? fs.readdirSync(kept).length : 0
  }

  /** Leaves the deletion to `purge`. Resolves to the new paths of what the replica had quarantined. */
  async discard({ path }: DirectoryOnDisk): Promise<readonly string[]> {
    const kept: string[] = []
    for (const name of quarantinedIn(path))
      kept.push(await move(join(path, name), join(this.data, 'kept', basename(path), name)))
    await move(path, join(this.data, 'deleting', basename(path)))
    return kept
  }

  /** Deletes what was discarded. */
  async purge(): Promise<void> {
    const folder = join(this.data, 'deleting')
    if (!fs.existsSync(folder)) return
    for (const name of fs.readdirSync(folder))
      await fs.promises.rm(join(folder, name), { recursive: true, force: true })
  }
}

function listIn(
  folder: string,
  isSetAside: boolean,
  names: readonly string[] = fs.readdirSync(folder),
): readonly DirectoryOnDisk[] {
  return names.flatMap(name => {
    const match = (isSetAside ? SET_ASIDE : IN_USE).exec(name)
    const path = join(folder, name)
    const marker = match && readMarker(path)
    return match && marker ? [{ ...marker, gid: Number(match[1] ?? 0), isSetAside, path }] : []
  })
}

/** Null if no replica has used the directory. */
function readMarker(path: string): Omit<Directory, 'gid' | 'isSetAside'> | null {
  const marker = readIfPresent(join(path, MARKER_FILE))
  if (marker !== null) return MARKER.safeParse(jsonOf(marker)).data ?? DAMAGED
  const identity = readIfPresent(join(path, 'identity.json'))
  if (identity === null) return null
  const replica = IDENTITY.safeParse(jsonOf(identity)).data?.replica
  return replica === undefined ? DAMAGED : { owner: null, replica, since: 0, epoch: 0 }
}

function readIfPresent(file: string): Buffer | null {
  try {
    return fs.readFileSync(file)
  } catch (error) {
    if (isCode(error, 'ENOENT')) return null
    throw error
  }
}

async function move(from: string, to: string): Promise<string> {
  checkPinned(from)
  await fs.promises.mkdir(dirname(to), { recursive: true, mode: 0o700 })
  checkPinned(from)
  await fs.promises.rename(from, to)
  for (const path of [to, from]) await syncDirectory(dirname(path))
  return to
}
