// The folder of --data, in which the agent and its children run. agent/folder.ts names its files.

import { chmodSync, existsSync, lstatSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { RETIRED_SUFFIX } from '../../../../server/credentials/peer-tokens.ts'
import { isCode } from '../../../../server/credentials/secrets.ts'
import {
  accessProblem,
  closedMountPoint,
  notMade,
  ownAccount,
} from '../../../../server/process/file-access.ts'
import { Refusal } from '../../../../server/process/lifecycle.ts'
import { transient } from '../../../../server/process/transient.ts'
import { replaceInBackground } from '../../../../server/storage/atomic-file.ts'
import { checkPinned } from '../../../../server/storage/pinned-folder.ts'
import { FILES } from '../folder.ts'

const TLS_FOLDER = dirname(FILES.tlsKey)
const TOKEN_FILES = [
  FILES.tokens,
  FILES.peerToken,
  FILES.peerToken + RETIRED_SUFFIX,
  FILES.secretRecord,
]
const GROUP_AND_OTHERS = 0o077

export class Volume {
  readonly folder: string

  /** Creates the folder. Throws a Refusal if it cannot be written. */
  constructor(folder: string) {
    this.folder = folder
    try {
      mkdirSync(this.at(TLS_FOLDER), { recursive: true, mode: 0o700 })
    } catch (error) {
      throw notMade(folder, error, why => new Refusal(why))
    }
    for (const path of ['.', TLS_FOLDER, FILES.data]) {
      const denied = closedMountPoint(this.at(path))
      if (denied !== null) throw transient(new Refusal(denied))
      const problem = accessProblem(this.at(path))
      if (problem !== null) throw new Refusal(problem)
    }
  }

  at(path: string): string {
    return join(this.folder, path)
  }

  read(path: string): string | null {
    return existsSync(this.at(path)) ? readFileSync(this.at(path), 'utf8') : null
  }

  /**
   * Writes only what differs, so that a machine starts on a full disk, which changes none of the
   * files. Resolves to whether any differed.
   */
  async write(files: Readonly<Record<string, string>>): Promise<boolean> {
    const changed = Object.entries(files).filter(([path, text]) => this.read(path) !== text)
    if (changed.length === 0) return false
    const texts = Object.fromEntries(changed.map(([path, text]) => [this.at(path), text]))
    await replaceInBackground(texts, { check: () => checkPinned(this.at(FILES.data)) })
    return true
  }

  /**
   * Kubernetes opens every file to the pod's `fsGroup` when it mounts a volume, and the processes
   * refuse secrets that a group can read. Other entries, such as lost+found, are left alone.
   */
  makePrivate(): void {
    const { uid } = ownAccount()
    for (const path of [...TOKEN_FILES, TLS_FOLDER, FILES.data]) makePrivate(this.at(path), uid)
  }
}

function makePrivate(path: string, uid: number): void {
  const found = lstatSync(path, { throwIfNoEntry: false })
  if (found === undefined || found.uid !== uid || found.isSymbolicLink()) return
  try {
    if ((found.mode & GROUP_AND_OTHERS) !== 0) chmodSync(path, found.mode & 0o7700)
    if (found.isDirectory())
      for (const name of readdirSync(path)) makePrivate(join(path, name), uid)
  } catch (error) {
    // The child of a killed agent may still delete files, and some file systems have fixed modes.
    // A secret that stays open is refused by its reader.
    if (!['ENOENT', 'EPERM', 'ENOTSUP'].some(code => isCode(error, code))) throw error
  }
}
