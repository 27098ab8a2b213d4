// The warnings and errors that a machine's processes have lately logged, as its agent serves them.

import { anyList, anyText, lenient, openOneOf } from '../../server/base/lenient-schema.ts'
import { object, optional, uint, type ValueOf } from '../../server/base/schema.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'

/** On the agent's port. `?after=CURSOR` leaves out the lines that have not changed since. */
export const LOGGED_PATH = '/v1/agent/log'
/** The dashboard's page that shows the lines of all machines. */
export const LOG_PAGE = '/timeline?kind=log&from=24h'

const loggedLine = object({
  /** Unique on its machine, also across restarts of the agent. */
  id: anyText,
  /** The first and the last of `count` like lines, in ms since 1970 on the machine's clock. */
  at: uint,
  lastAt: uint,
  count: uint,
  /** The name of the process or replica. */
  source: anyText,
  level: openOneOf('error', 'warn'),
  /** The message with its fields. */
  text: anyText,
  /** The message's name for programs, if it is known. */
  event: optional<string | undefined>(anyText),
})
export type LoggedLine = ValueOf<typeof loggedLine>

const loggedLines = object({ cursor: anyText, now: uint, lines: anyList(loggedLine) })
export type LoggedLines = ValueOf<typeof loggedLines>
export const decodeLoggedLines = lenient(loggedLines)

export function agentUrlOf(machine: Parameters<typeof urlAt>[0]): string {
  return urlAt(machine, 'agent')
}

/** The page to open for an advice that says to read a log; null for any other advice. */
export function logPageFor(action: string): string | null {
  return /\b(?:its|the) log\b/i.test(action) ? LOG_PAGE : null
}
