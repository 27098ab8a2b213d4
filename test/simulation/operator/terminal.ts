// The operator's place in the network: what shardctl can see and ask from there.

import type { NodeView } from '../../../ops/cluster-state/cluster-view.ts'
import { decodeStatus } from '../../../ops/cluster-state/node-status.ts'
import type { ReplicaStatus } from '../../../server/base/status.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import type {
  AnyChange,
  ShardmasterReply,
  ShardmasterRequest,
} from '../../../server/shardmaster/operation.ts'
import { urlOf } from '../cluster.ts'
import type { AnyNode } from '../node.ts'
import type { Site } from './site.ts'

const ATTEMPT_MICROS = 400_000
const PATIENCE_MICROS = 2_000_000
const RETRIED = ['notLeader', 'overloaded', 'unknown']

export class Terminal {
  readonly place: number
  private readonly site: Site
  private requests = 0
  private master = 0

  constructor(site: Site, place = site.cluster.newPlace()) {
    this.site = site
    this.place = place
  }

  /** Null: it is down or cut off. */
  status(node: AnyNode): ReplicaStatus | null {
    return this.site.cluster.network.isCut(this.place, node.place) ? null : node.status()
  }

  views(): readonly NodeView[] {
    return this.site.cluster.nodes.map(node => viewOf(urlOf(node.address), this.status(node)))
  }

  async latest(): Promise<Config | null> {
    const reply = await this.ask({ type: 'query', num: -1 })
    return reply?.type === 'config' ? reply.config : null
  }

  /** Null: it was refused, or its outcome is unknown. */
  async change(change: AnyChange): Promise<Config | null> {
    const reply = await this.submit(change)
    return reply?.type === 'config' ? reply.config : null
  }

  async submit(change: AnyChange): Promise<ShardmasterReply | null> {
    const session = { client: `operator${this.requests++}`, number: 1, acked: 0 }
    const reply = await this.ask({
      type: 'change',
      change,
      actor: 'operator',
      reason: '',
      ifConfig: null,
      session,
    })
    const outcome = reply?.type === 'config' ? reply.config.num : JSON.stringify(reply)
    this.site.trace(`${JSON.stringify(change)}: ${outcome}`)
    return reply
  }

  /** Null: no leader of the shardmasters responded in time. */
  async ask(
    request: ShardmasterRequest,
    attemptMicros = ATTEMPT_MICROS,
  ): Promise<ShardmasterReply | null> {
    const { cluster, time, world, invariants } = this.site
    const deadline = world.now + PATIENCE_MICROS
    while (world.now < deadline) {
      const reply = await time.promise<ShardmasterReply | null>(resolve => {
        cluster.callMaster(this.place, this.master, request, resolve)
        world.after(attemptMicros, () => resolve(null))
      })
      if (reply?.type === 'config') invariants.onConfig(reply.config)
      if (reply !== null && !RETRIED.includes(reply.type)) return reply
      this.master = (this.master + 1) % cluster.masters.length
      await time.sleep(50)
    }
    return null
  }
}

/** A node as shardctl sees it. `own` is null if it does not respond. */
export function viewOf(url: string, own: ReplicaStatus | null): NodeView {
  const kind = own?.gid === 0 ? 'shardmaster' : 'shardkv'
  const process = { kind, cluster: 'simulation', version: '', uptimeSeconds: 0, storage: 'disk' }
  const status = own && decodeStatus({ ...own, ...process })
  return status === null ? { url, status, error: 'unreachable' } : { url, status, error: null }
}
