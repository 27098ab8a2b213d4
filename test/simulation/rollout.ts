// A cluster of an earlier release is upgraded: replicas go to this release one by one, some of them
// back and forth, until the operator finishes the upgrade. Also decides which replicas can talk to
// each other.

import { RULES } from '../../server/base/rules.ts'
import type { Random } from '../support/random.ts'
import type { Cluster } from './cluster.ts'
import type { AnyNode } from './node.ts'
import { Violation } from './world.ts'

const NEWEST = RULES.length - 1
/** µs: how long a replica is down for its new release, and between two words of the operator. */
const DOWN_MAX = 500_000
const FINISH_EVERY = 300_000
/** For so long a replica that was given up is back at the earlier release, at most. */
const FORGOTTEN_MAX = 1_500_000

export class Rollout {
  private readonly cluster: Cluster
  private readonly random: Random
  private readonly givenUp = new Set<AnyNode>()
  /** The operator has closed the way back, or tries to. */
  private isClosing = false
  /** Of the operator. */
  private place = 0
  /** The newest cluster version that the earlier release knows. */
  private older = 0

  constructor(cluster: Cluster, random: Random) {
    this.cluster = cluster
    this.random = random
  }

  /** From now until then: each replica on its own. */
  begin({ from, until }: { readonly from: number; readonly until: number }): void {
    this.older = from
    const { cluster, random } = this
    const { now } = cluster.world
    this.place = cluster.newPlace()
    const last = random.between(now, until)
    for (const node of cluster.nodes) {
      this.change(node, random.between(now, last), NEWEST)
      if (random.chance(0.7)) continue
      this.change(node, random.between(now, last), from)
      this.change(node, last, NEWEST)
    }
    cluster.world.after(last + DOWN_MAX - now, () => this.finish())
  }

  private change(node: AnyNode, at: number, knows: number): void {
    const { world } = this.cluster
    world.after(at - world.now, () => {
      // Once the way back is being closed, it is tried only where it is closed: see node.refuseOlder.
      const isTried = !this.isClosing || node.marked > this.older || this.givenUp.has(node)
      if (knows < NEWEST && !isTried) return
      node.crash()
      node.knows = knows
      world.count(`release: ${knows < NEWEST ? `back to version ${knows}` : 'a newer one'}`)
      world.after(this.random.skewed(1_000, DOWN_MAX), () => node.start())
    })
  }

  /** Says it to any shardmaster, again and again: it is refused while somebody is away. */
  private finish(): void {
    const { cluster, random } = this
    this.isClosing = true
    for (const node of cluster.nodes) if (node.isStranger || node.isBroken) this.giveUp(node)
    const without = [...this.givenUp].map(({ address }) => address)
    const replica = random.between(0, cluster.masters.length - 1)
    cluster.callMaster(this.place, replica, { type: 'finishUpgrade', without }, reply => {
      cluster.world.count(`upgrade: ${reply?.type ?? 'nobody'}`)
    })
    cluster.world.after(FINISH_EVERY, () => this.finish())
  }

  /** It may run as the earlier release again, which nobody waits for: then others turn it away. */
  private giveUp(node: AnyNode): void {
    if (this.givenUp.has(node)) return
    this.givenUp.add(node)
    const { now } = this.cluster.world
    this.change(node, now, this.older)
    this.change(node, now + this.random.between(DOWN_MAX, FORGOTTEN_MAX), NEWEST)
  }

  /** Every replica goes by the newest rules. */
  get isOver(): boolean {
    return this.cluster.nodes.every(node => node.status()?.rules.current === NEWEST)
  }

  /** Whether a message does not get there, since one of both is of a release that is too old for it. */
  isApart(from: AnyNode, to: AnyNode): boolean {
    const isTurnedAway = from.marked > to.knows || to.marked > from.knows
    if (!isTurnedAway) return false
    this.cluster.world.count('release: turned away')
    const [older] = [from, to].sort((a, b) => a.knows - b.knows)
    if (older !== undefined && !this.givenUp.has(older) && older.isUp) {
      throw new Violation(`${older.name} is turned away, and nobody gave it up`)
    }
    return true
  }
}
