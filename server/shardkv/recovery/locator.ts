// Queries the other groups about handoffs that do not finish, and ends those that never can. Runs
// on a group's leader. A shard that a forced recovery has suspended here is dropped if it is
// installed elsewhere. An awaited shard that no group can deliver is declared lost (the `lose`
// command).
//
// A missing response decides nothing. In a healthy cluster the responses change nothing either: a
// source releases a shard only after the destination has installed it, and `lose` then has no
// effect.

import type { Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { cancelledIn } from '../../shardmaster/changes/cancel.ts'
import { gidsOf } from '../../shardmaster/changes/change.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { possibleReplicas } from '../config/possible-replicas.ts'
import { isSending, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import {
  HANDOFFS_MAX,
  type Handoff,
  type RecoveryMessage,
  type Sighting,
  sightingOf,
} from './messages.ts'
import type { KnownConfigs } from './reconciler.ts'
import { dropStaleCopy } from './stale-copy.ts'

type Context = MachineContext<ShardkvReply>

/**
 * The search for one shard. `sightings` holds each group's response, by gid. `rounds` counts how
 * often all groups were queried.
 */
type Search = Handoff & { readonly sightings: Map<number, Sighting>; rounds: number }

/** The query interval. Most handoffs finish sooner, and cause no message. */
const QUERY_MICROS = 2_000_000
/** The interval during a recovery, when shards may be unavailable until a response arrives. */
const RECOVERY_QUERY_MICROS = 200_000

export class Locator {
  wakeAt = Number.POSITIVE_INFINITY
  private readonly state: GroupState
  private readonly configs: KnownConfigs
  private searches = new Map<number, Search>()

  constructor(state: GroupState, configs: KnownConfigs) {
    this.state = state
    this.configs = configs
  }

  clear(): void {
    if (this.searches.size > 0) this.searches.clear()
    this.wakeAt = Number.POSITIVE_INFINITY
  }

  tick(context: Context): void {
    const { state } = this
    if (state.moving.size === 0) return this.clear()
    const { micros } = context.now
    if (micros >= this.wakeAt) this.query(context)
    else if (this.wakeAt !== Number.POSITIVE_INFINITY) return
    const [oldest = 0] = state.moving
    const isRecovering = state.shard(oldest).config <= state.recovery.config
    this.wakeAt = micros + (isRecovering ? RECOVERY_QUERY_MICROS : QUERY_MICROS)
  }

  private query(context: Context): void {
    const before = this.searches
    this.searches = new Map()
    const queries = new Map<number, Handoff[]>()
    for (const shard of this.state.moving) {
      const record = this.state.shard(shard)
      if (!isInDoubt(record) || this.searches.size >= HANDOFFS_MAX) continue
      const { config } = record
      const known = before.get(shard)
      const search =
        known?.config === config ? known : { shard, config, sightings: new Map(), rounds: 0 }
      this.searches.set(shard, search)
      const isWide = record.isSuspended || this.isSourceGone(search)
      if (isWide) search.rounds += 1
      for (const gid of isWide ? this.otherGids() : [record.gid]) {
        if (!queries.has(gid)) queries.set(gid, [])
        queries.get(gid)?.push({ shard, config })
      }
    }
    for (const [gid, handoffs] of queries) {
      context.send(possibleReplicas(gid), { type: 'locateShards', handoffs })
    }
    this.conclude(context)
  }

  onMessage(from: Sender, message: RecoveryMessage, context: Context): void {
    if (message.type === 'locateShards') return this.respond(from, message.handoffs, context)
    // Ignore a group that is ahead: a configuration that is unknown here may explain its response.
    if (message.adopted > this.configs.known) return
    for (const [index, { shard, config }] of message.handoffs.entries()) {
      const search = this.searches.get(shard)
      if (search?.config !== config) continue
      search.sightings.set(from.gid, message.sightings[index] ?? 'pending')
    }
    this.conclude(context)
  }

  private respond({ gid, replica }: Sender, handoffs: readonly Handoff[], context: Context): void {
    const { state } = this
    if (state.config === null) return
    const adopted = state.config.num
    const sightings = handoffs.map(({ shard, config }) =>
      sightingOf(state.shard(shard), adopted, config),
    )
    context.send([{ gid, replica }], { type: 'shardsLocated', adopted, handoffs, sightings })
  }

  private conclude(context: Context): void {
    const handoffs: Handoff[] = []
    for (const search of this.searches.values()) {
      const { shard, config, sightings } = search
      const record = this.state.shard(shard)
      if (record.config !== config || !isInDoubt(record) || this.isVoid(search)) continue
      const isInstalled = [...sightings.values()].includes('installed')
      if (!isInstalled && (record.isSuspended || !this.isNowhere(search))) continue
      this.searches.delete(shard)
      if (record.isSuspended) dropStaleCopy(shard, record, context)
      else handoffs.push({ shard, config })
    }
    if (handoffs.length === 0) return
    context.propose(encodeCommand({ type: 'recovery', step: { type: 'lose', handoffs } }), null)
  }

  /**
   * Whether no group can deliver the shard. A source that is gone may never have received the
   * shard, and then an earlier owner still has it.
   */
  private isNowhere(search: Search): boolean {
    const { shard, config, sightings, rounds } = search
    if (sightings.get(this.state.shard(shard).gid) === 'released') return true
    // Groups that have left may be switched off, and get one round to respond.
    if (rounds < 2 || !this.isSourceGone(search)) return false
    // Keep waiting while a group may still deliver, unless an operator has abandoned that group
    // since it responded.
    for (const [gid, sighting] of sightings) {
      if (sighting === 'pending' && !this.isAbandoned(gid, config)) return false
    }
    return this.joinedGids().every(gid => gid === this.state.gid || sightings.has(gid))
  }

  private isSourceGone({ shard, config, sightings }: Search): boolean {
    const { gid } = this.state.shard(shard)
    return gid === 0 || sightings.get(gid) === 'none' || this.isAbandoned(gid, config)
  }

  private isAbandoned(gid: number, config: number): boolean {
    return (this.latest?.abandoned?.[gid] ?? 0) > config
  }

  /** Whether a configuration that is not adopted yet cancels the handoff, or was rebuilt. */
  private isVoid({ shard, config }: Handoff): boolean {
    return this.configs.pending.some(
      (next, index) =>
        next.num !== (this.state.config?.num ?? 0) + index + 1 ||
        cancelledIn(next)?.handoffs.some(one => one.shard === shard && one.config <= config),
    )
  }

  private get latest(): Config | null {
    return this.configs.pending.at(-1) ?? this.state.config
  }

  private joinedGids(): readonly number[] {
    return gidsOf(this.latest?.groups ?? {})
  }

  private otherGids(): readonly number[] {
    const all = new Set([...this.state.servers.keys(), ...this.joinedGids()])
    return [...all].filter(gid => gid !== this.state.gid)
  }
}

function isInDoubt(record: ShardState): boolean {
  return record.phase === 'awaited' || (record.isSuspended && isSending(record))
}
