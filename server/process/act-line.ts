// A line of the audit log. An act has several, which share its id: one from before it ran, and the
// result of each attempt. The process that takes the request writes them, the shardmasters
// hold them (http/acts/), and the dashboard keeps them (dashboard/auth/audit.ts).

import { createHash } from 'node:crypto'
import * as z from 'zod'

export const ACTS_PATH = '/v1/acts'
/** The most lines in one request to a shardmaster, or one response. */
export const PAGE_LINES_MAX = 1_000

/** The result in a line that precedes the act, which may or may not have happened then. */
export const BEGUN = 'begun'
/** The result of an act of many requests, whose end no process sees. */
export const ACCEPTED = 'accepted'
export const DONE = 'done'
/** These two precede an error code. */
export const REFUSED = 'refused: '
export const UNKNOWN = 'outcome unknown: '

/** Members that only a newer release knows are kept. */
export const ACT_LINE = z.looseObject({
  id: z.string(),
  /** When the line was written, ms since 1970. */
  at: z.number(),
  who: z.string(),
  /** The client's address. Release 0.6.0 wrote none. */
  address: z.string().optional(),
  what: z.string(),
  result: z.string(),
  /** `idOf` the request's tag. If the dashboard sent the request, that is the id of its own lines. */
  run: z.string().optional(),
})

export type ActLine = Readonly<z.infer<typeof ACT_LINE>>

/** A shardmaster's lines after a cursor. */
export const ACTS_PAGE = z.object({ cursor: z.string(), lines: z.array(ACT_LINE) })

/** Lines with the same key are copies of each other. */
export function keyOf({ id, result }: ActLine): string {
  return `${id} ${result}`
}

/** A hash, so that a reader of the log cannot pass a request off as part of another act. */
export function idOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 32)
}

export function textOfLines(lines: readonly ActLine[]): string {
  return lines.map(line => `${JSON.stringify(line)}\n`).join('')
}

/** Skips what is no line, such as the part of one that a crash has left. */
export function linesIn(text: string): ActLine[] {
  return text.split('\n').flatMap(line => {
    try {
      return line === '' ? [] : (ACT_LINE.safeParse(JSON.parse(line)).data ?? [])
    } catch {
      return []
    }
  })
}
