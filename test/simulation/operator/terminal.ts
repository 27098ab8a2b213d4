// The operator's place in the network: what shardctl can see and ask from there.

import type { ReplicaStatus } from '../../../server/base/contract.ts'
import type { Config } from '../../../server/shardmaster/config.ts'
import type {
  Change,
  ShardmasterReply,
  ShardmasterRequest,
} from '../../../server/shardmaster/operation.ts'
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

  constructor(site: Site) {
    this.site = site
    this.place = site.cluster.newPlace()
  }

  /** Null: it is down or cut off. */
  status(node: AnyNode): ReplicaStatus | null {
    return this.site.cluster.network.isCut(this.place, node.place) ? null : node.status()
  }

  async latest(): Promise<Config | null> {
    const reply = await this.ask({ type: 'query', num: -1 })
    return reply?.type === 'config' ? reply.config : null
  }

  /** Null: it was refused, or its outcome is unknown. */
  async change(change: Change): Promise<Config | null> {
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
    return reply?.type === 'config' ? reply.config : null
  }

  /** Null: no leader of the shardmasters responded in time. */
  async ask(request: ShardmasterRequest): Promise<ShardmasterReply | null> {
    const { cluster, time, world, invariants } = this.site
    const deadline = world.now + PATIENCE_MICROS
    while (world.now < deadline) {
      const reply = await time.promise<ShardmasterReply | null>(resolve => {
        cluster.callMaster(this.place, this.master, request, resolve)
        world.after(ATTEMPT_MICROS, () => resolve(null))
      })
      if (reply?.type === 'config') invariants.onConfig(reply.config)
      if (reply !== null && !RETRIED.includes(reply.type)) return reply
      this.master = (this.master + 1) % cluster.masters.length
      await time.sleep(50)
    }
    return null
  }
}
