// Zeros written ahead are room only where a file is overwritten in place. btrfs writes elsewhere, and on a
// full disk then has no room for what has some; it even ends a process that changes a page of a file in
// memory, as LMDB does for each reader. Its folders can be told to write in place (`chattr +C`), for the
// files that are made in them from then on.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'

/** BTRFS_SUPER_MAGIC */
const BTRFS = 0x9123683e
/** What LMDB tells its readers by. It is of no use once no process has the store open. */
const LOCK = 'lock.mdb'

/** For a folder that this process alone uses, before it opens the files there. */
export function writeInPlace(folder: string): void {
  if (fs.statfsSync(folder).type !== BTRFS) return
  const { status } = spawnSync('chattr', ['+C', folder], { stdio: 'ignore' })
  if (status === 0) fs.rmSync(path.join(folder, LOCK), { force: true })
  else
    process.emitWarning(`chattr +C ${folder} failed: the process may crash if this disk fills up`)
}
