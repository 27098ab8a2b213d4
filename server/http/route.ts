// The one table of routes of a node. Each names the role that it needs; what is not in the table
// does not exist. The table feeds the router, the 405 answers and openapi.json alike.

import { includesRole } from '../base/tokens.ts'
import type { Answer, Exchange } from './exchange.ts'
import type { Role } from './gate/auth.ts'
import type { Problem } from './gate/problem.ts'
import type { RequestOp } from './traffic.ts'

/** Of an OpenAPI 3.1 operation, as far as it does not follow from the route. */
export type OperationDoc = {
  readonly operationId?: string
  readonly summary: string
  readonly description?: string
  readonly parameters?: readonly ParameterDoc[]
  readonly requestBody?: BodyDoc & { readonly required: boolean }
  /** By status. */
  readonly responses?: Readonly<Record<string, BodyDoc & { readonly description: string }>>
  readonly security?: readonly object[]
}

type ParameterDoc = {
  readonly name: string
  readonly in: string
  readonly required?: boolean
  readonly description?: string
  readonly schema?: object
  readonly example?: string
}

type BodyDoc = {
  readonly description?: string
  readonly headers?: object
  /** By media type. */
  readonly content?: Readonly<
    Record<string, { readonly schema: object; readonly example?: unknown }>
  >
}

/** Parameter of a request, for its description. */
export const header = (name: string, description: string, schema: object = { type: 'string' }) => ({
  name,
  in: 'header',
  description,
  schema,
})

/** JSON of this schema of openapi.json, for the description of a route. */
export const jsonOf = (schema: string, more: object = {}) => ({
  content: {
    'application/json': { schema: { $ref: `#/components/schemas/${schema}` }, ...more },
  },
})

/** JSON of one of these schemas, where a parameter chooses the response. */
export const jsonOfEither = (...schemas: readonly string[]) => {
  const oneOf = schemas.map(schema => ({ $ref: `#/components/schemas/${schema}` }))
  return { content: { 'application/json': { schema: { oneOf } } } }
}

/** A JSON object with these members, for a response that has no named schema. */
export const jsonWith = (properties: Readonly<Record<string, object>>) => {
  const schema = { type: 'object', required: Object.keys(properties), properties }
  return { content: { 'application/json': { schema } } }
}

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE'

export type Route = {
  /** GET includes HEAD. */
  readonly method: Method
  /** Template as in openapi.json. A last segment `{key}` takes the rest of the path, slashes too. */
  readonly path: string
  readonly role: Role | 'public'
  /** Open to the role `backup` as well, which needs it to find the groups. */
  readonly isForBackups?: boolean
  /** Open to the credential of this cluster's nodes as well. */
  readonly isForPeers?: boolean
  /** Open to tokens with a key prefix, too: the handler gives them nothing beyond their keys. */
  readonly scope?: 'key'
  /** Names of the query parameters that it knows. */
  readonly query?: readonly string[]
  readonly doc: OperationDoc
  /** Asked for so often that requests for it are read past Node's parser (fast/). */
  readonly isHot?: boolean
  /** What its requests are counted as; default `other`. */
  readonly op?: RequestOp
  /** Errors in the words of another protocol; null: as everywhere. */
  problemAnswer?(found: Problem, exchange: Exchange): Answer | null
  /** Returns the answer, or null when it calls `exchange.answer` by itself. */
  handle(exchange: Exchange): Answer | Problem | Promise<Answer | Problem> | null
}

export function admits({ role: needed, isForBackups }: Route, role: Role): boolean {
  if (needed === 'public' || includesRole(role, needed)) return true
  return role === 'backup' && isForBackups === true
}

/** Of a body that no cache keeps and no browser takes for anything else. */
export function contentHeaders(type: string): readonly string[] {
  return [
    ...['Content-Type', type],
    ...['Cache-Control', 'no-store'],
    ...['X-Content-Type-Options', 'nosniff'],
  ]
}

const JSON_HEADERS = contentHeaders('application/json')

/** JSON answer that no cache keeps. */
export function jsonAnswer(value: unknown, headers: readonly string[] = []): Answer {
  return { status: 200, headers: [...JSON_HEADERS, ...headers], body: JSON.stringify(value) }
}
