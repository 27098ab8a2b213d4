// Forwards clients' requests on the port of a replica or service that has moved away, since programs
// and bookmarks name addresses. To peers, and to requests about one replica, the port stays dead.
// Every machine without a dashboard forwards that port, so that any of them leads to one.
// The API port is forwarded while its own process waits for the disk (api-stand-in.ts).

import { createApp, type GateOptions } from '../../../server/http/app.ts'
import { type Problem, problem } from '../../../server/http/gate/problem.ts'
import { splitTarget } from '../../../server/http/gate/target.ts'
import { type HttpServer, listen } from '../../../server/http/server.ts'
import type { ListeningSocket } from '../../../server/process/listening-socket.ts'
import type { Listener } from '../../../server/shardmaster/fleet/ports.ts'
import { type Call, ClientProxy, type ProxyOptions } from './client-proxy.ts'
import { kindOf } from './cluster-paths.ts'

export type ForwarderOptions = Pick<GateOptions, 'onFault'> &
  ProxyOptions & {
    readonly listener: Listener
    readonly address: { readonly host: string; readonly port: number }
    /** The socket of that address, if it is open already. */
    readonly socket?: ListeningSocket
    /** Base URLs of the processes that serve this path in its place. */
    readonly targets: (path: string) => readonly string[]
  }

const MOVED = 'this replica or service has moved to another machine: see shardctl machine list'
const REFUSALS: Readonly<Partial<Record<Listener, string>>> = {
  dashboard: 'this machine reaches no dashboard: see shardctl machine list',
  api: "this machine's disk is stalled, and it cannot pass this request on: use another machine",
}
const CLOSE_MS = 200

export class Forwarder {
  private readonly options: ForwarderOptions
  private readonly proxy: ClientProxy
  private server: HttpServer | null = null

  private constructor(options: ForwarderOptions) {
    this.options = options
    this.proxy = new ClientProxy(options)
  }

  /** Rejects with a Refusal if the port is in use. */
  static async open(options: ForwarderOptions): Promise<Forwarder> {
    const forwarder = new Forwarder(options)
    forwarder.server = await listen({
      ...options.address,
      socket: options.socket,
      ...(options.tls !== null && { tls: options.tls }),
      hasPeers: options.listener !== 'dashboard',
      app: createApp({ ...options, otherwise: call => forwarder.serve(call) }, []),
      onPeerPost: async () => ({ status: 410, body: JSON.stringify({ detail: MOVED }) }),
    })
    return forwarder
  }

  async close(): Promise<void> {
    await this.server?.close({ graceMs: CLOSE_MS })
    await this.proxy.close()
  }

  private async serve(call: Call): Promise<Problem | null> {
    const { listener, targets } = this.options
    const { path } = splitTarget(call.incoming.url ?? '')
    const isWanted = typeof listener === 'string' || kindOf(path) !== null
    if (isWanted && (await this.proxy.forward(call, targets(path)))) return null
    return problem('not-ready', REFUSALS[listener] ?? MOVED)
  }
}
