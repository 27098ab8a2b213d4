// A small cluster without a network or disks: shardmasters and groups, each one log that two builds
// apply (twin-group.ts). Messages may come twice or not at all; groups are made as they join.

import type { Now } from '../../../server/base/contract.ts'
import type { Rules } from '../../../server/base/rules.ts'
import type { ShardkvRequest } from '../../../server/shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../../server/shardkv/wire/reply.ts'
import type { Config, Partitioner } from '../../../server/shardmaster/config/config.ts'
import type { ShardmasterMachine } from '../../../server/shardmaster/machine.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../../server/shardmaster/operation.ts'
import type { Random } from '../random.ts'
import type { CoreBuild } from './core-build.ts'
import { type Sent, TwinGroup } from './twin-group.ts'

export type TwinClusterOptions = {
  readonly builds: readonly CoreBuild[]
  readonly rules: Rules
  readonly random: Random
  readonly shardCount: number
  readonly partitioner: Partitioner
  /** Of each slot of group `gid`; 0: the shardmasters. */
  readonly onCommand: (gid: number, command: Uint8Array, wallMs: number) => void
}

/** 2026, in ms since 1970. */
const BEGIN_MS = 1_767_225_600_000
const LOST = 0.02
const DOUBLED = 0.05

type Group = TwinGroup<ShardkvRequest, ShardkvReply>

export class TwinCluster {
  readonly masters: TwinGroup<ShardmasterRequest, ShardmasterReply>
  readonly groups = new Map<number, Group>()
  private readonly options: TwinClusterOptions
  private readonly sent: Sent[] = []
  private now: Now = { micros: 0, wallMs: BEGIN_MS }

  constructor(options: TwinClusterOptions) {
    this.options = options
    const { shardCount, partitioner } = options
    this.masters = new TwinGroup({
      ...this.common(0),
      make: build => build.newShardmaster({ shardCount, partitioner }),
    })
    this.settle()
  }

  get rules(): Rules {
    return this.options.rules
  }

  get config(): Config {
    const { leader } = this.masters
    const latest = (leader as ShardmasterMachine).config()
    if (latest === null) throw new Error('the shardmasters make configuration 0 first')
    return latest
  }

  /** Lets time pass, and then all happen that follows from it. */
  pass(ms: number): void {
    const { micros, wallMs } = this.now
    this.now = { micros: micros + ms * 1000, wallMs: wallMs + ms }
    for (const twin of this.all()) twin.tick()
    this.settle()
  }

  settle(): void {
    do {
      for (const twin of this.all()) twin.applyAll()
      for (const gid of Object.keys(this.config.groups).map(Number)) this.begin(gid)
      for (const sent of this.sent.splice(0)) this.deliver(sent)
    } while (this.sent.length > 0 || this.all().some(twin => !twin.isIdle))
  }

  all(): readonly (Group | TwinCluster['masters'])[] {
    return [this.masters, ...this.groups.values()]
  }

  private begin(gid: number): void {
    if (this.groups.has(gid)) return
    this.groups.set(gid, new TwinGroup({ ...this.common(gid), make: build => build.newGroup(gid) }))
  }

  private deliver(sent: Sent): void {
    const { random } = this.options
    if (random.chance(LOST)) return
    const receiver = sent.to.gid === 0 ? this.masters : this.groups.get(sent.to.gid)
    receiver?.receive(sent)
    if (random.chance(DOUBLED)) receiver?.receive(sent)
  }

  private common(gid: number) {
    return {
      ...{ gid, rules: this.rules, builds: this.options.builds, now: () => this.now },
      send: (sent: Sent) => void this.sent.push(sent),
      onCommand: (command: Uint8Array, wallMs: number) =>
        this.options.onCommand(gid, command, wallMs),
    }
  }
}
