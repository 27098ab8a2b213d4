// Reads and creates files that hold a secret.

import { constants, statSync } from 'node:fs'
import { accessProblem, isExposed } from '../process/file-access.ts'
import { readTextFile } from '../process/text-file.ts'
import { awaitingFile, transient } from '../process/transient.ts'
import { createFile } from '../storage/atomic-file.ts'

/** Returns the file's trimmed contents. Throws if other users can read the file. */
export function readSecret(path: string): string {
  refuseIfExposed(path)
  const problem = accessProblem(path, constants.R_OK)
  if (problem !== null) throw new Error(problem)
  const secret = readTextFile(path).trim()
  if (secret === '') throw new Error(`${path} is empty`)
  return secret
}

/**
 * Returns the file's contents. A missing file is first created from the result of `make`.
 * Concurrent callers all get the same contents.
 */
export function createOnce(path: string, make: () => string): string {
  const known = readIfThere(path)
  if (known !== null) return known
  createFile(path, `${make()}\n`)
  return readSecret(path)
}

function readIfThere(path: string): string | null {
  try {
    return readSecret(path)
  } catch (error) {
    if (isCode(error, 'ENOENT')) return null
    throw error
  }
}

function refuseIfExposed(path: string): void {
  const found = awaitingFile(() => statSync(path))
  // A file is mounted onto an empty one, and a provisioner creates a file before it writes it.
  if (found.isFile() && found.size === 0) throw transient(new Error(`${path} is empty`))
  if (found.isDirectory()) throw new Error(`${path} is a folder, not a file`)
  if (!isExposed(found)) return
  const isOwn = found.uid === process.getuid?.()
  const advice = isOwn
    ? `run: chmod go-rwx ${path}`
    : 'mount it with mode 0440 and a group of this process'
  throw new Error(`${path} can be read by other users; ${advice}`)
}

/** Whether a file system error has this code. */
export function isCode(error: unknown, code: string): boolean {
  return error instanceof Error && 'code' in error && error.code === code
}

/** Whether a system call has failed, as opposed to this program. */
export function isSystemError(error: unknown): error is Error {
  return error instanceof Error && 'syscall' in error
}
