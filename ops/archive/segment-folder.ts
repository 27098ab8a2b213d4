// The archive's directory: its lock, the numbered SQLite files that hold the spans (segments), and
// the classification of disk errors.

import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe } from '../../server/process/lifecycle.ts'
import { type Db, lockFolder, NewerSegment, type OpenOptions } from './segment-schema.ts'
import { type SegmentLabel, SegmentWriter } from './segment-writer.ts'
import { DamagedBlock } from './span-block.ts'

/** The disk rejects writes. The batch may be partly stored, and is safe to retry. */
export class DiskFull extends Error {
  override readonly name = 'DiskFull'
}

const NAME = /^spans-(\d{8})\.db$/

export class SegmentFolder {
  /** Numbers of the segments that existed at startup, ascending. */
  readonly existing: readonly number[]
  readonly options: OpenOptions
  /** Writes a message to the operator's log. */
  readonly note: (text: string) => void
  private readonly folder: string
  /** Held for the lifetime of the process, so that no second archive writes to the folder. */
  private readonly lock: Db
  private lastNumber: number

  constructor(folder: string, options: OpenOptions, note: (text: string) => void) {
    this.folder = folder
    this.options = options
    this.note = note
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    this.lock = lockOf(folder)
    this.existing = readdirSync(folder)
      .flatMap(name => NAME.exec(name)?.[1] ?? [])
      .map(Number)
      .sort((one, other) => one - other)
    this.lastNumber = this.existing.at(-1) ?? 0
  }

  open(number: number): SegmentWriter {
    return new SegmentWriter(this.path(number), this.options)
  }

  create(label: SegmentLabel): { readonly number: number; readonly writer: SegmentWriter } {
    const number = this.lastNumber + 1
    try {
      // The folder may have been deleted by hand since the start.
      mkdirSync(this.folder, { recursive: true, mode: 0o700 })
      const writer = new SegmentWriter(this.path(number), this.options, label)
      this.lastNumber = number
      return { number, writer }
    } catch (error) {
      this.remove(number)
      throw error
    }
  }

  /** A segment that stays is found again at the next start. */
  remove(number: number): void {
    try {
      for (const file of this.files(number)) rmSync(file, { force: true })
    } catch (error) {
      this.note(`cannot delete a segment, which keeps its space: ${describe(error)}`)
    }
  }

  quarantine(number: number, error: Error): void {
    const suffix = error instanceof NewerSegment ? 'newer' : 'damaged'
    try {
      for (const file of this.files(number))
        if (existsSync(file)) renameSync(file, `${file}.${suffix}`)
      this.note(`quarantined a segment as ${this.path(number)}.${suffix}: ${error.message}`)
    } catch (cause) {
      this.note(`ignoring a ${suffix} segment that cannot be renamed: ${describe(cause)}`)
    }
  }

  /** A segment's size, including SQLite's write-ahead log. */
  bytes(number: number): number {
    const sizes = this.files(number).map(file => statSync(file, { throwIfNoEntry: false })?.size)
    return sizes.reduce((sum: number, size = 0) => sum + size, 0)
  }

  modifiedMs(number: number): number {
    return statSync(this.path(number)).mtimeMs
  }

  close(): void {
    this.lock.close()
  }

  private path(number: number): string {
    return join(this.folder, `spans-${String(number).padStart(8, '0')}.db`)
  }

  private files(number: number): readonly string[] {
    const path = this.path(number)
    return [path, `${path}-wal`, `${path}-shm`]
  }
}

function lockOf(folder: string): Db {
  try {
    return lockFolder(join(folder, 'lock.db'))
  } catch (cause) {
    if (!codeOf(cause).startsWith('SQLITE_BUSY')) throw cause
    // Only its text leaves this thread, so the code in it has to mark the error as transient.
    throw new Error(`another archive is using the directory ${folder} (EBUSY)`, { cause })
  }
}

/** Runs a write, and converts disk errors to DiskFull. */
export function attemptWrite<T>(work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw asDiskFull(error)
  }
}

function asDiskFull(error: unknown): unknown {
  const code = codeOf(error)
  const isDiskFull = /^(?:SQLITE_FULL|SQLITE_IOERR|SQLITE_CANTOPEN|ENOSPC|EDQUOT)/.test(code)
  return isDiskFull ? new DiskFull('the disk is full', { cause: error }) : error
}

export function isDamage(error: unknown): error is Error {
  if (error instanceof DamagedBlock) return true
  return error instanceof Error && /^SQLITE_(?:CORRUPT|NOTADB)/.test(codeOf(error))
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : ''
}
