// The end of a run's faults, in two steps. First a quorum core of each group is well and its members
// reach each other, while the others stay away, half cut off or slow: that must be enough for
// everything. Then all are well. What was lost for ever stays lost.

import type { Random } from '../support/random.ts'
import type { Cluster } from './cluster.ts'
import { CALM } from './network.ts'
import type { AnyNode } from './node.ts'
import { lifeOf } from './voters.ts'

type Ailment = 'none' | 'down' | 'cut' | 'mute' | 'deaf' | 'slow'

const AILMENTS: readonly Ailment[] = ['none', 'down', 'cut', 'mute', 'deaf', 'slow']
const LOOK_EVERY = 100_000
const UPGRADE_WITHIN = 1_000_000

export class Healing {
  private readonly cluster: Cluster
  private readonly random: Random
  /** Nodes that all others reach. */
  private reachable: readonly AnyNode[] = []
  /** Those left down: a start that a fault has put off may still come. */
  private readonly down: AnyNode[] = []
  /** Those left with a slow disk, where members change. */
  private readonly slow = new Set<AnyNode>()

  /** Somebody was left with answers alone: nobody's call reaches it. */
  hasDeaf = false

  constructor(cluster: Cluster, random: Random) {
    this.cluster = cluster
    this.random = random
  }

  healCore(): void {
    const { cluster, random } = this
    const gids = new Set(cluster.nodes.map(node => node.address.gid))
    const core = new Set<AnyNode>()
    for (const gid of gids) {
      // Where members are changing, a quorum may be another one in a moment.
      const all = cluster.group(gid).length
      const quorum = cluster.options.spares ? all : Math.floor(all / 2) + 1
      for (const node of random.shuffled(cluster.atlas.voters(gid)).slice(0, quorum)) core.add(node)
    }
    this.calm()
    const reachable: AnyNode[] = []
    for (const node of cluster.nodes) {
      const drawn = core.has(node) ? 'none' : random.pick(AILMENTS)
      const ailment = cluster.options.spares && this.isNeeded(node, core) ? 'none' : drawn
      cluster.world.trace?.(`${cluster.world.now} ${node.name} ails: ${ailment}`)
      this.ail(node, ailment)
      if (ailment === 'slow' && cluster.options.spares) this.slow.add(node)
      if (ailment === 'down') this.down.push(node)
      this.hasDeaf ||= ailment === 'deaf'
      if (ailment === 'none' || ailment === 'slow') reachable.push(node)
    }
    this.reachable = reachable.filter(node => node.isUp)
    cluster.world.count('healed: a quorum core')
    this.keepCoreWell()
    this.letGroupsUpgrade([])
  }

  /**
   * Whether `node` is a voter without which the core is no majority. A replica that lost its disk is
   * a voter again as soon as its promotion is chosen, but joins the core only once that is durable.
   */
  private isNeeded(node: AnyNode, core: ReadonlySet<AnyNode>): boolean {
    const { gid } = node.address
    const { lives } = this.cluster.oracle.voters(gid)
    const isVoter = (one: AnyNode) => lives.includes(lifeOf(one))
    const healthy = this.cluster.group(gid).filter(one => core.has(one) && isVoter(one))
    return isVoter(node) && healthy.length * 2 <= lives.length
  }

  /**
   * A group needs all its replicas to reach the cluster's version, and receives no shards until then.
   * If one stays behind, a core is not enough. `before`: the groups that were behind at the last look.
   */
  private letGroupsUpgrade(before: readonly number[]): void {
    const { cluster } = this
    if (this.reachable === cluster.nodes) return
    const versionOf = (gid: number) =>
      Math.max(...cluster.group(gid).map(node => node.status()?.rules.current ?? 0))
    const gids = [...new Set(cluster.nodes.map(node => node.address.gid))]
    const newest = Math.max(...gids.map(versionOf))
    const behind = gids.filter(gid => versionOf(gid) < newest)
    if (behind.some(gid => before.includes(gid))) this.healAll()
    else cluster.world.after(UPGRADE_WITHIN, () => this.letGroupsUpgrade(behind))
  }

  /**
   * A leader leaves its group to those who answer and have caught up: it cannot know that a disk is too slow to go on
   * with. Where members change so that the others are no majority, such a replica belongs to the core.
   */
  private keepCoreWell(): void {
    const { cluster, slow } = this
    for (const node of slow) {
      const { lives } = cluster.oracle.voters(node.address.gid)
      const isVoter = (one: AnyNode) => lives.includes(lifeOf(one))
      const well = cluster.group(node.address.gid).filter(one => {
        return isVoter(one) && this.reachable.includes(one) && !slow.has(one)
      })
      if (!isVoter(node) || well.length * 2 > lives.length) continue
      node.disk.speed = cluster.options
      slow.delete(node)
    }
    if (slow.size > 0) cluster.world.after(LOOK_EVERY, () => this.keepCoreWell())
  }

  /** Disks that were refused are replaced, and everybody starts. */
  healAll(): void {
    this.slow.clear()
    this.calm()
    for (const node of this.cluster.nodes) {
      if (node.isBroken) this.cluster.wipe(node)
      this.ail(node, 'none')
    }
    this.reachable = this.cluster.nodes
  }

  /** A leader of the group that clients and followers can reach. */
  leader(gid: number): AnyNode | null {
    for (const node of [...this.reachable, ...this.down]) {
      if (node.address.gid !== gid) continue
      const status = node.status()
      if (status?.role === 'leader' && status.isReady) return node
    }
    return null
  }

  /** All replicas of a group that are well have applied the same log, hold the same state, and wait for no other. */
  areEqual(): boolean {
    const groups = new Map<number, AnyNode>()
    for (const node of this.reachable) {
      if (this.cluster.membership.isIdle(node)) continue
      if (node.status()?.snapshot !== undefined) return false
      const other = groups.get(node.address.gid)
      groups.set(node.address.gid, node)
      if (other === undefined) continue
      if (other.store.applied() !== node.store.applied()) return false
      if (other.store.hash !== node.store.hash) return false
    }
    return true
  }

  private calm(): void {
    const { cluster } = this
    cluster.network.heal()
    cluster.network.weather = CALM
    for (const node of cluster.nodes) {
      cluster.undeafen(node, true)
      node.disk.setFull(false)
      node.spare()
    }
  }

  private ail(node: AnyNode, ailment: Ailment): void {
    const { cluster } = this
    const { network } = cluster
    const isSlow = ailment === 'slow'
    node.disk.speed = isSlow ? { syncMin: 50_000, syncMax: 1_500_000 } : cluster.options
    if (ailment === 'down') return node.crash()
    node.start()
    if (ailment === 'deaf') cluster.deafen(node)
    for (let place = 0; place < cluster.placeCount; place++) {
      if (ailment === 'cut') network.cut(place, node.place)
      if (ailment === 'cut' || ailment === 'mute') network.cut(node.place, place)
    }
  }
}
