// Chooses the next group to call for a key. Each group names the owner according to its own
// configuration, and a group that awaits a handoff adopts no newer one. A redirect from an older
// configuration may therefore be the right one, and redirects may form a cycle while a third group
// serves the shard.

export type Group = { readonly gid: number; readonly servers: readonly string[] }
export type Groups = Readonly<Record<string, readonly string[]>>

/** The groups that one request has visited in one round. */
export class GroupSearch {
  private readonly visited: number[]
  private oldestConfig = Number.POSITIVE_INFINITY
  private newestConfig = Number.NEGATIVE_INFINITY
  private readonly groups: () => Groups
  private readonly random: () => number

  constructor(localGid: number, groups: () => Groups, random: () => number) {
    this.visited = [localGid]
    this.groups = groups
    this.random = random
  }

  hasVisited(gid: number): boolean {
    return this.visited.includes(gid)
  }

  /** Returns the group to call after a redirect to `named`, or null if none is worth calling. */
  next(named: Group & { readonly config: number }): Group | null {
    this.oldestConfig = Math.min(this.oldestConfig, named.config)
    this.newestConfig = Math.max(this.newestConfig, named.config)
    const group = this.visited.includes(named.gid) ? this.anyOther() : named
    if (group !== null) this.visited.push(group.gid)
    return group
  }

  /**
   * Picks a random unvisited group once the redirects have formed a cycle. Such a group can have
   * the shard only if a configuration lies between the oldest and the newest one named.
   */
  private anyOther(): Group | null {
    if (this.newestConfig - this.oldestConfig < 2) return null
    const others = Object.entries(this.groups())
      .map(([gid, servers]) => ({ gid: Number(gid), servers }))
      .filter(({ gid }) => !this.visited.includes(gid))
    return others[Math.floor(this.random() * others.length)] ?? null
  }
}
