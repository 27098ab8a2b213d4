// Generates the API description from the route table, so that no route can be missed: as
// openapi.json, and as one HTML page without scripts or external resources.

import { createHash } from 'node:crypto'
import { html, raw } from 'hono/html'
import { ROLES } from '../../base/tokens.ts'
import { admits, type OperationDoc, type Route } from '../route.ts'
import { HEALTH_SCHEMA, PROBLEM_SCHEMA } from './schemas.ts'

type Json = Readonly<Record<string, unknown>>
type Operation = Required<Pick<OperationDoc, 'summary' | 'parameters' | 'responses'>> &
  OperationDoc & {
    readonly 'x-role': string
    readonly 'x-roles': readonly string[]
    readonly 'x-codeSamples': readonly [Sample]
  }
type Sample = { readonly lang: string; readonly source: string }
type Operations = Readonly<Record<string, Operation>>

export type ApiDocument = {
  readonly openapi: '3.1.0'
  readonly info: { readonly title: string; readonly version: string; readonly description: string }
  readonly servers: readonly Json[]
  readonly paths: Readonly<Record<string, Operations>>
  readonly components: Json
}

export type DescribedRoute = Omit<Route, 'handle'>

export function openApiDocument(
  info: Pick<ApiDocument['info'], 'title' | 'version'>,
  routes: readonly DescribedRoute[],
  schemas: Json,
): ApiDocument {
  const paths: Record<string, Operations> = {}
  for (const route of routes) {
    const head = route.method === 'GET' ? { head: operation(route, '-head') } : {}
    const operations = { [route.method.toLowerCase()]: operation(route), ...head }
    paths[route.path] = { ...paths[route.path], ...operations }
  }
  return {
    openapi: '3.1.0',
    info: { ...info, description: DESCRIPTION },
    // A relative URL, so that it is valid at whatever address the document was fetched from.
    servers: [{ url: '/', description: 'the node that served this document' }],
    paths,
    components: {
      securitySchemes: { bearer: { type: 'http', scheme: 'bearer' } },
      schemas: { Problem: PROBLEM_SCHEMA, Health: HEALTH_SCHEMA, ...schemas },
    },
  }
}

const DESCRIPTION =
  'Errors are application/problem+json with a type urn:shardglass:<code>. On every error ' +
  'of a mutating request, outcome is not_applied (certainly no effect) or unknown (it ' +
  'may still take effect: retry with the same Idempotency-Key).'

function operation(route: DescribedRoute, idSuffix = ''): Operation {
  const { doc, role, query = [], path } = route
  const { parameters = [], responses = {} } = doc
  const isNew = (name: string) => !parameters.some(parameter => parameter.name === name)
  const type = { schema: { type: 'string' } }
  const inPath = [...path.matchAll(/\{(\w+)\}/g)].slice(0, 1).map(([, name = '']) => name)
  const isKeyInQuery = query.includes('key')
  // Every error response has the Problem schema.
  const responseEntries = Object.entries(responses).map(([status, response]) => {
    return [status, Number(status) >= 400 ? { ...PROBLEM_RESPONSE, ...response } : response]
  })
  return {
    ...doc,
    operationId: `${doc.operationId}${isKeyInQuery ? '-by-query' : ''}${idSuffix}`,
    parameters: [
      ...parameters,
      ...inPath.filter(isNew).map(name => ({ name, in: 'path', required: true, ...type })),
      ...query.filter(isNew).map(name => ({ name, in: 'query', ...type })),
    ],
    'x-role': role,
    'x-roles': ROLES.filter(one => admits(route, one)),
    'x-codeSamples': [{ lang: 'Shell', source: sampleOf(route) }],
    security: role === 'public' ? [] : [{ bearer: [] }],
    responses: { default: PROBLEM_RESPONSE, ...Object.fromEntries(responseEntries) },
  }
}

