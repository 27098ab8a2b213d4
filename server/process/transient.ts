// Tells a failed start that may succeed later, with the same settings, from a mistake in them. At
// boot a machine may still lack its address, its clock, a disk or a secret.

import { setTimeout as sleep } from 'node:timers/promises'
import { hasCode } from './foreign-errors.ts'

const CODES = [
  ...['EADDRNOTAVAIL', 'EADDRINUSE', 'ENOTFOUND', 'EAI_AGAIN', 'EAI_FAIL', 'ENETDOWN'],
  ...['ENOSPC', 'EDQUOT', 'EROFS', 'EIO', 'ESTALE', 'EBUSY', 'SQLITE_FULL', 'SQLITE_IOERR'],
  ...['EMFILE', 'ENFILE', 'ENOMEM', 'ENOBUFS', 'EAGAIN'],
  // A network file system, or one in user space, whose server is not there yet.
  ...['ETIMEDOUT', 'ENOTCONN', 'ENODEV', 'ENETUNREACH', 'EHOSTUNREACH', 'EHOSTDOWN'],
]
const RETRY_MS = 1_000
/** A wait repeats its reason this often, so that the last lines of a log have it. */
const REMINDER_MS = 60_000

const marked = new WeakSet<Error>()

/** Marks an error whose cause may pass by itself, and returns it. */
export function transient<Failure extends Error>(error: Failure): Failure {
  marked.add(error)
  return error
}

/** Runs a read of a file that the operator provides. A missing one may only lack its mount. */
export function awaitingFile<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw error instanceof Error && hasCode(error.message, 'ENOENT') ? transient(error) : error
  }
}

export function isTransient(error: unknown): error is Error {
  if (!(error instanceof Error)) return false
  if (marked.has(error) || hasCode(error.message, ...CODES)) return true
  return isTransient(error.cause)
}

/** Repeats `step` while it fails for a transient cause. A failed step must leave nothing open. */
export async function retryTransient<T>(
  step: () => T | Promise<T>,
  onWait: (error: Error) => void,
): Promise<T> {
  let reported = { message: '', at: 0 }
  for (;;) {
    try {
      return await step()
    } catch (error) {
      if (!isTransient(error)) throw error
      const now = { message: error.message, at: performance.now() }
      if (now.message !== reported.message || now.at - reported.at >= REMINDER_MS) {
        reported = now
        onWait(error)
      }
    }
    await sleep(RETRY_MS)
  }
}
