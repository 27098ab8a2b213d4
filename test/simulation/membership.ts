// The requested voters of each group, in runs that change them. Replicas beyond the initial ones
// are spares until they are added, and removed replicas keep running without a vote.

import { idsOf } from '../../server/shardmaster/config/config.ts'
import type { Random } from '../support/random.ts'
import type { Cluster } from './cluster.ts'
import type { AnyNode } from './node.ts'
import { lifeOf } from './voters.ts'

export class Membership {
  private readonly cluster: Cluster
  private readonly random: Random
  /** Of a group alone; where there are shardmasters, their configurations say it. */
  private wish: readonly number[] | null = null

  constructor(cluster: Cluster, random: Random) {
    this.cluster = cluster
    this.random = random
  }

  /** Null: nobody has said it yet. */
  wanted(gid: number): readonly number[] | null {
    const { shards, options } = this.cluster
    if (options.kind === 'register') return this.wish
    const newest = shards.configs.get(Math.max(...shards.configs.keys()))
    return newest === undefined ? null : idsOf(newest, gid)
  }

  /** Of a group alone: now and then others are to vote. */
  wander(options: { readonly every: number; readonly until: number }): void {
    const { world } = this.cluster
    world.after(this.random.between(0, options.every * 2), () => {
      if (world.now >= options.until) return
      const ids = this.draw(1)
      if (ids !== null) this.wish = ids
      this.wander(options)
    })
  }

  /** Others than now, one of the first replicas among them; null: a lost disk is to be replaced first. */
  draw(gid: number): readonly number[] | null {
    const { random, cluster } = this
    const group = cluster.group(gid)
    if (group.some(node => cluster.atlas.isDestroyed(node))) return null
    const founders = gid === 0 ? cluster.options.shardmasters : cluster.options.replicas
    const first = random.between(0, founders - 1)
    const others = random.shuffled(group.map(({ address }) => address.replica))
    const ids = new Set([first, ...others.slice(0, random.between(0, others.length))])
    cluster.world.count('members: others are wanted')
    return [...ids].sort((one, other) => one - other)
  }

  /** Its group does without it: it has what it had when it voted last. */
  isIdle(node: AnyNode): boolean {
    const { spares = 0 } = this.cluster.options
    return spares > 0 && !this.lives(node.address.gid).includes(lifeOf(node))
  }

  /** Those vote who are to, and nothing is under way that would change it. */
  isSettled(gid: number): boolean {
    const wanted = this.wanted(gid)
    const { voters } = this.cluster.oracle
    const ids = this.lives(gid).map(life => Number.parseInt(life, 10))
    return voters(gid).isCalm && (wanted === null || wanted.join() === ids.sort().join())
  }

  /** Whether its group can bear the loss of this disk. */
  canDestroy(node: AnyNode): boolean {
    const { atlas } = this.cluster
    const { gid } = node.address
    if (atlas.isDestroyed(node)) return true
    const lives = this.lives(gid)
    if (lives.length === 0 || !this.isSettled(gid)) return false
    const whole = this.cluster
      .group(gid)
      .filter(other => other !== node && !atlas.isDestroyed(other))
    const voters = whole.filter(one => lives.includes(lifeOf(one)))
    const keepers = voters.filter(one => this.hasPast(one))
    if (!lives.includes(lifeOf(node))) return keepers.length * 2 > lives.length
    // Who does not know how the former members ended goes by them still, and needs their majority.
    const { formerLives } = this.cluster.oracle.voters(gid)
    const former = whole.filter(one => formerLives.includes(lifeOf(one)))
    const goesOn = keepers.length > 0 || former.length * 2 > formerLives.length
    return goesOn && voters.length * 2 > lives.length
  }

  /** It has all that earlier members decided, also on its disk: `shardctl members … --wait` waits for that. */
  private hasPast(node: AnyNode): boolean {
    const { from } = this.cluster.oracle.voters(node.address.gid)
    const known = node.status()?.slots.decided ?? from
    return from <= 1 || Math.min(known, node.rebuild().decided) + 1 >= from
  }

  private lives(gid: number): readonly string[] {
    return this.cluster.oracle.voters(gid).lives
  }
}
