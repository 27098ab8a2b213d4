// A lock on a folder that is released when its process ends, however that happens. Node has no
// flock, and a pid file is wrong once the pid is reused, or when read from another container. So
// the holder listens on a Unix socket in the folder, and others test the lock by connecting.
//
// The sockets are named `lock-N`. A process that finds all of them dead hard-links its own socket
// to the next number, which only one process can do. The highest socket is never removed, so the
// numbers only grow.

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'

const SOCKET_NAME = /^lock-(\d+)$/
/** How often to retry after losing the race for a number to another starting process. */
const ATTEMPTS_MAX = 10
/** The longest socket path used. Linux allows 108 bytes, and macOS 104. */
const ADDRESS_BYTES_MAX = 100
/** The folder that lists this process's open files by descriptor. macOS does not have it. */
const OPEN_FILES_FOLDER = '/proc/self/fd'

/** Releases the lock. */
export type ReleaseLock = () => Promise<void>

/** Locks the folder. Resolves with null if the lock is already held, even by this process. */
export async function lockFolder(
  folder: string,
  hasHandles = fs.existsSync(OPEN_FILES_FOLDER),
): Promise<ReleaseLock | null> {
  const { at, forget } = socketAddresses(folder, hasHandles)
  const own = `lock-new-${randomBytes(6).toString('hex')}`
  const server = await listen(at(own)).catch(error => {
    forget()
    throw new Error(`cannot lock ${folder}`, { cause: error })
  })
  const release = async () => {
    await new Promise(resolve => server.close(resolve))
    forget()
  }
  try {
    if (await acquire(folder, own, at)) return release
  } catch (error) {
    await release()
    throw error
  }
  await release()
  return null
}

/** Whether a process holds the folder's lock now. */
export async function isLocked(folder: string): Promise<boolean> {
  if (!fs.existsSync(folder)) return false
  const { at, forget } = socketAddresses(folder, fs.existsSync(OPEN_FILES_FOLDER))
  try {
    for (const number of numbersIn(folder)) if (await isAlive(at(`lock-${number}`))) return true
    return false
  } finally {
    forget()
  }
}

/** `at` returns the address of a socket in the folder. `forget` frees what the addresses need. */
type SocketAddresses = { readonly at: (name: string) => string; readonly forget: () => void }

/**
 * Provides socket addresses in a folder. If the folder's path is too long for an address, it is
 * reached through a file descriptor or a temporary symlink.
 */
function socketAddresses(folder: string, hasHandles: boolean): SocketAddresses {
  const longest = path.join(folder, `lock-new-${'0'.repeat(12)}`)
  if (Buffer.byteLength(longest) <= ADDRESS_BYTES_MAX) {
    return { at: name => path.join(folder, name), forget: () => undefined }
  }
  if (hasHandles) {
    const handle = fs.openSync(folder, 'r')
    return {
      at: name => `${OPEN_FILES_FOLDER}/${handle}/${name}`,
      forget: () => fs.closeSync(handle),
    }
  }
  const link = path.join(os.tmpdir(), `sg-${randomBytes(6).toString('hex')}`)
  fs.symlinkSync(path.resolve(folder), link)
  return { at: name => path.join(link, name), forget: () => fs.rmSync(link, { force: true }) }
}

/** Links the listening socket `own` to the next number. Returns false if the lock is held. */
async function acquire(
  folder: string,
  own: string,
  at: (name: string) => string,
): Promise<boolean> {
  try {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const numbers = numbersIn(folder)
      for (const number of numbers) if (await isAlive(at(`lock-${number}`))) return false
      const next = Math.max(0, ...numbers) + 1
      if (link(path.join(folder, own), path.join(folder, `lock-${next}`))) {
        return confirmHighest(folder, next)
      }
    }
    return false
  } finally {
    fs.rmSync(path.join(folder, own), { force: true })
  }
}

/**
 * Confirms that `taken` is the highest number, and removes the older sockets. A slow process may
 * have linked a number that was free only because a newer holder had removed it; that process has
 * not won the lock.
 */
function confirmHighest(folder: string, taken: number): boolean {
  const numbers = numbersIn(folder)
  if (numbers.some(number => number > taken)) {
    fs.rmSync(path.join(folder, `lock-${taken}`), { force: true })
    return false
  }
  for (const number of numbers) {
    if (number < taken) fs.rmSync(path.join(folder, `lock-${number}`), { force: true })
  }
  return true
}

function numbersIn(folder: string): readonly number[] {
  return fs.readdirSync(folder).flatMap(name => {
    const digits = SOCKET_NAME.exec(name)?.[1]
    return digits === undefined ? [] : [Number(digits)]
  })
}

/** Creates a hard link. Returns false if the name `to` already exists. */
function link(from: string, to: string): boolean {
  try {
    fs.linkSync(from, to)
    return true
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false
    throw error
  }
}

/** Listens on the socket, without keeping the process alive. */
function listen(address: string): Promise<net.Server> {
  return new Promise((resolve, reject) => {
    const server = net.createServer(socket => socket.destroy())
    server.once('error', reject)
    server.listen(address, () => {
      server.unref()
      resolve(server)
    })
  })
}

/**
 * Whether a process listens at the address. A suspended process counts, since the kernel accepts
 * connections for it.
 */
function isAlive(address: string): Promise<boolean> {
  return new Promise(resolve => {
    const socket = net.connect(address)
    const end = (isThere: boolean) => {
      socket.destroy()
      resolve(isThere)
    }
    socket.once('connect', () => end(true))
    socket.once('error', error => {
      const code = codeOf(error)
      end(code !== 'ECONNREFUSED' && code !== 'ENOENT' && code !== 'ENOTSOCK')
    })
  })
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : null
}
