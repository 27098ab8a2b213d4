// Turns off copy-on-write for a data folder on btrfs. Preallocating a file reserves space only if
// the file is overwritten in place. btrfs writes to new blocks, so on a full disk such a write
// fails, and changing a mapped page (as LMDB does for each reader) kills the process. `chattr +C`
// applies to the files that are created in the folder afterwards.

import { execFile } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'

/** BTRFS_SUPER_MAGIC */
const BTRFS = 0x9123683e
/** The file of LMDB's reader table. It can be deleted while no process has the store open. */
const LOCK = 'lock.mdb'

/**
 * Turns off copy-on-write if the folder is on btrfs. Call it before opening any file there, and
 * while no other process uses the folder.
 */
export async function writeInPlace(folder: string): Promise<void> {
  if (fs.statfsSync(folder).type !== BTRFS) return
  const error = await new Promise(resolve => execFile('chattr', ['+C', folder], resolve))
  if (error === null) fs.rmSync(path.join(folder, LOCK), { force: true })
  else
    process.emitWarning(`chattr +C ${folder} failed: the process may crash if this disk fills up`)
}
