// Tracks which copies of the data are destroyed. A group of n replicas promises to keep what it has
// decided as long as fewer than a majority of its disks are lost: faults that destroy a disk's
// contents ask here first, so that a violation is never the test's own doing.

import type { PaxosEvent } from '../../server/paxos/event.ts'
import type { AnyNode } from './node.ts'

type MembersChanged = Extract<PaxosEvent, { type: 'membersChanged' }>

export class Atlas {
  private readonly destroyed = new Set<AnyNode>()
  private readonly nodes: readonly AnyNode[]
  private readonly learning = new Map<AnyNode, MembersChanged>()
  /** gid and number of the change → who knows of it for good. */
  private readonly sure = new Map<string, Set<AnyNode>>()

  constructor(nodes: readonly AnyNode[]) {
    this.nodes = nodes
  }

  isDestroyed(node: AnyNode): boolean {
    return this.destroyed.has(node)
  }

  /** Whether its group can bear the loss of this disk. */
  canDestroy(node: AnyNode): boolean {
    if (this.destroyed.has(node)) return true
    const group = this.nodes.filter(other => other.address.gid === node.address.gid)
    const lost = group.filter(other => this.destroyed.has(other)).length
    return (lost + 1) * 2 < group.length
  }

  destroy(node: AnyNode): void {
    this.destroyed.add(node)
  }

  /** This replica goes by new members, and has yet to make that durable. */
  onMembers(node: AnyNode, event: MembersChanged): void {
    this.learning.set(node, event)
  }

  /** The group counts on new disks once a quorum of the new members knows for good that they are. */
  onDurable(node: AnyNode): void {
    const event = this.learning.get(node)
    if (event === undefined || node.rebuild().decided + 1 < event.slot) return
    this.learning.delete(node)
    const { members, number = 0 } = event.formation
    const group = this.nodes.filter(({ address }) => address.gid === node.address.gid)
    const voters = group.filter(({ isBroken, incarnation }) => {
      return !isBroken && members.some(member => member.incarnation === incarnation)
    })
    const key = `${node.address.gid} ${number}`
    const sure = this.sure.get(key) ?? new Set<AnyNode>()
    this.sure.set(key, sure.add(node))
    if (voters.filter(voter => sure.has(voter)).length * 2 <= members.length) return
    for (const voter of voters) {
      voter.isStranger = false
      this.destroyed.delete(voter)
    }
  }

  /** Replicas of a group whose votes count. */
  voters(gid: number): AnyNode[] {
    return this.nodes.filter(node => node.address.gid === gid && !this.destroyed.has(node))
  }
}
