// Parses foreman's output: removes its name and time prefix from lines that already have both, and
// picks out the lines that need attention.

import { type LifeSign, lifeSignIn } from '../../../server/process/heartbeat.ts'

/**
 * Matches a line with foreman's prefix: `10:41:07 AM kv1a.1 |  text`. The time's format depends on
 * the locale, and foreman's own messages lack the bar.
 */
const PREFIXED = /^[^|[]+? ([a-z][\w-]*)\.\d+ +(\| {2})?(.*)$/
const LOG_LINE = /^\d{4}-\S+Z (\S+) (error|warn|info|debug) (.*)$/
const FOREMAN_ROUTINE = /^\[(?:OKAY|DONE)\]|^\[WARN\] (?:No ENV file|Interrupted by User)/
/** The field that ends the dashboard's lines on findings. */
const CONDITION = / condition=\w+$/

export type OutputLine = {
  /** The line as it goes to the full log. */
  readonly text: string
  /** A short form for the terminal; null for a routine line. */
  readonly notice: string | null
}

/** Foreman reports the empty file of variables that it is given. */
export function isEnvNotice(raw: string): boolean {
  return raw.includes('Loaded ENV /dev/null')
}

/** The sign of life in a line, with the name of its process; null for any other line. */
export function parseLifeSign(raw: string): { name: string; sign: LifeSign } | null {
  const [, name, , rest = ''] = PREFIXED.exec(raw) ?? []
  const sign = lifeSignIn(rest)
  return name === undefined || sign === null ? null : { name, sign }
}

/** `now` dates the lines that have no time of their own, such as stack traces. */
export function parseOutput(raw: string, now: Date): OutputLine {
  const [, name = 'foreman', bar, rest = raw] = PREFIXED.exec(raw) ?? []
  const clock = now.toTimeString().slice(0, 8)
  if (rest.startsWith('{"time":')) return { text: rest, notice: null }
  const [, source, level, message] = LOG_LINE.exec(rest) ?? []
  if (message !== undefined) {
    if (source === 'dashboard' && CONDITION.test(message)) {
      return { text: rest, notice: `${clock} ${message.replace(CONDITION, '')}` }
    }
    return {
      text: rest,
      notice: level === 'error' ? `${clock} ${bar ? name : source} error: ${message}` : null,
    }
  }
  const named = rest.startsWith(`${name} supervisor: `) ? rest : `${name} ${rest}`
  const isRoutine =
    bar === undefined
      ? FOREMAN_ROUTINE.test(rest) || rest === 'Exited Successfully'
      : rest === `${name} supervisor: stopped` || rest === 'Killed' // the supervisor reports it too
  return { text: `${now.toISOString()} ${named}`, notice: isRoutine ? null : `${clock} ${named}` }
}
