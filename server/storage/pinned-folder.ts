// Notices that a data directory's path has come to lead to another folder, as when a volume is
// mounted there after the start. What the process has in memory describes the hidden folder, so it
// must create, rename and delete nothing in the new one.

import fs from 'node:fs'
import { dirname, resolve } from 'node:path'

/** `path` is as it was given: a relative one stays in the working directory, whatever covers that. */
type Pin = { readonly path: string; readonly fd: number }

/** By absolute path. */
const pins = new Map<string, Pin>()

/** Remembers which folder the path leads to, until the returned function is called. */
export function pinFolder(path: string): () => void {
  const key = resolve(path)
  // An open folder keeps its inode number from being used again.
  const pin = { path, fd: fs.openSync(path, 'r') }
  let isReleased = false
  pins.set(key, pin)
  return () => {
    if (isReleased) return
    isReleased = true
    if (pins.get(key) === pin) pins.delete(key)
    fs.closeSync(pin.fd)
  }
}

/** The pinned folder at or above the path, if another has taken its place; otherwise null. */
function replacedFolder(path: string): string | null {
  for (let key = resolve(path); ; key = dirname(key)) {
    const pin = pins.get(key)
    if (pin !== undefined && isReplaced(pin)) return pin.path
    if (key === dirname(key)) return null
  }
}

/** Whether this very path is pinned, and leads to another folder or to none. */
export function hasLeftPin(path: string): boolean {
  const pin = pins.get(resolve(path))
  return pin !== undefined && (!fs.existsSync(path) || isReplaced(pin))
}

/** Call it before a change to the file or folder at this path. */
export function checkPinned(path: string): void {
  const folder = replacedFolder(path)
  if (folder !== null) throw staleError(folder)
}

/** A changed mount, if there is one. A read that meets it first fails with any other error. */
export function changedMount(): Error | null {
  const pin = [...pins.values()].find(isReplaced)
  return pin === undefined ? null : staleError(pin.path)
}

function staleError(folder: string): Error {
  const text = `${folder} is not the folder that this process has opened: a mount has changed`
  return Object.assign(new Error(`${text} (ESTALE)`), { code: 'ESTALE' })
}

function isReplaced({ path, fd }: Pin): boolean {
  const found = statOf(() => fs.statSync(path, { bigint: true }))
  // A path that leads nowhere fails every write by itself.
  if (found === null) return false
  const own = statOf(() => fs.fstatSync(fd, { bigint: true }))
  return found.dev !== own?.dev || found.ino !== own.ino
}

function statOf(stat: () => fs.BigIntStats): fs.BigIntStats | null {
  try {
    return stat()
  } catch {
    return null
  }
}
