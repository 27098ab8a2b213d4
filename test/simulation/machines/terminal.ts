// What shardctl can ask of the shardmasters, from some place in the network.

import type { FleetAction } from '../../../server/shardmaster/fleet/step.ts'
import type { FleetView } from '../../../server/shardmaster/fleet/view.ts'
import type {
  AnyChange,
  ShardmasterReply,
  ShardmasterRequest,
} from '../../../server/shardmaster/operation.ts'
import { SECOND } from './options.ts'
import type { Site } from './site.ts'

const PATIENCE = 5 * SECOND
const RETRIED = ['notLeader', 'overloaded', 'unknown']

export class Terminal {
  private readonly site: Site
  private readonly place: number
  private requests = 0
  private turn = 0

  constructor(site: Site) {
    this.site = site
    this.place = site.newPlace()
  }

  async view(): Promise<FleetView | null> {
    const reply = await this.ask({ type: 'fleet', historyLimit: 0 })
    return reply?.type === 'fleet' ? reply.view : null
  }

  /** Null: it was refused, or its outcome is unknown. */
  async act(action: FleetAction, isPreview = false) {
    const reply = await this.ask({ type: 'fleetAction', action, actor: 'operator', isPreview })
    this.site.trace(`operator ${JSON.stringify(action)}: ${JSON.stringify(reply)}`)
    return reply?.type === 'actionResult' ? reply.result : null
  }

  /** False: it was refused, or its outcome is unknown. */
  async change(change: AnyChange, ifConfig: number | null = null): Promise<boolean> {
    const session = { client: `operator${this.requests++}`, number: 1, acked: 0 }
    const origin = { actor: 'operator', reason: '' }
    const reply = await this.ask({ type: 'change', change, ifConfig, session, ...origin })
    const outcome = reply?.type === 'config' ? reply.config.num : JSON.stringify(reply)
    this.site.trace(`operator ${JSON.stringify(change)}: ${outcome}`)
    return reply?.type === 'config'
  }

  /** Null: no leader responded in time. */
  async ask(request: ShardmasterRequest, attempt = SECOND): Promise<ShardmasterReply | null> {
    const { site } = this
    const { time, world } = site
    for (const deadline = world.now + PATIENCE; world.now < deadline; this.turn++) {
      const masters = site.running(0)
      const entry = masters[this.turn % masters.length]?.process ?? undefined
      const reply = await time.promise<ShardmasterReply | null>(resolve => {
        site.callShardmasters(this.place, entry, request, resolve)
        world.after(attempt, () => resolve(null))
      })
      if (reply !== null && !RETRIED.includes(reply.type)) return reply
      await time.sleep(200)
    }
    return null
  }
}
