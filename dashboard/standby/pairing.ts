// Connects a dashboard to the cluster's other one. A standby passes its visitors on to the recorder,
// so that all of them see one verdict, and serves them itself only if that fails.

import type { RequestListener } from 'node:http'
import type { Hono } from 'hono'
import { type Call, ClientProxy } from '../../ops/machine/agent/client-proxy.ts'
import { Connections } from '../../server/client/connection/connections.ts'
import type { Auth } from '../../server/http/gate/auth.ts'
import { every } from '../../server/process/aligned-timer.ts'
import { processTls } from '../../server/tls/process-tls.ts'
import type { Audit } from '../auth/audit.ts'
import type { Sessions } from '../auth/session.ts'
import { Copies } from './copies.ts'
import { Failover, type FailoverOptions, TICK_MS } from './failover.ts'
import { partnerRoutes } from './routes.ts'

export type PairingOptions = Omit<FailoverOptions, 'copies' | 'connections'> & {
  readonly auth: Auth
  readonly audit: Audit
  readonly sessions: Sessions
}

/** The requests that concern this very process. */
const OWN_TARGETS = /^\/(?:standby\/|v1\/|(?:metrics|healthz|readyz)(?:\?|$))|\/login\?once=/

export class Pairing {
  readonly failover: Failover
  readonly routes: Hono
  readonly connections = new Connections({ perNode: 8 })
  private readonly options: PairingOptions
  private readonly proxy: ClientProxy
  private stopTicks: (() => void) | null = null

  constructor(options: PairingOptions) {
    const { connections } = this
    this.options = options
    this.failover = new Failover({ ...options, connections, copies: new Copies(options) })
    this.routes = partnerRoutes(this.failover, options.peerTokens)
    const tls = options.ownUrl.startsWith('https:') ? processTls() : null
    this.proxy = new ClientProxy({ auth: options.auth, tls })
    options.audit.share = () => this.failover.share()
  }

  /** Resolves after the first attempt to copy, which includes all logins. */
  start(): Promise<void> {
    this.stopTicks = every(TICK_MS, () => void this.failover.tick())
    return this.failover.tick()
  }

  /** Returns a listener that calls `serve` for the requests that are not passed on. */
  inFrontOf(serve: RequestListener): RequestListener {
    return (incoming, outgoing) =>
      void this.passOn({ incoming, outgoing })
        .then(isPassed => isPassed || serve(incoming, outgoing))
        .catch(error => {
          outgoing.destroy()
          this.options.onFault(error)
        })
  }

  async close(): Promise<void> {
    this.stopTicks?.()
    await Promise.all([this.failover.close(), this.connections.close(), this.proxy.close()])
  }

  private async passOn(call: Call): Promise<boolean> {
    if (OWN_TARGETS.test(call.incoming.url ?? '')) return false
    const url = await this.failover.recorderUrl()
    return url !== null && this.proxy.forward(call, [url], { hasFallback: true })
  }
}
