// The audit log of changes made through the dashboard, one JSON object per line. One line is
// written before a change is attempted and another after it, so no change goes unrecorded. Values
// and tokens are never logged. The log also holds the lines of the cluster's other dashboards, and
// the changes of tokens that other clients made.

import { randomBytes } from 'node:crypto'
import { closeSync, fstatSync, fsync, mkdirSync, openSync, readSync, writeFile } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import * as z from 'zod'
import { ShardglassError } from '../../server/client/clerk.ts'
import { withPath } from '../../server/storage/atomic-file.ts'
import { isDiskFull } from '../recorder/journal.ts'
import { Feed } from '../standby/feed.ts'

/** One line of the log. */
export const AUDIT_ENTRY = z.looseObject({
  id: z.string(),
  /** When the line was written, ms since 1970. */
  at: z.number(),
  who: z.string(),
  what: z.string(),
  /** `begun` if no result was recorded: the change may or may not have happened. */
  result: z.string(),
})

export type AuditEntry = Readonly<z.infer<typeof AUDIT_ENTRY>>

/** A start reads only this many bytes at the end of the log. */
const READ_BYTES = 16 * 2 ** 20
/** The newest lines, which are shown and which another dashboard copies. */
const LINES_MAX = 50_000
/** How long a login or logout waits for its line. */
const SESSION_WAIT_MS = 3_000

export class Audit {
  readonly lines = new Feed<AuditEntry>(LINES_MAX, ({ at }) => at)
  /** Resolves when the other dashboard has the lines and the logins, or has failed to respond. */
  share: (() => Promise<void>) | null = null
  readonly path: string
  private readonly isPartlyRead: boolean
  private readonly file: number
  private readonly nowMs: () => number
  /** Whether the file may end in a partial line. */
  private mayBeTorn: boolean
  private isClosed = false
  /** Writes take turns in the background, so that pages are served while the disk stalls. */
  private turn: Promise<unknown> = Promise.resolve()

  constructor(path: string, nowMs: () => number) {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    this.path = path
    this.nowMs = nowMs
    this.file = openSync(path, 'a+', 0o600)
    const { size } = fstatSync(this.file)
    const tail = Buffer.alloc(Math.min(size, READ_BYTES))
    readSync(this.file, tail, 0, tail.length, size - tail.length)
    this.isPartlyRead = size > tail.length
    const texts = tail.toString('utf8').split('\n')
    this.mayBeTorn = texts.at(-1) !== ''
    for (const line of texts.flatMap(text => entryOf(text) ?? [])) this.lines.set(keyOf(line), line)
  }

  /** Whether the file has lines that are older than those in memory. */
  get hasOlderLines(): boolean {
    return this.isPartlyRead || this.lines.hasEvicted
  }

  /** Runs `work`, logging a line before and after. An error is logged and rethrown. */
  async around<T>(
    who: string,
    what: string,
    work: () => Promise<T>,
    resultOf: (value: T) => string = () => 'done',
  ): Promise<T> {
    const id = randomBytes(8).toString('hex')
    await this.log({ id, at: this.nowMs(), who, what, result: 'begun' })
    try {
      const value = await work()
      await this.log({ id, at: this.nowMs(), who, what, result: resultOf(value) })
      return value
    } catch (error) {
      await this.log({ id, at: this.nowMs(), who, what, result: failureText(error) })
      throw error
    }
  }

  /**
   * Logs a login or logout. Ignores a full or stalled disk, so that an operator can still log in to
   * investigate. Changes, in contrast, fail if they cannot be logged.
   */
  async noteSession(who: string, what: 'log in' | 'log out'): Promise<void> {
    const id = randomBytes(8).toString('hex')
    const line = { id, at: this.nowMs(), who, what, result: 'done' }
    const written = this.inTurn(() => this.writeIfRoom([line]))
    await Promise.race([written, sleep(SESSION_WAIT_MS, null, { ref: false })])
    await this.share?.()
  }

  /** Adds those of the lines that are missing. Resolves to false if the disk is full. */
  async merge(copies: readonly AuditEntry[]): Promise<boolean> {
    const { lines } = this
    const missing = () => copies.filter(line => !lines.get(keyOf(line)) && !lines.isTooOld(line))
    return missing().length === 0 || (await this.inTurn(() => this.writeIfRoom(missing())))
  }

  /** The latest entries, newest first, each with its start time and final result. */
  newest(count: number): readonly AuditEntry[] {
    const byId = new Map<string, AuditEntry>()
    for (const line of this.lines.values()) {
      const other = byId.get(line.id) ?? line
      const [first, last] = line.result === 'begun' ? [line, other] : [other, line]
      byId.set(line.id, { ...last, at: first.at })
    }
    return [...byId.values()]
      .sort((one, other) => one.at - other.at)
      .slice(-count)
      .reverse()
  }

  close(): Promise<void> {
    return this.inTurn(async () => {
      this.isClosed = true
      closeSync(this.file)
    })
  }

  private inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.turn.then(work)
    this.turn = done.catch(() => undefined)
    return done
  }

  private async log(line: AuditEntry): Promise<void> {
    await this.inTurn(() => this.write([line]))
    await this.share?.()
  }

  private async writeIfRoom(lines: readonly AuditEntry[]): Promise<boolean> {
    try {
      await this.write(lines)
      return true
    } catch (error) {
      if (!isDiskFull(error)) throw error
      return false
    }
  }

  private async write(lines: readonly AuditEntry[]): Promise<void> {
    if (this.isClosed) throw new Error(`${this.path} is closed`)
    const start = this.mayBeTorn ? '\n' : ''
    this.mayBeTorn = true
    const text = start + lines.map(line => `${JSON.stringify(line)}\n`).join('')
    try {
      await promisify(writeFile)(this.file, text)
      await promisify(fsync)(this.file)
    } catch (error) {
      throw withPath(error, this.path)
    }
    this.mayBeTorn = false
    for (const line of lines) this.lines.set(keyOf(line), line)
  }
}

export function failureText(error: unknown): string {
  if (!(error instanceof ShardglassError)) return 'failed unexpectedly'
  const open = error.outcome === 'unknown' ? ' (it may take effect yet)' : ''
  return `refused: ${error.detail}${open}`
}

function keyOf({ id, result }: AuditEntry): string {
  return `${id} ${result === 'begun'}`
}

function entryOf(line: string): AuditEntry | null {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch {
    return null // a partial line, cut by READ_BYTES or by a crash
  }
  return AUDIT_ENTRY.safeParse(value).data ?? null
}
