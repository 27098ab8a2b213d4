// Tells a failed start that may succeed later, with the same settings, from a mistake in them. At
// boot a machine may still lack its address, its clock, a disk or a secret.

import { hasCode } from './foreign-errors.ts'

const CODES = [
  ...['EADDRNOTAVAIL', 'EADDRINUSE', 'ENOTFOUND', 'EAI_AGAIN', 'EAI_FAIL', 'ENETDOWN'],
  ...['ENOSPC', 'EDQUOT', 'EROFS', 'EIO', 'ESTALE', 'EBUSY', 'SQLITE_FULL', 'SQLITE_IOERR'],
  ...['EMFILE', 'ENFILE', 'ENOMEM', 'ENOBUFS', 'EAGAIN'],
  // A network file system, or one in user space, whose server is not there yet.
  ...['ETIMEDOUT', 'ENOTCONN', 'ENODEV', 'ENETUNREACH', 'EHOSTUNREACH', 'EHOSTDOWN'],
]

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
