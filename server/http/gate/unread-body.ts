// Checks the body of a write whose route takes none. A client that puts `dryRun` or a filter there
// expects the write to do less than it would.

import type { Exchange } from '../exchange.ts'
import { readBody } from './json.ts'
import { type Problem, problem } from './problem.ts'

/**
 * `refused`: any content is refused, because the write destroys data. Otherwise a body is refused
 * only if it names `dryRun` or one of these parameters, and the URL does not.
 */
export type UnreadBody = 'refused' | readonly string[]

const BYTES_MAX = 64 * 1024
/** What HTTP libraries send in place of no body. */
const BLANK = /^\s*(?:\{\s*\}|\[\s*\]|null|"")?\s*$/

export function hasBody(exchange: Exchange): boolean {
  const length = exchange.header('content-length') ?? '0'
  return length !== '0' || exchange.header('transfer-encoding') !== undefined
}

export function unreadBodyProblem(exchange: Exchange, rule: UnreadBody): Promise<Problem | null> {
  return readBody(exchange, BYTES_MAX, body => {
    const text = body.toString()
    if (BLANK.test(text)) return null
    const detail = 'this request takes no body: its only parameters are those of the URL'
    if (rule === 'refused') return problem('bad-request', detail)
    const named = ['dryRun', ...rule].find(name => !exchange.query.has(name) && names(text, name))
    return named === undefined ? null : problem('bad-request', `${named} is not read: ${detail}`)
  })
}

/** Whether JSON or a form has this field, in camel, snake or kebab case. */
function names(text: string, name: string): boolean {
  const field = name.replace(/[A-Z]/g, '[_-]?$&')
  return new RegExp(`"${field}"\\s*:|(?:^|&)${field}=`, 'i').test(text)
}
