// Keeps the latest warnings and errors of a machine's processes, for the dashboard's timeline. A
// line that repeats is counted. A monitor token may read them, so only the logger's own lines are
// kept, which hold no keys, values or tokens, and whatever an error may have quoted is masked.

import { randomBytes } from 'node:crypto'
import { jsonResponse, type Route } from '../../../server/http/route.ts'
import { hasCode } from '../../../server/process/foreign-errors.ts'
import type { Log } from '../../../server/process/log.ts'
import { LOGGED_PATH, type LoggedLine, type LoggedLines } from '../../cluster-state/logged-lines.ts'

type Line = Pick<LoggedLine, 'source' | 'level' | 'text' | 'event'>

/** Together, these keep a response near 50 KB. */
const LINES_MAX = 100
const TEXT_CHARS_MAX = 400
/** A like line within this time is a repetition. Some lines are logged every ten minutes. */
const REPEAT_MS = 900_000
const TEXT_LINE = /^\d{4}-\S+Z (\S+) (error|warn) (.*)/
const JSON_LINE = /^\{"time":"[^"]*","name":"[^"]*","level":"(?:error|warn)"/
/** The last words of a process that V8 ends, after the agent's prefix. */
const FATAL_LINE = /^\S+ (\S+) FATAL ERROR: /
/** All from a quotation mark on, a URL's credentials and query, and any word as long as a token. */
const PRIVATE = /".*|(?<=:\/\/)[^\s/]*(?=@)|(?<=:\/\/\S{1,200}\?)\S+|[\w+-]{32,}/g
/** A number that is no part of a name or an address. */
const MEASUREMENT = /(?<![\w/.:-])\d+(?:\.\d+)?(?![\d/.])/g

export class RecentLog {
  private readonly nowMs: () => number
  private readonly boot = randomBytes(4).toString('hex')
  /** By the line without its measurements, the least recently logged first. */
  private readonly entries = new Map<string, { line: LoggedLine; position: number }>()
  private position = 0

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  /** Returns a log that writes to the agent's `log`, and keeps its warnings and errors. */
  tap(log: Log): Log {
    return (level, text, fields) => {
      log(level, text, fields)
      if (level === 'warn' || level === 'error')
        this.keep(lineOf({ ...fields, name: 'agent', level, text }))
    }
  }

  /** Takes one line of a child's output. */
  onOutput(output: string): void {
    const line = parse(output)
    if (line !== null) this.keep(line)
  }

  /** The lines that are new or have been repeated since the response with this cursor. */
  after(cursor: string): LoggedLines {
    const [boot, position] = cursor.split('-')
    const seen = boot === this.boot ? Number(position) : 0
    const lines = [...this.entries.values()].flatMap(one => (one.position > seen ? one.line : []))
    return { cursor: `${this.boot}-${this.position}`, now: this.nowMs(), lines }
  }

  get route(): Route {
    return {
      method: 'GET',
      path: LOGGED_PATH,
      role: 'monitor',
      query: ['after'],
      doc: { summary: "The latest warnings and errors of the machine's processes" },
      handle: ({ query }) => jsonResponse(this.after(query.get('after') ?? '')),
    }
  }

  private keep(line: Line): void {
    const now = this.nowMs()
    const text = masked(line.text.slice(0, TEXT_CHARS_MAX))
    const key = `${line.source} ${text.replace(MEASUREMENT, '#')}`
    const known = this.entries.get(key)?.line
    const position = ++this.position
    const kept =
      known !== undefined && Math.abs(now - known.lastAt) < REPEAT_MS
        ? { ...known, lastAt: now, count: known.count + 1 }
        : { ...line, text, id: `${this.boot}-${position}`, at: now, lastAt: now, count: 1 }
    this.entries.delete(key)
    if (this.entries.size >= LINES_MAX) this.evict()
    this.entries.set(key, { line: kept, position })
  }

  /** Clients can cause many of a replica's warnings, so those go first. */
  private evict(): void {
    const all = [...this.entries]
    const minor = all.filter(([, { line }]) => line.level === 'warn' && line.source !== 'agent')
    const [oldest] = minor.length > LINES_MAX / 2 ? minor : all
    if (oldest !== undefined) this.entries.delete(oldest[0])
  }
}

/** That of this process. It outlasts a start in place, whose reason it holds. */
export const recentLog = new RecentLog(Date.now)

/** The text without whatever an error may have quoted. */
export function masked(text: string): string {
  return text.replace(PRIVATE, '…')
}

function parse(output: string): Line | null {
  const [, source, level, text = ''] = TEXT_LINE.exec(output) ?? []
  if (source !== undefined) return lineOf({ name: source, level, text })
  const [, name] = FATAL_LINE.exec(output) ?? []
  if (name !== undefined && hasCode(output, 'HEAP_FULL'))
    return { source: name, level: 'error', text: 'ran out of memory', event: 'heapFull' }
  try {
    return JSON_LINE.test(output) ? lineOf(JSON.parse(output)) : null
  } catch {
    return null // cut off by the end of its process
  }
}

function lineOf(record: Readonly<Record<string, unknown>>): Line {
  const { time: _, name, level, text, event, ...fields } = record
  const pairs = Object.entries(fields).map(([field, value]) => ` ${field}=${value}`)
  return {
    source: String(name),
    level: level === 'error' ? 'error' : 'warn',
    text: text + pairs.join(''),
    ...(typeof event === 'string' && { event }),
  }
}
