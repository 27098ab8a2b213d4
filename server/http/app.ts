// What a port serves: a table of routes (route-table.ts), for one entry.

import type { RequestListener } from 'node:http'
import { type Exchange, type ExchangeShared, newShared, type SharedOptions } from './exchange.ts'
import type { Problem } from './gate/problem.ts'
import { splitTarget } from './gate/target.ts'
import { type NodeObjects, refuse } from './node-exchange.ts'
import type { Route } from './route.ts'
import { type Entry, RouteTable } from './route-table.ts'

export type GateOptions = SharedOptions & {
  /** Where to look instead, for the 404 of an unknown path. */
  readonly notFoundHint?: string
  /** Takes the requests for unknown paths, past the gate. Its result is the refusal, if any. */
  readonly otherwise?: (call: NodeObjects) => Problem | Promise<Problem | null>
}

export type HttpApp = {
  readonly routes: readonly Route<never>[]
  readonly shared: ExchangeShared
  /** Serves the requests that Node's parser has read. */
  readonly listener: RequestListener
  /** Ends the event streams and waiting requests, which would keep a closing server open. */
  endStreams(): void
  /** Null disables the fast path. */
  readonly router: Router | null
}

export type Router = {
  /** Returns null if no route matches. */
  find(exchange: Pick<Exchange, 'method' | 'path'>): Route<never> | null
  /** Runs the gate and the handler, and responds now or later. `route` is the result of `find`. */
  serve(exchange: Exchange, route: Route<never> | null): void
}

export function appOf<Served extends Entry>(table: RouteTable<Served>, entry: Served): HttpApp {
  const { shared } = entry
  const router = {
    find: (exchange: Exchange) => table.find(exchange),
    serve: (exchange: Exchange, route: Route<Served> | null) => table.serve(exchange, route, entry),
  }
  return {
    routes: table.routes,
    shared,
    listener: table.listenerFor(entry),
    endStreams: () => endStreams(shared),
    router,
  }
}

/** The app of a service whose routes need no entry. */
export function createApp(options: GateOptions, routes: readonly Route[]): HttpApp {
  const { notFoundHint, otherwise, onFault } = options
  const table = new RouteTable<Entry>(routes, notFoundHint)
  const app = appOf(table, { shared: newShared(options) })
  if (otherwise === undefined) return app
  const listener: RequestListener = async (incoming, outgoing) => {
    const { path } = splitTarget(incoming.url ?? '')
    if (table.methodsAt(path) !== '') return app.listener(incoming, outgoing)
    try {
      const refusal = await otherwise({ incoming, outgoing })
      if (refusal !== null) refuse({ incoming, outgoing }, app.shared, refusal)
    } catch (error) {
      outgoing.destroy()
      onFault(error)
    }
  }
  return { ...app, listener, router: null }
}

export function endStreams(shared: ExchangeShared): void {
  shared.isClosing = true
  for (const stream of shared.traffic.streams) stream.abort()
  for (const wait of shared.traffic.waits) wait.abort()
}
