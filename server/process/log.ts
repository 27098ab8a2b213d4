// The logger. Each line has a time, name, level, text and fields, as plain text or JSON
// (docs/on-call/logs.md). Control characters are escaped, so that no value can forge a line or
// control a terminal. Bursts are rate-limited (log-rate-limit.ts).

import { lastValue } from './arguments.ts'
import { LogRateLimit } from './log-rate-limit.ts'

/** From the most to the least severe. */
export const LEVELS = ['error', 'warn', 'info', 'debug'] as const
export type Level = (typeof LEVELS)[number]
export const LOG_FORMATS = ['text', 'json'] as const
export type Fields = Readonly<Record<string, string | number | boolean | null>>
export type Log = (level: Level, text: string, fields?: Fields) => void

/** The longest text or value: errors from other programs may quote whole pages. */
const VALUE_CHARS_MAX = 2_000

export type Logs = {
  readonly log: Log
  /** Bypasses the rate limit, for the few lines about a process's start and exit. */
  readonly always: Log
}

/**
 * Creates the loggers. It reads the log flags itself, because errors of the flag parser must
 * already be logged at the chosen level and format.
 */
export function createLogs(
  name: string,
  env: NodeJS.ProcessEnv = process.env,
  argv: readonly string[] = process.argv.slice(2),
  output: NodeJS.WritableStream = process.stdout,
): Logs {
  const level = logSetting('level', LEVELS, env, argv) ?? 'info'
  const format = logSetting('format', LOG_FORMATS, env, argv) ?? 'text'
  const toText = format === 'json' ? jsonLine : plainLine
  const isShown = (wanted: Level) => LEVELS.indexOf(wanted) <= LEVELS.indexOf(level)
  const always: Log = (of, text, fields = {}) => {
    const time = new Date().toISOString()
    if (isShown(of)) output.write(`${toText({ time, name, level: of, text, fields })}\n`)
  }
  const rateLimit = new LogRateLimit<Level>((of, lines, seconds) => {
    always('warn', 'dropped log lines', { event: 'linesLeftOut', lines, of, seconds })
  })
  const log: Log = (of, text, fields) => {
    if (isShown(of) && rateLimit.admits(of)) always(of, text, fields)
  }
  return { log, always }
}

function logSetting<Choice extends string>(
  what: 'level' | 'format',
  choices: readonly Choice[],
  env: NodeJS.ProcessEnv,
  argv: readonly string[],
): Choice | undefined {
  const flag = `--log-${what}`
  const text = lastValue(argv, flag) ?? env[`SHARDGLASS_LOG_${what.toUpperCase()}`]
  return choices.find(choice => choice === text)
}

type Line = {
  readonly time: string
  readonly name: string
  readonly level: Level
  readonly text: string
  readonly fields: Fields
}

/** Formats a line as JSON. A field cannot override the time, name, level or text. */
function jsonLine({ fields, ...head }: Line): string {
  const truncatedFields = Object.entries(fields).map(([key, value]) => [
    key,
    typeof value === 'string' ? truncated(value) : value,
  ])
  const line = { ...head, text: truncated(head.text) }
  return escaped(JSON.stringify({ ...line, ...Object.fromEntries(truncatedFields), ...line }))
}

/** Formats a line as text. Omits the field `event`, which is the message's name for programs. */
function plainLine({ time, name, level, text, fields }: Line): string {
  const shown = Object.entries(fields).filter(([key]) => key !== 'event')
  const pairs = shown.map(([key, value]) => ` ${key}=${escaped(truncated(String(value)))}`)
  return `${time} ${name} ${level} ${escaped(truncated(text))}${pairs.join('')}`
}

function truncated(text: string): string {
  return text.length <= VALUE_CHARS_MAX ? text : `${text.slice(0, VALUE_CHARS_MAX)} …`
}

/** Replaces control and text-direction characters with \u escapes, which are also valid JSON. */
export function escaped(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Cs}\u2028\u2029]/gu, bad => {
    const units = Array.from({ length: bad.length }, (_, at) => bad.charCodeAt(at))
    return units.map(unit => `\\u${unit.toString(16).padStart(4, '0')}`).join('')
  })
}
