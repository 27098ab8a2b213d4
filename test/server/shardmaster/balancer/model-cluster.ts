// The shardmasters' real state machines, with modelled groups and disks around them. The model
// fails if two steps overlap, or if a step takes a disk into its reserve.

import assert from 'node:assert/strict'
import { RULES } from '../../../../server/base/rules.ts'
import { fixedRules } from '../../../support/core/fixed-rules.ts'
import { Group } from '../group.ts'

export const MIB = 2 ** 20
export const HOUR = 3_600
export const DAY = 24 * HOUR
const RESERVE = 256 * MIB
/** What a store and its log take for each byte of data. */
const EXPANSION = 2.5

export class ModelCluster {
  seconds = 0
  bytesOf = (_shard: number): number => 0
  loadOf = (_shard: number): number => 0
  volumeOf = (gid: number, replica: number): string => `${gid}/${replica}`
  capacityOf = (_volume: string): number => 2 ** 42
  /** Changes a message of a group, or drops it by returning null. */
  tamper = (_gid: number, message) => message
  /** How long a move or a defragmentation takes. */
  workSeconds = 5
  /** The balancer's moves, and the defragmentations that have begun. */
  readonly moves: { shard: number; from: number; to: number; at: number }[] = []
  readonly defrags: { gid: number; replica: number; at: number }[] = []
  readonly masters: Group
  readonly gids: number[]
  readonly stores
  /** Shard → the group that had it at the start, and the one that has it. */
  readonly homes: readonly number[]
  holders: readonly number[]
  private seen
  private arrivesAt = 0

  constructor({ groups = 2, shardCount = 32, voters = 3, version = 5 } = {}) {
    this.masters = new Group({ replicas: 3, shardCount })
    this.masters.rules = fixedRules(RULES[version])
    this.masters.begin()
    this.gids = Array.from({ length: groups }, (_, index) => index + 1)
    const ids = [...Array(voters).keys()]
    for (const gid of this.gids)
      this.masters.join(
        gid,
        ids.map(id => `http://g${gid}.test:${id + 1}`),
      )
    this.stores = this.gids.flatMap(gid =>
      ids.map(replica => ({ gid, replica, used: 0, file: 0, defrags: 0, endsAt: null })),
    )
    this.seen = this.masters.query()
    this.homes = this.holders = this.seen.shards
  }

  get view() {
    return this.masters.ask({ type: 'fleet', historyLimit: 100 }).view
  }

  act(action) {
    return this.masters.ask({ type: 'fleetAction', action, actor: 'ada', isPreview: false })
  }

  turnOn(holdMs: number | null = null): this {
    assert.equal(this.act({ op: 'balancer', isOn: true, holdMs }).type, 'actionResult')
    return this
  }

  /** Restarts the next shardmaster, and makes it the leader. */
  elect(): this {
    const { masters } = this
    masters.leader = (masters.leader! + 1) % 3
    masters.replicas[masters.leader]!.restart()
    for (const member of masters.replicas) member.machine.onLeadership(member.context())
    return this
  }

  /** The largest distance of a group from an even share, as a fraction of it. */
  skewOf(weightOf: (shard: number) => number): number {
    const sums = this.gids.map(gid =>
      this.shardsOf(gid).reduce((sum, one) => sum + weightOf(one), 0),
    )
    const share = sums.reduce((sum, one) => sum + one) / sums.length
    return Math.max(...sums.map(sum => Math.abs(sum / share - 1)))
  }

  shardsOf(gid: number): number[] {
    return [...this.holders.keys()].filter(shard => this.holders[shard] === gid)
  }

  /** In each stride the groups report, and the leader has a round. */
  run(seconds: number, stride = seconds > HOUR ? 113 : 3): this {
    const { masters } = this
    for (const end = this.seconds + seconds; this.seconds < end;) {
      this.seconds += stride
      masters.micros += stride * 1e6
      masters.wallMs += stride * 1e3
      const leader = masters.replicas[masters.leader!]!
      if (this.seconds >= this.arrivesAt) this.holders = this.seen.shards
      this.report(leader)
      leader.machine.onTick(leader.context())
      if (masters.queue.length > 0) masters.settle()
      this.follow(leader.machine.config())
      for (const { to, message } of leader.sends.splice(0))
        if (message.type === 'defragment') this.defragment(to[0].gid, message.replica)
    }
    return this
  }

  private report(leader): void {
    const send = (gid: number, message) => {
      const sent = this.tamper(gid, message)
      if (sent !== null) leader.receive({ gid, replica: 0 }, sent)
    }
    const taken = new Map<string, number>()
    for (const gid of this.gids) {
      const sizes = this.shardsOf(gid).map(shard => ({
        shard,
        keys: 1,
        bytes: Math.round(this.bytesOf(shard)),
        load: Math.round(this.loadOf(shard)),
      }))
      send(gid, {
        type: 'configPoll',
        after: this.seen.num,
        at: this.seen.at,
        life: `log${gid}`,
        sizes,
      })
      const used = Math.round(EXPANSION * sizes.reduce((sum, { bytes }) => sum + bytes, 0))
      for (const store of this.stores.filter(one => one.gid === gid)) {
        const volume = this.volumeOf(gid, store.replica)
        taken.set(volume, (taken.get(volume) ?? 0) + this.resize(store, used))
      }
    }
    for (const gid of this.gids) {
      const replicas = this.stores
        .filter(one => one.gid === gid)
        .map(({ replica, used, file, defrags, endsAt }) => {
          const volume = this.volumeOf(gid, replica)
          const freeBytes = this.capacityOf(volume) - taken.get(volume)!
          assert.ok(freeBytes >= RESERVE, 'no disk is full')
          const disk = {
            volume,
            freeBytes,
            reserveBytes: RESERVE,
            usedBytes: used,
            reclaimableBytes: file - used,
            isDefragmenting: endsAt !== null,
            defrags,
          }
          return { replica, disk, isReady: true }
        })
      send(gid, { type: 'groupDisks', sentAt: 0, voters: replicas.length, replicas })
    }
  }

  /** Returns what the store takes on its disk. */
  private resize(store, used: number): number {
    if (store.endsAt !== null && this.seconds >= store.endsAt)
      Object.assign(store, { endsAt: null, file: 0, defrags: store.defrags + 1 })
    store.used = used
    store.file = Math.max(store.file, used)
    return store.file + (store.endsAt === null ? 0 : used)
  }

  private follow(config): void {
    if (config.num === this.seen.num) return
    if (config.cause.actor === 'controller') {
      this.assertIdle()
      for (const { shard, gid: to } of config.cause.moves)
        this.moves.push({ shard, from: this.holders[shard]!, to, at: this.seconds })
    }
    this.seen = config
    this.arrivesAt = this.seconds + this.workSeconds
  }

  private defragment(gid: number, replica: number): void {
    this.assertIdle()
    this.stores.find(one => one.gid === gid && one.replica === replica).endsAt =
      this.seconds + this.workSeconds
    this.defrags.push({ gid, replica, at: this.seconds })
  }

  private assertIdle(): void {
    const isIdle =
      this.holders === this.seen.shards && this.stores.every(({ endsAt }) => endsAt === null)
    assert.ok(isIdle, 'one step runs at a time')
  }
}
