// A simulated dashboard whose shardmasters plan and decide moves, and add groups.

import { DashboardRig, TOKEN } from './dashboard-rig.ts'
import { fleetOf } from './simulated-fleet.ts'
import { serving, urlsOf } from './simulated-nodes.ts'

export class ChangeRig extends DashboardRig {
  /** The changes and fleet actions that the shardmasters have taken. */
  readonly made: object[] = []
  /** The shard that a join or a leave would move. */
  movedShard = 0
  /** Whether a move changes the shard's owner. Its pages then search the archive for the handoff. */
  isReassigning = false
  placement = 'group 3 starts on m2, m3, m4'

  /** With `archive`, actions are traced. */
  static async start(archive: string | null = null): Promise<ChangeRig> {
    const rig = new ChangeRig(undefined, archive)
    rig.ownToken = TOKEN.reader
    rig.peerTokens = archive === null ? null : () => ['peer-token']
    rig.cluster.fleet = fleetOf(4)
    await rig.restart()
    Object.assign(rig.dashboard.services.clients.of(TOKEN.admin).shardmasters, {
      query: async (num: number) => ({ ...rig.cluster.config, num }),
      plan: async change => rig.plan(change),
      change: async change => {
        rig.made.push(change)
        return rig.decide(change)
      },
      changeMachines: async (action, { isPreview = false } = {}) => {
        if (!isPreview) rig.made.push(action)
        return { effects: [rig.placement], warnings: [], gid: 3 }
      },
    })
    await rig.poll()
    return rig
  }

  /** Makes the next configuration, which no group adopts. */
  decide(cause) {
    const { config, earlier = [] } = this.cluster
    const groups = { ...config.groups, [cause.gid]: urlsOf(cause.gid) }
    this.cluster.earlier = [config, ...earlier]
    const shards =
      this.isReassigning && cause.op === 'move'
        ? config.shards.with(cause.shard, cause.gid)
        : config.shards
    this.cluster.config = { ...config, num: config.num + 1, shards, groups, cause }
    return this.cluster.config
  }

  /** Lets the groups report a shard as being copied to its owner, or as arrived there. */
  async handOff(shard: number, from: number, phase: 'copying' | 'arrived'): Promise<void> {
    const { num, shards } = this.cluster.config
    const to = shards[shard]
    const held = { ...serving(shard), config: num }
    const [given, taken] =
      phase === 'arrived'
        ? [[], [held]]
        : [[{ ...held, peer: to }], [{ ...held, phase: 'awaited', peer: from, bytes: 5_000 }]]
    for (const [gid, copies] of [
      [from, given],
      [to, taken],
    ]) {
      const { machine } = this.cluster.statuses.get(urlsOf(gid)[0])
      machine.config = num
      machine.shards = [...machine.shards.filter(one => one.shard !== shard), ...copies]
    }
    await this.poll()
  }

  private plan({ shard = this.movedShard }) {
    const moves = [{ shard, from: 1, to: 2, keys: 100, bytes: 10_000 }]
    const groups = [
      { gid: 1, before: 8, after: 7 },
      { gid: 2, before: 8, after: 9 },
    ]
    return { base: this.cluster.config.num, moves, groups, movesMin: 1, warnings: [] }
  }
}
