// DirectedShards in which a group can lose the end of its log and be recovered from what is left.

import { shardOutcomes } from '../../../ops/procedures/recovery/shard-outcomes.ts'
import { FLOOR_VERSION, RULES } from '../../../server/base/rules.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { ShardkvMachine } from '../../../server/shardkv/machine.ts'
import { ticketOf } from '../../../server/shardkv/recovery/ticket.ts'
import { applyRecovery } from '../../../server/shardmaster/recovery/recovery.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'
import { DirectedShards, KEYS } from './directed-shards.ts'

export class RecoveringShards extends DirectedShards {
  /** Three groups. Shards 0 and 1 (`d`, `e`) are in group 1, 2 and 3 (`f`, `g`) in group 2, each with the value `old`. */
  static filled(rules = FLOOR_VERSION): RecoveringShards {
    const world = new RecoveringShards(3, {}, () => rules)
    world.move(1, 1, 2, 2)
    for (const [shard, key] of KEYS.entries()) world.written(shard < 2 ? 1 : 2, key, 'old')
    return world
  }

  move(...owners: readonly number[]): void {
    this.configure(...owners)
    this.pass(1_000)
  }

  written(gid: number, key: string, value: string) {
    const id = this.put(gid, key, value)
    this.settle([gid])
    return this.replies.get(id)
  }

  /** What a follower would keep if it stopped now. */
  survivor(gid: number) {
    const { store, records } = this.life(gid)
    const entries = [...store.range({ from: '', to: '\xff' })]
    return { gid, entries, records: [...records], status: this.statusOf(gid) }
  }

  /** A decision of the shardmasters. */
  order(change) {
    const formerServers = gid => [`http://group-${gid}:1`]
    const facts = { actor: '', reason: '', at: this.wallMs, rules: RULES[3], formerServers }
    const { config } = applyRecovery(this.configs.at(-1), change, facts)
    this.configs.push(config)
    return config
  }

  /** It leads afterwards, and has heard nobody. */
  recover({ gid, entries, records, status }): void {
    const change = { op: 'recover', gid, replica: 0, formation: status.formation }
    const recovery = ticketOf(this.order(change))
    const store = new MemoryStore()
    store.transact(transaction => {
      for (const [key, value] of entries) transaction.put(key, value)
    })
    const machine = new ShardkvMachine({ gid, shardmasters: 3 })
    const core = createReplica({
      ...{ gid, store, machine, recovery, isForcedRecovery: true, records: [...records] },
      ...{ self: { replica: 0, incarnation: 'one' }, peers: [0], settings: this.settings },
      ...{ random: () => 0.5, nowMicros: this.micros },
    })
    const { length } = records
    this.lives.set(gid, {
      core,
      machine,
      store,
      records: [...records],
      durable: length,
      base: length,
    })
    this.polls.delete(gid)
    this.lead(gid)
  }

  /** The preview's lists that are not empty. */
  forecast({ gid, status }, among = this.gids) {
    const leaders = among.filter(other => other !== gid).map(other => this.statusOf(other))
    const { shards } = shardOutcomes({ survivor: status, leaders, configs: this.configs })
    return Object.fromEntries(Object.entries(shards).filter(([, list]) => list.length > 0))
  }

  /** For each key, what every group says that claims its shard. */
  served(among = this.gids): string {
    const claims = key =>
      among.flatMap(gid => {
        const said = this.read(gid, key)
        return /^(ok|noSuchKey|shardLost)/.test(said) ? [`${gid}:${said}`] : []
      })
    return KEYS.map(key => claims(key).join('+') || '-').join(' ')
  }

  statusOf(gid: number) {
    return this.life(gid).core.status({ micros: this.micros, wallMs: this.wallMs })
  }
}
