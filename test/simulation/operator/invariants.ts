// What must hold inside the cluster whatever the operator does. A forced recovery forks a group's log, so owners are
// logs and not gids: two forks of one group that can both decide are two owners.

import { isDeepStrictEqual } from 'node:util'
import type { Event, Message } from '../../../server/base/contract.ts'
import { RULES } from '../../../server/base/rules.ts'
import type { Member } from '../../../server/paxos/message.ts'
import type { GroupState } from '../../../server/shardkv/state.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import type { Cluster } from '../cluster.ts'
import type { AnyNode } from '../node.ts'
import { SentConfigs } from '../sent-configs.ts'
import { Violation } from '../world.ts'

/** A log as of the highest slot that any replica has applied. */
type Log = {
  readonly gid: number
  readonly slot: number
  readonly members: readonly Member[]
  readonly served: readonly number[]
}

export class Invariants {
  private readonly cluster: Cluster
  private readonly shards: readonly number[]
  private readonly configs = new Map<number, Config>()
  private readonly sent = new SentConfigs()
  private readonly checked = new WeakSet<Config>()
  /** By formation id. */
  private readonly logs = new Map<string, Log>()
  private readonly formations = new Map<
    AnyNode,
    { id: string; members: readonly Member[] } | null
  >()
  /** By the current step, 0 if it applied nothing. */
  private applied = 0

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.shards = [...Array(cluster.options.shardCount).keys()]
  }

  onSend(message: Message): void {
    for (const config of this.sent.configsIn(message, this.configs)) this.onConfig(config)
  }

  /** Any configuration that a shardmaster has given to a group or a client. */
  onConfig(config: Config): void {
    // Empty shardmasters make their own configuration 0, which assigns nothing.
    if (config.num === 0 || this.checked.has(config)) return
    this.checked.add(config)
    const known = this.configs.get(config.num)
    if (known === undefined) {
      const { world } = this.cluster
      this.configs.set(config.num, config)
      world.count('configuration')
      world.trace?.(
        `${world.now} configuration ${config.num} [${config.shards}] ${JSON.stringify(config.cause)}`,
      )
    } else if (!isDeepStrictEqual(known, config)) {
      const both = [known, config].map(({ cause, shards }) => `${cause.op} [${shards}]`)
      throw new Violation(`configuration ${config.num} has two contents: ${both.join(' and ')}`)
    }
  }

  onEvent(node: AnyNode, event: Event): void {
    if (event.type === 'recovered' || event.type === 'formed' || event.type === 'membersChanged') {
      this.formations.set(node, event.formation)
    }
    if (event.type === 'applied') this.applied = event.to
    if (event.type === 'stateDiffers') throw new Violation(`${node.name} diverged from its group`)
  }

  onStep(node: AnyNode): void {
    const { applied: slot } = this
    this.applied = 0
    const { gid } = node.address
    if (slot === 0 || gid === 0) return
    const formation = this.formations.get(node)
    if (!formation || slot <= (this.logs.get(formation.id)?.slot ?? 0)) return
    const log = { gid, slot, members: formation.members, served: this.servedBy(node) }
    this.logs.set(formation.id, log)
    for (const other of this.logs.values()) {
      const shard = other.served.find(one => log.served.includes(one))
      if (other === log || shard === undefined || !this.canDecide(log) || !this.canDecide(other))
        continue
      throw new Violation(`shard ${shard} has two owners: groups ${other.gid} and ${gid}`)
    }
  }

  /** The shards for which this replica would run a request. */
  servedBy(node: AnyNode): readonly number[] {
    const state: GroupState = Reflect.get(this.cluster.machineOf(node), 'state')
    return this.shards.filter(shard => state.refusal(shard, RULES.at(-1)!) === null)
  }

  /** As far as it knows itself. */
  isVoter(node: AnyNode): boolean {
    const { members = [] } = this.formations.get(node) ?? {}
    return (
      members.length === this.cluster.options.replicas &&
      members.some(({ incarnation }) => incarnation === node.incarnation)
    )
  }

  private canDecide({ gid, members }: Log): boolean {
    const left = members.filter(({ replica, incarnation }) => {
      const node = this.cluster.node(gid, replica)
      return !node.isOff && node.incarnation === incarnation
    })
    return left.length * 2 > members.length
  }
}
