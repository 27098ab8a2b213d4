// Builds the HTTP app of a node: the route table on Hono, behind the gate that checks every
// request. The gate checks the target, origin, token, role, query and body headers, in that order,
// and then calls the route's handler.

import type { RequestListener } from 'node:http'
import type { HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { type Context, Hono } from 'hono'
import { Numbering } from '../client/calls/numbering.ts'
import {
  type Exchange,
  type ExchangeShared,
  type HttpResponse,
  newShared,
  type SharedOptions,
} from './exchange.ts'
import { DASHBOARD_GRANT, type Grant, PEER_GRANT, roleProblem } from './gate/auth.ts'
import { LANE_OUTSTANDING_MAX } from './gate/bounds.ts'
import { preflightHeaders } from './gate/cors.ts'
import { partialBodyProblem } from './gate/headers.ts'
import { isProblem, type Problem, problem } from './gate/problem.ts'
import { parseQuery, prefixHint, splitTarget, targetProblem } from './gate/target.ts'
import { hasBody, unreadBodyProblem } from './gate/unread-body.ts'
import { listenerOf } from './listener.ts'
import { NodeExchange } from './node-exchange.ts'
import { admits, type Route } from './route.ts'
import type { KvRoutesOptions } from './routes/kv-replies.ts'
import { kvRoutes } from './routes/kv-routes.ts'
import { SHARDKV_SCHEMAS, SHARDMASTER_SCHEMAS } from './routes/schemas.ts'
import { type ShardmasterRoutesOptions, shardmasterRoutes } from './routes/shardmaster-routes.ts'
import {
  type ApiDescription,
  type StatusRoutesOptions,
  statusRoutes,
} from './routes/status-routes.ts'
import { peerCertificateProblem } from './tls-listener.ts'
import { Traffic } from './traffic.ts'

/** Options common to all apps that use the gate. */
export type GateOptions = SharedOptions & {
  /** Hosts, as in a Host header, that an absolute request target may name. */
  readonly ownHosts?: readonly string[]
  /** Routes contributed by other parts of the node, such as metrics. */
  readonly moreRoutes?: readonly Route[]
  /** Where to look instead, for the 404 of an unknown path. */
  readonly notFoundHint?: string
}

export type AppOptions = GateOptions & StatusRoutesOptions

/** The app as the HTTP server sees it. */
export type HttpApp = {
  readonly routes: readonly Route[]
  readonly shared: ExchangeShared
  /** Serves the requests that Node's parser has read. */
  readonly listener: RequestListener
  /** Ends the event streams and waiting requests, which would keep a closing server open. */
  endStreams(): void
  /** Null if the app does its own routing, as the dashboard does. Disables the fast path. */
  readonly router: Router | null
}

/** Routing for both kinds of request: those from Node's parser and those from the fast path. */
export type Router = {
  /** Returns null if no route matches. */
  find(exchange: Pick<Exchange, 'method' | 'path'>): Route | null
  /** Runs the gate and the handler, and responds now or later. `route` is the result of `find`. */
  serve(exchange: Exchange, route: Route | null): void
}

type KvOptions = AppOptions & Omit<KvRoutesOptions, 'traffic' | 'numbering'>
type MasterOptions = AppOptions & Omit<ShardmasterRoutesOptions, 'numbering'>

export function createShardkvApp(given: KvOptions): HttpApp {
  const numbering = new Numbering(LANE_OUTSTANDING_MAX)
  const options = { ...given, numbering, traffic: given.traffic ?? new Traffic() }
  const title = 'Shardglass key/value node'
  return nodeApp(options, kvRoutes(options), { title, schemas: SHARDKV_SCHEMAS })
}

export function createShardmasterApp(given: MasterOptions): HttpApp {
  const options = { ...given, numbering: new Numbering(LANE_OUTSTANDING_MAX) }
  const title = 'Shardglass shardmaster'
  return nodeApp(options, shardmasterRoutes(options), { title, schemas: SHARDMASTER_SCHEMAS })
}

/** Adds the routes that every node has: health, status and the API description. */
function nodeApp(
  options: AppOptions,
  kindRoutes: readonly Route[],
  api: Omit<ApiDescription, 'routes'>,
): HttpApp {
  const routes: Route[] = [...kindRoutes, ...(options.moreRoutes ?? [])]
  routes.push(...statusRoutes(options, { ...api, routes: () => routes }))
  return createApp(options, routes)
}

/** Builds an app that serves the given routes behind the gate. */
export function createApp(options: GateOptions, routes: readonly Route[]): HttpApp {
  const shared = newShared(options)
  const isOwnHost = ownHost(options.ownHosts ?? [])
  const matchers = matchersOf(routes)
  const find = finderOf(matchers)
  const serve: Router['serve'] = (exchange, route) => {
    exchange.begin(route)
    try {
      const result =
        targetProblem(exchange.target, isOwnHost) ??
        (route === null
          ? unmatchedResponse(shared, matchers, exchange, options.notFoundHint)
          : (admissionProblem(shared, route, exchange) ?? handle(route, exchange)))
      if (result === null) return
      if (!(result instanceof Promise)) return exchange.respond(result)
      result.then(
        response => response === null || exchange.respond(response),
        error => exchange.fail(error),
      )
    } catch (error) {
      exchange.fail(error)
    }
  }
  const listener = listenerOf(honoOf(matchers, shared, serve).fetch, shared.onFault)
  const endStreams = (): void => {
    shared.isClosing = true
    for (const stream of shared.traffic.streams) stream.abort()
    for (const wait of shared.traffic.waits) wait.abort()
  }
  return { routes, shared, listener, endStreams, router: { find, serve } }
}

/** Runs the handler, after checking a body that it would not read. */
function handle(route: Route, exchange: Exchange) {
  if (route.unreadBody === undefined || !hasBody(exchange)) return route.handle(exchange)
  const checked = unreadBodyProblem(exchange, route.unreadBody)
  return checked.then(refusal => refusal ?? route.handle(exchange))
}

type Env = { Bindings: HttpBindings }

/** Registers the routes with Hono. Hono only routes: the exchange writes the response. */
function honoOf(
  matchers: readonly Matcher[],
  shared: ExchangeShared,
  serve: Router['serve'],
): Hono<Env> {
  const hono = new Hono<Env>({
    strict: true,
    // Use the raw path: decoding or normalising could send a key to another route.
    getPath: (_, given) => splitTarget(given?.env?.incoming.url ?? '/').path,
  })
  const servedBy = (route: Route | null) => {
    return ({ env: { incoming, outgoing } }: Context<Env>): Response => {
      serve(new NodeExchange({ incoming, outgoing }, shared), route)
      return RESPONSE_ALREADY_SENT
    }
  }
  for (const { route, start, isPrefix } of matchers) {
    hono.on(route.method, isPrefix ? `${start}*` : start, servedBy(route))
  }
  hono.notFound(servedBy(null))
  return hono
}

/** Matches the path `start` exactly or, if `isPrefix`, every path that begins with it. */
type Matcher = { readonly route: Route; readonly start: string; readonly isPrefix: boolean }

/** Exact paths come first, so that `/v1/config/watch` does not match `/v1/config/{num}`. */
function matchersOf(routes: readonly Route[]): readonly Matcher[] {
  const matchers = routes.map(route => {
    const brace = route.path.indexOf('{')
    const isPrefix = brace >= 0
    return { route, start: isPrefix ? route.path.slice(0, brace) : route.path, isPrefix }
  })
  return matchers.sort((one, other) => Number(one.isPrefix) - Number(other.isPrefix))
}

/** Looks exact paths up, so that a request for a key is not compared with each of them. */
function finderOf(matchers: readonly Matcher[]): Router['find'] {
  const prefixes = matchers.filter(({ isPrefix }) => isPrefix)
  const exact = new Set(matchers.flatMap(({ start }) => [start, start.replace(/\/$/, '')]))
  return ({ method, path }) => {
    const routeMethod = method === 'HEAD' ? 'GET' : method
    for (const matcher of exact.has(path) ? matchers : prefixes) {
      if (matcher.route.method === routeMethod && routesTo(matcher, path)) return matcher.route
    }
    return null
  }
}

/**
 * Like `matches`, but a prefix also matches without its last slash: `/v1/traces` goes to the route
 * of a single trace, with an empty id.
 */
function routesTo(matcher: Matcher, path: string): boolean {
  return (
    matches(matcher, path) || (path.length < matcher.start.length && matcher.start === `${path}/`)
  )
}

function matches({ start, isPrefix }: Matcher, path: string): boolean {
  return isPrefix ? path.startsWith(start) : path === start
}

/** Returns why the request is rejected, or null after setting the exchange's grant and query. */
function admissionProblem(
  shared: ExchangeShared,
  route: Route,
  exchange: Exchange,
): Problem | null {
  const foreign = exchange.mayChange ? originProblem(shared, exchange) : null
  if (foreign !== null) return foreign
  const grant = grantFor(shared, route, exchange)
  if (grant !== null && isProblem(grant)) return grant
  exchange.grant = grant
  const query = parseQuery(exchange.search, route.query ?? [])
  if (isProblem(query)) return query
  exchange.query = query
  return exchange.mayChange ? partialBodyProblem(exchange) : null
}

/** Authenticates and authorizes the request. Returns null on public routes, which ignore tokens. */
function grantFor(
  { auth }: ExchangeShared,
  route: Route,
  exchange: Exchange,
): Grant | Problem | null {
  if (route.role === 'public') return null
  if (route.isForPeers === true && auth.isPeer(exchange)) {
    return peerCertificateProblem(exchange.connection) ?? PEER_GRANT
  }
  const grant = auth.authenticate(exchange)
  if (isProblem(grant)) return grant
  // The dashboard token derives from the peer token, so it needs the cluster's certificate too.
  const uncertified = grant === DASHBOARD_GRANT ? peerCertificateProblem(exchange.connection) : null
  if (uncertified !== null) return uncertified
  if (route.scope !== 'key' && grant.keyPrefix !== '') {
    return problem('forbidden', 'the token is restricted to a key prefix')
  }
  return admits(route, grant.role) ? grant : (roleProblem(grant, route.role) ?? grant)
}

/** Rejects a browser's request from an origin that is not allowed, even with a valid token. */
function originProblem({ cors }: ExchangeShared, exchange: Exchange): Problem | null {
  const site = exchange.header('sec-fetch-site')
  if (site === undefined || site === 'same-origin' || site === 'none') return null
  const origin = exchange.header('origin')
  if (origin !== undefined && cors.allows(origin)) return null
  return problem('forbidden', 'cross-origin requests are not allowed: see --cors-origin')
}

/** Responds to a request that matches no route: an OPTIONS response, 405 or 404. */
function unmatchedResponse(
  { cors }: ExchangeShared,
  matchers: readonly Matcher[],
  exchange: Exchange,
  notFoundHint = '',
): HttpResponse | Problem {
  const { method, path } = exchange
  const isOptions = method === 'OPTIONS'
  const allow = isOptions && path === '/' ? methodsOf(matchers) : methodsAt(matchers, path)
  if (isOptions && allow !== '') {
    const origin = exchange.header('origin')
    const isPreflight = origin !== undefined && cors.allows(origin)
    const headers = ['Allow', allow, ...(isPreflight ? preflightHeaders(exchange, allow) : [])]
    return { status: 204, headers, body: null }
  }
  if (allow !== '') {
    return problem('method-not-allowed', `allowed here: ${allow}`, { headers: ['Allow', allow] })
  }
  const isRoute = (other: string): boolean => methodsAt(matchers, other) !== ''
  const hint =
    path.endsWith('/') && isRoute(path.slice(0, -1))
      ? 'leave out the slash at the end'
      : (prefixHint(path, isRoute) ?? (notFoundHint || hintOf(matchers)))
  return problem('not-found', `there is no such resource${hint && `: ${hint}`}`)
}

/** Says what the port serves, since clients mistake a shardmaster for a shardkv node and back. */
function hintOf(matchers: readonly Matcher[]): string {
  if (methodsAt(matchers, '/v1/kv/KEY') !== '')
    return 'this node serves keys at /v1/kv/KEY, and /docs lists its routes'
  if (methodsAt(matchers, '/v1/config') !== '')
    return 'this is a shardmaster, which serves no keys, and /docs lists its routes'
  return ''
}

function methodsAt(matchers: readonly Matcher[], path: string): string {
  return methodsOf(matchers.filter(matcher => matches(matcher, path)))
}

/** Formats the methods for an `Allow` header; '' if there are none. */
function methodsOf(matchers: readonly Matcher[]): string {
  const methods = new Set<string>(matchers.map(({ route }) => route.method))
  if (methods.has('GET')) methods.add('HEAD')
  if (methods.size > 0) methods.add('OPTIONS')
  return [...methods].join(', ')
}

function ownHost(configured: readonly string[]): (host: string) => boolean {
  const hosts = new Set(configured.map(host => host.toLowerCase()))
  return host => {
    const name = host.toLowerCase()
    return hosts.has(name) || /^(localhost|\[::1\]|127(\.\d{1,3}){3})(:\d{1,5})?$/.test(name)
  }
}
