// The routes of a process, on Hono and for the fast path. The table holds nothing of a replica: each
// request is served for an entry, which the port that it came through selects.

import type { RequestListener } from 'node:http'
import type { HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { type Context, Hono } from 'hono'
import type { Exchange, ExchangeShared, HttpResponse } from './exchange.ts'
import { preflightHeaders } from './gate/cors.ts'
import { gateResult } from './gate/gate.ts'
import { type Problem, problem } from './gate/problem.ts'
import { etcdHint, prefixHint, splitTarget, targetProblem } from './gate/target.ts'
import { listenerOf } from './listener.ts'
import { NodeExchange } from './node-exchange.ts'
import type { Route } from './route.ts'

/** A replica or service as its requests see it. Each route names what else it needs of it. */
export type Entry = { readonly shared: ExchangeShared }

type Env<Served> = { Bindings: HttpBindings & { readonly entry: Served } }

/** Matches the path `start` exactly or, if `isPrefix`, every path that begins with it. */
type Matcher<Served> = {
  readonly route: Route<Served>
  readonly start: string
  readonly isPrefix: boolean
}

export class RouteTable<Served extends Entry> {
  readonly routes: readonly Route<Served>[]
  /** Exact paths come first, so that `/v1/config/watch` does not match `/v1/config/{num}`. */
  private readonly matchers: readonly Matcher<Served>[]
  private readonly prefixes: readonly Matcher<Served>[]
  /** Spares a request for a key the comparison with each exact path. */
  private readonly exact: ReadonlySet<string>
  private readonly notFoundHint: string
  private readonly hono = new Hono<Env<Served>>({
    strict: true,
    // Use the raw path: decoding or normalising could send a key to another route.
    getPath: (_, given) => splitTarget(given?.env?.incoming.url ?? '/').path,
  })

  /** `notFoundHint` says where to look instead, in the 404 of an unknown path. */
  constructor(routes: readonly Route<Served>[], notFoundHint = '') {
    const matchers = routes.map(matcherOf)
    this.routes = routes
    this.notFoundHint = notFoundHint
    this.prefixes = matchers.filter(({ isPrefix }) => isPrefix)
    this.matchers = [...matchers.filter(({ isPrefix }) => !isPrefix), ...this.prefixes]
    this.exact = new Set(matchers.flatMap(({ start }) => [start, start.replace(/\/$/, '')]))
    for (const { route, start, isPrefix } of this.matchers)
      this.hono.on(route.method, isPrefix ? `${start}*` : start, this.handlerOf(route))
    this.hono.notFound(this.handlerOf(null))
  }

  /** Serves, for this entry, the requests that Node's parser has read. */
  listenerFor(entry: Served): RequestListener {
    return listenerOf(
      (request, env) => this.hono.fetch(request, { ...env, entry }),
      entry.shared.onFault,
    )
  }

  /** Routes as Hono does, for requests that do not come from Node's parser. */
  find({ method, path }: Pick<Exchange, 'method' | 'path'>): Route<Served> | null {
    const routeMethod = method === 'HEAD' ? 'GET' : method
    for (const matcher of this.exact.has(path) ? this.matchers : this.prefixes) {
      if (matcher.route.method === routeMethod && routesTo(matcher, path)) return matcher.route
    }
    return null
  }

  /** Runs the gate and the handler, and responds now or later. */
  serve(exchange: Exchange, route: Route<Served> | null, entry: Served): void {
    const { shared } = entry
    exchange.begin(route, shared)
    try {
      const result =
        targetProblem(exchange.target, shared.isOwnHost) ??
        (route === null ? this.unmatched(exchange, shared) : gateResult(exchange, route, entry))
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

  /** The value of an `Allow` header for the path; '' if no route has it. */
  methodsAt(path: string): string {
    return methodsOf(this.matchers.filter(matcher => matches(matcher, path)))
  }

  /** Hono only routes: the exchange writes the response. */
  private handlerOf(route: Route<Served> | null): (context: Context<Env<Served>>) => Response {
    return ({ env }) => {
      this.serve(new NodeExchange(env, env.entry.shared), route, env.entry)
      return RESPONSE_ALREADY_SENT
    }
  }

  /** An OPTIONS response, 405 or 404. */
  private unmatched(exchange: Exchange, { cors }: ExchangeShared): HttpResponse | Problem {
    const { method, path } = exchange
    const isOptions = method === 'OPTIONS'
    const allow = isOptions && path === '/' ? methodsOf(this.matchers) : this.methodsAt(path)
    if (isOptions && allow !== '') {
      const origin = exchange.header('origin')
      const isPreflight = origin !== undefined && cors.allows(origin)
      const headers = ['Allow', allow, ...(isPreflight ? preflightHeaders(exchange, allow) : [])]
      return { status: 204, headers, body: null }
    }
    if (allow !== '')
      return problem('method-not-allowed', `allowed here: ${allow}`, { headers: ['Allow', allow] })
    const isRoute = (other: string): boolean => this.methodsAt(other) !== ''
    const hint =
      path.endsWith('/') && isRoute(path.slice(0, -1))
        ? 'leave out the slash at the end'
        : (prefixHint(path, isRoute) ?? etcdHint(path) ?? this.notFoundHint)
    return problem('not-found', `there is no such resource${hint && `: ${hint}`}`)
  }
}

function matcherOf<Served>(route: Route<Served>): Matcher<Served> {
  const brace = route.path.indexOf('{')
  return { route, start: brace < 0 ? route.path : route.path.slice(0, brace), isPrefix: brace >= 0 }
}

/**
 * Like `matches`, but a prefix also matches without its last slash: `/v1/traces` goes to the route
 * of a single trace, with an empty id.
 */
function routesTo(matcher: Matcher<never>, path: string): boolean {
  return (
    matches(matcher, path) || (path.length < matcher.start.length && matcher.start === `${path}/`)
  )
}

function matches({ start, isPrefix }: Matcher<never>, path: string): boolean {
  return isPrefix ? path.startsWith(start) : path === start
}

function methodsOf(matchers: readonly Matcher<never>[]): string {
  const methods = new Set<string>(matchers.map(({ route }) => route.method))
  if (methods.has('GET')) methods.add('HEAD')
  if (methods.size > 0) methods.add('OPTIONS')
  return [...methods].join(', ')
}
