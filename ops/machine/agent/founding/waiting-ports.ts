// The agent's port and the API port of a served machine that has no cluster yet. It is live, and
// responds to all but the founding's routes with 503 and the reason.

import { createApp, type GateOptions } from '../../../../server/http/app.ts'
import { problem } from '../../../../server/http/gate/problem.ts'
import type { Route } from '../../../../server/http/route.ts'
import { healthRoutes } from '../../../../server/http/routes/status-routes.ts'
import { type HttpServer, listen } from '../../../../server/http/server.ts'

export type WaitingPortOptions = Pick<GateOptions, 'auth' | 'acts' | 'onFault'> & {
  readonly address: { readonly host: string; readonly port: number }
  readonly routes: readonly Route[]
  readonly reason: () => string
}

export function openWaitingPort(options: WaitingPortOptions): Promise<HttpServer> {
  const { address, reason } = options
  const health = healthRoutes({ summary: 'The machine has a cluster', unready: reason })
  const otherwise: GateOptions['otherwise'] = ({ outgoing }) => {
    // A load balancer can give the client's next connection to another machine.
    outgoing.shouldKeepAlive = false
    return problem('not-ready', reason())
  }
  return listen({
    ...address,
    app: createApp({ ...options, otherwise }, [...health, ...options.routes]),
  })
}
