// The audit log of all administrative acts, one JSON object per line. For a change through this
// dashboard, one line is written before it is attempted and another after it, so none goes
// unrecorded. Keys, values and tokens are never logged. The log also holds the lines of the
// cluster's other dashboards, and those of its other processes (recorder/act-collector.ts).

import { AsyncLocalStorage } from 'node:async_hooks'
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  createReadStream,
  fstatSync,
  fsync,
  mkdirSync,
  openSync,
  readSync,
  writeFile,
} from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { ShardglassError } from '../../server/client/clerk.ts'
import { currentActTag, newActTag } from '../../server/client/connection/act-tag.ts'
import {
  type ActLine,
  BEGUN,
  DONE,
  idOf,
  keyOf,
  linesIn,
  REFUSED,
  textOfLines,
} from '../../server/process/act-line.ts'
import { Ration } from '../../server/process/act-ration.ts'
import { withPath } from '../../server/storage/atomic-file.ts'
import { isDiskFull } from '../recorder/journal.ts'
import { Feed } from '../standby/feed.ts'
import { AuditEntries, type AuditEntry } from './audit-entries.ts'

/** The address of the client whose request is being served. */
export const visitorAddress = new AsyncLocalStorage<string>()

/** A start reads only this many bytes at the end of the log. */
const READ_BYTES = 16 * 2 ** 20
/** The newest lines, which are shown and which another dashboard copies. */
const LINES_MAX = 50_000
/** How long a login or logout waits for its line. */
const SESSION_WAIT_MS = 3_000
/** An export joins the lines of an act if fewer other acts than this lie between them. */
const JOINED_ACTS_MAX = 20_000

export class Audit {
  readonly lines = new Feed<ActLine>(LINES_MAX, ({ at }) => at)
  /** Resolves when the other dashboard has the lines and the logins, or has failed to respond. */
  share: (() => Promise<void>) | null = null
  readonly path: string
  private readonly isPartlyRead: boolean
  /** Copies from before this time may be in the part of the file that was not read. */
  private readonly readFrom: number
  private readonly refusals = new Ration()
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
    const text = tail.toString('utf8')
    const lines = linesIn(text)
    this.mayBeTorn = text !== '' && !text.endsWith('\n')
    this.readFrom = this.isPartlyRead ? (lines[0]?.at ?? 0) : 0
    for (const line of lines) this.lines.set(keyOf(line), line)
  }

  /** Whether the file has lines that are older than those in memory. */
  get hasOlderLines(): boolean {
    return this.isPartlyRead || this.lines.hasEvicted
  }

  /**
   * Runs `work`, logging a line before and after. An error is logged and rethrown. Its requests are
   * tagged, so that what the cluster records of them makes no second entry.
   */
  async around<T>(
    who: string,
    what: string,
    work: () => Promise<T>,
    resultOf: (value: T) => string = () => DONE,
  ): Promise<T> {
    const tag = newActTag()
    const log = (result: string) => this.log(this.lineOf({ id: idOf(tag), who, what, result }))
    await log(BEGUN)
    try {
      const value = await currentActTag.run(tag, work)
      await log(resultOf(value))
      return value
    } catch (error) {
      await log(failureText(error))
      throw error
    }
  }

  /**
   * Logs a login or logout. Ignores a full or stalled disk, so that an operator can still log in to
   * investigate. Changes, in contrast, fail if they cannot be logged.
   */
  noteSession(who: string, what: 'log in' | 'log out', result: string = DONE): Promise<void> {
    return this.note({ who, what, result })
  }

  /** Logs an attempt that the role does not allow, within the ration. */
  async noteRefusal(who: string, what: string): Promise<void> {
    if (this.refusals.admits(who, this.nowMs()))
      await this.note({ who, what, result: `${REFUSED}forbidden` })
  }

  /** Adds those of the lines that are missing. Resolves to false if the disk is full. */
  async merge(copies: readonly ActLine[]): Promise<boolean> {
    const { lines } = this
    const isOld = (line: ActLine): boolean => line.at < this.readFrom || lines.isTooOld(line)
    const missing = () => copies.filter(line => !lines.get(keyOf(line)) && !isOld(line))
    return missing().length === 0 || (await this.inTurn(() => this.writeIfRoom(missing())))
  }

  /** The latest entries, newest first, each with its start time and final result. */
  newest(count: number): readonly AuditEntry[] {
    const entries = new AuditEntries()
    for (const line of this.lines.values()) entries.add(line)
    return entries
      .take(0)
      .sort((one, other) => one.at - other.at)
      .slice(-count)
      .reverse()
  }

  /** Yields the entries of the whole file in parts, in the order in which they came here. */
  async *everything(): AsyncGenerator<readonly AuditEntry[]> {
    const entries = new AuditEntries()
    let rest = ''
    for await (const chunk of createReadStream(this.path, 'utf8')) {
      const text: string = rest + chunk
      const end = text.lastIndexOf('\n') + 1
      rest = text.slice(end)
      for (const line of linesIn(text.slice(0, end))) entries.add(line)
      yield entries.take(JOINED_ACTS_MAX)
    }
    yield entries.take(0)
  }

  close(): Promise<void> {
    return this.inTurn(async () => {
      this.isClosed = true
      closeSync(this.file)
    })
  }

  private lineOf({
    id,
    who,
    what,
    result,
  }: Pick<ActLine, 'id' | 'who' | 'what' | 'result'>): ActLine {
    const address = visitorAddress.getStore()
    return { id, at: this.nowMs(), who, ...(address && { address }), what, result }
  }

  private async note(fields: Pick<ActLine, 'who' | 'what' | 'result'>): Promise<void> {
    const line = this.lineOf({ id: randomBytes(8).toString('hex'), ...fields })
    const written = this.inTurn(() => this.writeIfRoom([line]))
    await Promise.race([written, sleep(SESSION_WAIT_MS, null, { ref: false })])
    await this.share?.()
  }

  private inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.turn.then(work)
    this.turn = done.catch(() => undefined)
    return done
  }

  private async log(line: ActLine): Promise<void> {
    await this.inTurn(() => this.write([line]))
    await this.share?.()
  }

  private async writeIfRoom(lines: readonly ActLine[]): Promise<boolean> {
    try {
      await this.write(lines)
      return true
    } catch (error) {
      if (!isDiskFull(error)) throw error
      return false
    }
  }

  private async write(lines: readonly ActLine[]): Promise<void> {
    if (this.isClosed) throw new Error(`${this.path} is closed`)
    const start = this.mayBeTorn ? '\n' : ''
    this.mayBeTorn = true
    const text = start + textOfLines(lines)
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
  return `${REFUSED}${error.detail}${open}`
}
