// Reads request bodies and validates JSON strictly. Error messages do not echo values from the
// request.

import { isUtf8 } from 'node:buffer'
import * as z from 'zod'
import { isRecord } from '../../base/json.ts'
import type { JsonSchema } from '../../base/schema.ts'
import type { Exchange } from '../exchange.ts'
import { JSON_DEPTH_MAX, JSON_MEMBERS_MAX } from './bounds.ts'
import { encodingProblem } from './headers.ts'
import { isProblem, type Problem, problem } from './problem.ts'

/** The JSON Schema of what a zod schema accepts (`input`) or returns (`output`), for openapi.json. */
export function jsonSchemaOf(schema: z.ZodType, io: 'input' | 'output' = 'input'): JsonSchema {
  const { $schema: _, ...json } = z.toJSONSchema(schema, { io, unrepresentable: 'any' })
  return json
}

/** Reads a JSON body of the schema's shape. Resolves to a problem otherwise. */
export async function readJson<T extends z.ZodType>(
  exchange: Exchange,
  schema: T,
  bytesMax: number,
): Promise<z.output<T> | Problem> {
  const rejection = jsonHeadersProblem(exchange)
  const json = rejection ?? (await readBody(exchange, bytesMax, body => decodeJson(body, schema)))
  if (isRecord(json) && !isProblem(json)) exchange.onJson(json)
  return json
}

/** Reads a body of any kind. Resolves to what `decode` makes of it, or to a problem. */
export async function readBody<T>(
  exchange: Exchange,
  bytesMax: number,
  decode: (body: Buffer) => T | Problem,
): Promise<T | Problem> {
  const body = await new Promise<Buffer | Problem>(resolve => exchange.readBody(bytesMax, resolve))
  return Buffer.isBuffer(body) ? decode(body) : body
}

export function jsonHeadersProblem(exchange: Exchange): Problem | null {
  const type = exchange.header('content-type') ?? ''
  if (!/^application\/json *(?:; *charset="?utf-8"?)?$/i.test(type)) {
    return problem('unsupported-media-type', 'the body must be application/json')
  }
  return encodingProblem(exchange)
}

export function decodeJson<T extends z.ZodType>(body: Buffer, schema: T): z.output<T> | Problem {
  const members = membersIn(body)
  if (typeof members !== 'number') return members
  let value: unknown
  try {
    value = JSON.parse(body.toString('utf8'))
  } catch {
    return problem('bad-request', 'the body is not JSON')
  }
  if (countMembers(value) !== members) {
    return problem('bad-request', 'the body has a duplicate field')
  }
  const result = schema.safeParse(value)
  return result.success ? result.data : problem('bad-request', issueText(result.error.issues[0]))
}

/**
 * Counts the object members in the text, including duplicates, and enforces the size limits. This
 * runs before parsing: a megabyte of tiny members would block the process, and JSON.parse silently
 * keeps only the last of two members with the same name.
 */
function membersIn(body: Buffer): number | Problem {
  if (!isUtf8(body)) return problem('bad-request', 'the body is not valid UTF-8')
  let members = 0
  let depth = 0
  let elements = 0
  for (let index = 0; index < body.length; index++) {
    const byte = body[index]
    if (byte === QUOTE) index = endOfString(body, index)
    else if (byte === COLON) members += 1
    else if (byte === COMMA) elements += 1
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) depth += 1
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) depth -= 1
    if (depth > JSON_DEPTH_MAX) return problem('bad-request', 'the body is nested too deeply')
    if (elements > JSON_MEMBERS_MAX) return problem('bad-request', 'the body has too many members')
  }
  return members
}

const [QUOTE, BACKSLASH, COLON, COMMA] = [0x22, 0x5c, 0x3a, 0x2c]
const [OPEN_BRACE, CLOSE_BRACE, OPEN_BRACKET, CLOSE_BRACKET] = [0x7b, 0x7d, 0x5b, 0x5d]

/** Position of the quote that ends the string beginning at `start`, or the end of the body. */
function endOfString(body: Buffer, start: number): number {
  for (let at = start + 1; ; at += 1) {
    at = body.indexOf(QUOTE, at)
    if (at < 0) return body.length
    let slashes = 0
    while (body[at - 1 - slashes] === BACKSLASH) slashes += 1
    if (slashes % 2 === 0) return at
  }
}

function countMembers(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0
  const items = Object.values(value)
  let members = Array.isArray(value) ? 0 : items.length
  for (const item of items) members += countMembers(item)
  return members
}

/** An unknown field is named only if it looks like a name. A misplaced token is longer. */
const FIELD_NAME = /^[\w -]{1,24}$/

/** Describes an issue without quoting a value. The path holds only the schema's field names. */
function issueText(issue: z.core.$ZodIssue | undefined): string {
  if (issue === undefined) return 'the body does not have the expected shape'
  const location = issue.path.length === 0 ? 'the body' : issue.path.join('.')
  if (issue.code === 'unrecognized_keys') {
    const name = issue.keys.find(key => FIELD_NAME.test(key))
    return `${location} has an unknown field${name === undefined ? '' : ` "${name}"`}`
  }
  if (issue.code === 'invalid_type') return `${location} must be of type ${issue.expected}`
  if (issue.code === 'custom') return `${location} ${issue.message}`
  const expected = expectedBy(issue)
  if (expected !== '') return `${location} is not valid: expected ${expected}`
  return `${location} is not valid (${issue.code.replaceAll('_', ' ')})`
}

/** What the schema would have accepted; empty if the issue does not tell. */
function expectedBy(issue: z.core.$ZodIssue): string {
  switch (issue.code) {
    case 'too_big':
      return `${issue.inclusive ? 'at most' : 'less than'} ${amount(issue.maximum, issue.origin)}`
    case 'too_small':
      return `${issue.inclusive ? 'at least' : 'more than'} ${amount(issue.minimum, issue.origin)}`
    case 'invalid_value':
      return choices(issue.values)
    case 'invalid_format':
      return issue.format === 'regex' ? '' : issue.format
    case 'invalid_type':
      return issue.path.length === 0
        ? issue.expected
        : `${issue.expected} in "${issue.path.join('.')}"`
    case 'invalid_union':
      if ('options' in issue && Array.isArray(issue.options)) return choices(issue.options)
      return issue.errors.flatMap(([first]) => (first && expectedBy(first)) || []).join(' or ')
    default:
      return ''
  }
}

function amount(count: number | bigint, origin: string): string {
  if (origin !== 'array' && origin !== 'string') return String(count)
  return `${count} ${origin === 'array' ? 'item' : 'character'}${count === 1 ? '' : 's'}`
}

function choices(values: readonly unknown[]): string {
  return values.map(value => JSON.stringify(value)).join(' or ')
}
