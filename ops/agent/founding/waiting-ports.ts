// The agent's port and the API port of a served machine that has no cluster yet. It is live, and
// responds to all but the founding's routes with 503 and the reason.

import { createApp, type GateOptions, type HttpApp } from '../../../server/http/app.ts'
import { problem } from '../../../server/http/gate/problem.ts'
import { splitTarget } from '../../../server/http/gate/target.ts'
import { NodeExchange } from '../../../server/http/node-exchange.ts'
import type { Route } from '../../../server/http/route.ts'
import { healthRoutes } from '../../../server/http/routes/status-routes.ts'
import { type HttpServer, startHttpServer } from '../../../server/http/server.ts'
import { formatHostPort } from '../../../server/process/flag-values.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'

export type WaitingPortOptions = Pick<GateOptions, 'auth' | 'onFault'> & {
  readonly address: { readonly host: string; readonly port: number }
  readonly routes: readonly Route[]
  readonly reason: () => string
}

export async function openWaitingPort(options: WaitingPortOptions): Promise<HttpServer> {
  const { address, reason } = options
  const health = healthRoutes({ summary: 'The machine has a cluster', unready: reason })
  const app = createApp(options, [...health, ...options.routes])
  const listener: HttpApp['listener'] = (incoming, outgoing) => {
    const { path } = splitTarget(incoming.url ?? '')
    if (app.routes.some(route => route.path === path)) return app.listener(incoming, outgoing)
    // A load balancer can give the client's next connection to another machine.
    outgoing.shouldKeepAlive = false
    const exchange = new NodeExchange({ incoming, outgoing }, app.shared)
    exchange.begin(null)
    exchange.respond(problem('not-ready', reason()))
  }
  try {
    return await startHttpServer({
      ...address,
      app: { ...app, listener, router: null },
      isPlainServed: false,
      onPeerPost: async () => ({ status: 404, body: '{"detail":"this is not a replica"}' }),
      onUpgrade: (_, socket) => socket.destroy(),
    })
  } catch (cause) {
    throw new Refusal(`cannot listen on ${formatHostPort(address)}`, { cause })
  }
}