const PROBLEM_RESPONSE = {
  description: 'a problem',
  content: { 'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } } },
}

/** Example values for path parameters. */
const IN_PATH: Readonly<Record<string, string>> = {
  key: 'greeting',
  traceId: 'a'.repeat(32),
  node: 'm1:4101',
  target: 'v1/status',
}

/** Builds a curl command that works as typed, given the base URL in NODE and a token in TOKEN. */
function sampleOf({ method, path, query = [], role, doc }: DescribedRoute): string {
  const place = path.replace(/\{(\w+)\}/g, (_, name) => IN_PATH[name] ?? '1')
  const words = ['curl']
  if (method !== 'GET') words.push(`-X ${method}`)
  if (role !== 'public') words.push('-H "Authorization: Bearer $TOKEN"')
  const bodies = Object.entries(doc.requestBody?.content ?? {})
  const [type, { example } = {}] = bodies.find(([, body]) => body.example !== undefined) ?? []
  const isJson = type === 'application/json'
  if (isJson) words.push("-H 'Content-Type: application/json'")
  if (type !== undefined) {
    words.push(`--data-binary '${isJson ? JSON.stringify(example) : example}'`)
  }
  const requiredParameters = (doc.parameters ?? []).filter(({ required }) => required === true)
  const queryPairs: string[] = []
  for (const { name, in: where, example } of requiredParameters) {
    if (where === 'header') words.push(`-H '${name}: ${example}'`)
    else if (where !== 'path') queryPairs.push(`${name}=${example}`)
  }
  if (query.includes('key')) queryPairs.unshift(`key=${IN_PATH.key}`)
  words.push(`"$NODE${place}${queryPairs.length > 0 ? `?${queryPairs.join('&')}` : ''}"`)
  return words.join(' ')
}

const STYLE = `
body{font:16px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem;
background:#fff;color:#1a1a1a}
code,pre{font:14px/1.4 ui-monospace,monospace}pre{overflow:auto;padding:.75rem;background:#f3f4f6}
h2{margin-top:2.5rem;font-size:1.1rem}h2 b{color:#0b5}table{border-collapse:collapse}
td,th{text-align:left;vertical-align:top;padding:.2rem 1rem .2rem 0;border-top:1px solid #ddd}
@media(prefers-color-scheme:dark){body{background:#111;color:#ddd}pre{background:#1d1f23}
td,th{border-color:#333}}`

const STYLE_HASH = createHash('sha256').update(STYLE).digest('base64')

/** The content security policy of the HTML page: it allows only the page's inline style. */
export const DOCS_CSP =
  `default-src 'none'; style-src 'sha256-${STYLE_HASH}'; frame-ancestors 'none'; ` +
  "base-uri 'none'; form-action 'none'"

export function docsPage({ info, paths }: ApiDocument): string {
  const sections = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations)
      .filter(([method]) => method !== 'head')
      .map(([method, found]) => section(method.toUpperCase(), path, found)),
  )
  return `${html`<!doctype html><html lang="en"><head><meta charset="utf-8">
<title>${info.title}</title>
<meta name="viewport" content="width=device-width,initial-scale=1">
<style>${raw(STYLE)}</style></head><body><main><h1>${info.title}</h1>
<p>${info.description}</p>
<p>The same for machines: <a href="/openapi.json">openapi.json</a></p>
${sections}</main></body></html>`}`
}

function section(method: string, path: string, of: Operation) {
  const parameters = of.parameters.map(
    ({ name, in: place, description = '' }) =>
      html`<tr><td><code>${name}</code></td><td>${place}</td><td>${description}</td></tr>`,
  )
  const responseRows = Object.entries(of.responses).map(
    ([status, { description }]) =>
      html`<tr><td><code>${status}</code></td><td>${description}</td></tr>`,
  )
  const head = html`<tr><th>parameter</th><th>in</th><th></th></tr>`
  const body = JSON.stringify(of.requestBody, null, 2)
  return html`<h2><b>${method}</b> <code>${path}</code></h2>
<p>${of.summary} · ${of['x-role'] === 'public' ? 'needs no token' : `roles: ${of['x-roles'].join(', ')}`}</p>
${of.description && html`<p>${of.description}</p>`}
<pre>${of['x-codeSamples'][0].source}</pre>
${parameters.length > 0 && html`<table>${head}${parameters}</table>`}
${body && html`<pre>${body}</pre>`}
<table><tr><th>answer</th><th></th></tr>${responseRows}</table>`
}
