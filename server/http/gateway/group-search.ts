// Which group to ask next for a key. Each names the owner by its own configuration, and one that
// waits for a move adopts no newer one: so an older word may be the right one, and words may lead
// in a circle while yet another group serves.

export type Group = { readonly gid: number; readonly servers: readonly string[] }
export type Groups = Readonly<Record<string, readonly string[]>>

/** Of one request, from the own replica's refusal to the next pause. */
export class GroupSearch {
  private readonly asked: number[]
  private oldestConfig = Number.POSITIVE_INFINITY
  private newestConfig = Number.NEGATIVE_INFINITY
  private readonly groups: () => Groups
  private readonly random: () => number

  constructor(own: number, groups: () => Groups, random: () => number) {
    this.asked = [own]
    this.groups = groups
    this.random = random
  }

  hasVisited(gid: number): boolean {
    return this.asked.includes(gid)
  }

  /** After a refusal that names this group; null: nobody is left who may know better. */
  next(named: Group & { readonly config: number }): Group | null {
    this.oldestConfig = Math.min(this.oldestConfig, named.config)
    this.newestConfig = Math.max(this.newestConfig, named.config)
    const group = this.asked.includes(named.gid) ? this.anyOther() : named
    if (group !== null) this.asked.push(group.gid)
    return group
  }

  /**
   * A third group can have the shard only if there is a configuration between those of the circle.
   */
  private anyOther(): Group | null {
    if (this.newestConfig - this.oldestConfig < 2) return null
    const others = Object.entries(this.groups())
      .map(([gid, servers]) => ({ gid: Number(gid), servers }))
      .filter(({ gid }) => !this.asked.includes(gid))
    return others[Math.floor(this.random() * others.length)] ?? null
  }
}
