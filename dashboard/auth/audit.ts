// The audit log of changes made through the dashboard, one JSON object per line. One line is
// written before a change is attempted and another after it, so no change goes unrecorded. Values
// and tokens are never logged.

import { randomBytes } from 'node:crypto'
import { closeSync, fsyncSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import * as z from 'zod'
import { ShardglassError } from '../../server/client/clerk.ts'
import { isDiskFull } from '../recorder/journal.ts'

const auditEntry = z.object({
  id: z.string(),
  /** When the line was written, ms since 1970. */
  at: z.number(),
  who: z.string(),
  what: z.string(),
  /** `begun` if no result was recorded: the change may or may not have happened. */
  result: z.string(),
})

export type AuditEntry = Readonly<z.infer<typeof auditEntry>>

/** `newest` parses only this many bytes at the end of the log. */
const READ_BYTES = 512 * 1024

export class Audit {
  private readonly file: number
  private readonly path: string
  private readonly nowMs: () => number

  constructor(path: string, nowMs: () => number) {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    this.path = path
    this.nowMs = nowMs
    this.file = openSync(path, 'a', 0o600)
  }

  /** Runs `work`, logging a line before and after. An error is logged and rethrown. */
  async around<T>(
    who: string,
    what: string,
    work: () => Promise<T>,
    resultOf: (value: T) => string = () => 'done',
  ): Promise<T> {
    const id = randomBytes(8).toString('hex')
    this.write({ id, at: this.nowMs(), who, what, result: 'begun' })
    try {
      const value = await work()
      this.write({ id, at: this.nowMs(), who, what, result: resultOf(value) })
      return value
    } catch (error) {
      this.write({ id, at: this.nowMs(), who, what, result: failureText(error) })
      throw error
    }
  }

  /**
   * Logs a login or logout. Ignores a full disk, so that an operator can still log in to
   * investigate. Changes, in contrast, fail if they cannot be logged.
   */
  noteSession(who: string, what: 'log in' | 'log out'): void {
    try {
      this.write({
        id: randomBytes(8).toString('hex'),
        at: this.nowMs(),
        who,
        what,
        result: 'done',
      })
    } catch (error) {
      if (!isDiskFull(error)) throw error
    }
  }

  /** The latest entries, newest first, each with its start time and final result. */
  newest(count: number): readonly AuditEntry[] {
    const text = readFileSync(this.path)
    const lines = text
      .subarray(Math.max(0, text.length - READ_BYTES))
      .toString('utf8')
      .split('\n')
    const byId = new Map<string, AuditEntry>()
    for (const line of lines) {
      const entry = entryOf(line)
      if (entry !== null) byId.set(entry.id, { ...entry, at: byId.get(entry.id)?.at ?? entry.at })
    }
    return [...byId.values()].slice(-count).reverse()
  }

  close(): void {
    closeSync(this.file)
  }

  private write(entry: AuditEntry): void {
    writeFileSync(this.file, `${JSON.stringify(entry)}\n`)
    fsyncSync(this.file)
  }
}

export function failureText(error: unknown): string {
  if (!(error instanceof ShardglassError)) return 'failed unexpectedly'
  const open = error.outcome === 'unknown' ? ' (it may take effect yet)' : ''
  return `refused: ${error.detail}${open}`
}

function entryOf(line: string): AuditEntry | null {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch {
    return null // a partial line, cut by READ_BYTES or by a crash
  }
  return auditEntry.safeParse(value).data ?? null
}
