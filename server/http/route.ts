// The type of an entry in a node's route table, and helpers for writing entries. Every route names
// the role that it needs. The table drives the router, the 405 responses and openapi.json.

import { type JsonSchema, object, type Schema } from '../base/schema.ts'
import { includesRole } from '../base/tokens.ts'
import type { Exchange, HttpResponse } from './exchange.ts'
import type { Role } from './gate/auth.ts'
import type { Problem } from './gate/problem.ts'
import type { UnreadBody } from './gate/unread-body.ts'
import type { RequestOp } from './traffic.ts'

/** The parts of an OpenAPI 3.1 operation that cannot be derived from the route. */
export type OperationDoc = {
  readonly operationId?: string
  readonly summary: string
  readonly description?: string
  readonly parameters?: readonly ParameterDoc[]
  readonly requestBody?: BodyDoc & { readonly required: boolean }
  /** The responses by HTTP status. */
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
  /** The body's schema and example by media type. */
  readonly content?: Readonly<
    Record<string, { readonly schema: object; readonly example?: unknown }>
  >
}

/** Describes a request header for OpenAPI. */
export const header = (name: string, description: string, schema: object = { type: 'string' }) => ({
  name,
  in: 'header',
  description,
  schema,
})

/** Describes a JSON body. */
export const jsonBody = (schema: JsonSchema, more: object = {}) => ({
  content: { 'application/json': { schema, ...more } },
})

const named = (schema: string): JsonSchema => ({ $ref: `#/components/schemas/${schema}` })

/** Describes a JSON body by a named schema of openapi.json. */
export const jsonOf = (schema: string, more: object = {}) => jsonBody(named(schema), more)

/** Describes a JSON body that has one of these named schemas, depending on a parameter. */
export const jsonOfEither = (...schemas: readonly string[]) =>
  jsonBody({ oneOf: schemas.map(named) })

/** Describes a JSON object with these members. */
export const jsonWith = (fields: Readonly<Record<string, Schema<unknown>>>) =>
  jsonBody(object(fields).json)

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE'

/** `Served`: what the handler needs of the request's entry (route-table.ts). */
export type Route<Served = unknown> = {
  /** A GET route also serves HEAD. */
  readonly method: Method
  /**
   * The path template, as in openapi.json. A last segment such as `{key}` takes the rest of the
   * path, including slashes.
   */
  readonly path: string
  readonly role: Role | 'public'
  /** Also allows the role `backup`, which needs the route to find the groups. */
  readonly isForBackups?: boolean
  /** Also allows the peer token. */
  readonly isForPeers?: boolean
  /** Also allows tokens with a key prefix. The handler must enforce the prefix. */
  readonly scope?: 'key'
  /** The accepted query parameters. Any other is rejected. */
  readonly query?: readonly string[]
  /** Set on a write whose handler reads no body: which bodies the gate refuses. */
  readonly unreadBody?: UnreadBody
  readonly doc: OperationDoc
  /** The route is called often enough to be served by the fast path (fast/). */
  readonly isHot?: boolean
  /** The operation under which metrics count its requests. Default: `other`. */
  readonly op?: RequestOp
  /** Formats an error for another protocol. Returning null selects problem+json. */
  problemResponse?(failure: Problem, exchange: Exchange): HttpResponse | null
  /** Returns the response, or null if the handler calls `exchange.respond` itself. */
  readonly handle: (
    exchange: Exchange,
    entry: Served,
  ) => HttpResponse | Problem | Promise<HttpResponse | Problem> | null
}

export function admits({ role: needed, isForBackups }: Omit<Route, 'handle'>, role: Role): boolean {
  if (needed === 'public' || includesRole(role, needed)) return true
  return role === 'backup' && isForBackups === true
}

/** Headers for a body that must not be cached or sniffed for another content type. */
export function contentHeaders(type: string): readonly string[] {
  return [
    ...['Content-Type', type],
    ...['Cache-Control', 'no-store'],
    ...['X-Content-Type-Options', 'nosniff'],
  ]
}

const JSON_HEADERS = contentHeaders('application/json')

/** A 200 response with an uncacheable JSON body. */
export function jsonResponse(value: unknown, headers: readonly string[] = []): HttpResponse {
  return { status: 200, headers: [...JSON_HEADERS, ...headers], body: JSON.stringify(value) }
}
