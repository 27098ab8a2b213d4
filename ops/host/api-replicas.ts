// The running replicas of host 0, which serve the API port's requests for keys without a socket in
// between. The port's connections outlive a replica, so its open requests are ended here.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import type { HttpApp, Router } from '../../server/http/app.ts'
import type { Exchange } from '../../server/http/exchange.ts'
import { problem } from '../../server/http/gate/problem.ts'
import { percentDecoded } from '../../server/http/gate/target.ts'
import type { Route } from '../../server/http/route.ts'
import { poll } from '../../server/process/poll.ts'
import type { NodeRun } from '../../server/runtime/node-run.ts'
import type { ShardkvNode } from '../../server/runtime/shardkv-node.ts'
import { cachedFor } from '../../server/telemetry/metrics/metric-sources.ts'
import { endOfBase, kindOf } from '../agent/cluster-paths.ts'

export type LocalReplica = Pick<ShardkvNode, 'groupOf'> & {
  readonly app: HttpApp
  readonly run: NodeRun
  readonly isReady: () => boolean
  /** Its open responses outside the fast path. */
  readonly responses: Set<ServerResponse>
}

/** A connection's latest request on the fast path. */
type Latest = { exchange: Exchange; replica: LocalReplica; readonly forget: () => void }

/** A status costs too much to read for each request. */
const READINESS_MS = 250
/** How long an orderly stop waits for the requests in flight. */
const DRAIN_MS = 250
const DRAIN_CHECK_MS = 10
const STOPPED = problem('not-ready', 'the replica has stopped: repeat the request')

/** As a router, it gives the fast path the routes of the replica that suits each request. */
export class ApiReplicas implements Router {
  /** By gid. */
  private readonly replicas = new Map<number, LocalReplica>()
  private readonly owners = new WeakMap<Route, LocalReplica>()
  private readonly latest = new Map<Socket, Latest>()

  /** Serves by the node until its run is aborted. Await the result before an orderly stop. */
  add(gid: number, node: Pick<ShardkvNode, 'app' | 'groupOf'>, run: NodeRun): () => Promise<void> {
    const { app, groupOf } = node
    const isReady = cachedFor(READINESS_MS, () => run.guard(() => run.status?.().isReady) === true)
    const replica: LocalReplica = { app, groupOf, run, isReady, responses: new Set() }
    this.replicas.set(gid, replica)
    for (const route of app.routes)
      if (kindOf(route.path) === 'keys') this.owners.set(route, replica)
    run.onAbort(() => {
      this.replicas.delete(gid)
      this.endRequests(replica)
    })
    return async () => {
      this.replicas.delete(gid)
      const polling = { intervalMs: DRAIN_CHECK_MS, timeoutMs: DRAIN_MS }
      await poll(() => !this.isBusy(replica), Boolean, polling)
    }
  }

  /** Any running replica, ready or not. */
  get first(): LocalReplica | undefined {
    return this.replicas.values().next().value
  }

  /** A ready replica, if possible of the group that has the key in the path. */
  readyFor(path: string): LocalReplica | null {
    const end = this.replicas.size > 1 ? endOfBase(path) : -1
    const key = end < 0 ? null : percentDecoded(path.slice(end + 1))
    for (const replica of this.replicas.values()) {
      if (!replica.isReady()) continue
      const owner = key ? this.replicas.get(replica.groupOf(key)) : undefined
      return owner !== replica && owner?.isReady() ? owner : replica
    }
    return null
  }

  find(exchange: Pick<Exchange, 'method' | 'path'>): Route | null {
    const route = this.readyFor(exchange.path)?.app.router?.find(exchange)
    return route && this.owners.has(route) ? route : null
  }

  serve(exchange: Exchange, route: Route | null): void {
    const replica = route && this.owners.get(route)
    // Under load, a request starts some turns after its route was found.
    if (!replica || replica.run.signal.aborted) return exchange.respond(STOPPED)
    this.track(exchange, replica)
    exchange.moveTo(replica.app.shared)
    replica.app.router?.serve(exchange, route)
  }

  /** Serves a request that Node's parser has read. */
  pass(
    { app, responses }: LocalReplica,
    incoming: IncomingMessage,
    outgoing: ServerResponse,
  ): void {
    if (outgoing.destroyed) return
    responses.add(outgoing.once('close', () => responses.delete(outgoing)))
    app.listener(incoming, outgoing)
  }

  private track(exchange: Exchange, replica: LocalReplica): void {
    const socket = exchange.connection
    if (!(socket instanceof Socket)) return
    const latest = this.latest.get(socket)
    if (latest === undefined) {
      const forget = (): void => void this.latest.delete(socket.off('close', forget))
      this.latest.set(socket.on('close', forget), { exchange, replica, forget })
    } else {
      latest.exchange = exchange
      latest.replica = replica
    }
  }

  private inFlight(replica: LocalReplica): readonly Exchange[] {
    const own = [...this.latest.values()].filter(one => one.replica === replica)
    return own.map(({ exchange }) => exchange).filter(({ isInFlight }) => isInFlight)
  }

  /** Streams and waits do not count: the stop itself ends them. */
  private isBusy(replica: LocalReplica): boolean {
    const unanswered = [...replica.responses].filter(({ headersSent }) => !headersSent)
    return (
      unanswered.length > replica.app.shared.traffic.waits.size || this.inFlight(replica).length > 0
    )
  }

  private endRequests(replica: LocalReplica): void {
    for (const exchange of this.inFlight(replica))
      exchange.respond({ ...STOPPED, outcome: 'unknown' })
    for (const response of replica.responses) if (!response.writableEnded) response.destroy()
    // An idle connection must not keep the ended run in memory.
    for (const latest of this.latest.values()) if (latest.replica === replica) latest.forget()
  }
}
