// What one keyspace holds of a front's memory, and the lanes in which its work waits.

import type { Resource } from '../../http/clients/excess.ts'
import type { Budget } from './budget.ts'
import { Account, type Claim, SMALL_PART, type Use } from './claim.ts'
import { Lane } from './lanes.ts'

export class Share {
  readonly budget: Budget
  /** The keyspace's name; null for the callers without valid credentials. */
  readonly name: string | null
  bytes = 0
  readonly held: Record<Use, number> = {
    requests: 0,
    calls: 0,
    responses: 0,
    events: 0,
    watchers: 0,
  }
  /** By the token's hash. The account of null holds the memory that the tokens have in common. */
  readonly accounts = new Map<string | null, Account>()
  /** Renewals of leases wait behind no other work, and never for memory. */
  readonly lanes: Readonly<
    Record<'renewals' | 'small' | 'large' | 'pages' | 'replies' | 'events', Lane>
  >
  /** The resources that the keyspace was refused or has lost since the last sweep. */
  readonly exceeded = new Set<Resource>()
  /** The responses of several pages, oldest first. The first never waits, so one always finishes. */
  private readonly reads = new Set<Claim>()

  constructor(budget: Budget, name: string | null) {
    const { turns } = budget
    this.budget = budget
    this.name = name
    this.lanes = {
      renewals: new Lane(turns),
      small: new Lane(turns),
      large: new Lane(turns, () => this.hasRoom('calls')),
      pages: new Lane(turns, () => this.hasRoom('responses')),
      replies: new Lane(turns),
      events: new Lane(turns, () => this.hasRoom('events')),
    }
  }

  accountOf(hash: string | null): Account {
    return this.accounts.get(hash) ?? this.accounts.getOrInsert(hash, new Account(this))
  }

  add(use: Use, bytes: number): void {
    this.held[use] += bytes
    this.bytes += bytes
    this.budget.add(bytes)
  }

  /** Whether to take more of what cannot wait. One use gets half, so that the others have room. */
  admits(use: Use): boolean {
    const { budget } = this
    const isAdmitted = this.held[use] < budget.bytesMax / 2 && !budget.isExceededBy(this)
    if (!isAdmitted) this.exceeded.add(use === 'watchers' ? use : 'memory')
    return isAdmitted
  }

  /** Returns false if those that wait already hold too much. */
  beginRead(claim: Claim): boolean {
    const { reads, held, budget } = this
    const waitingBytes = held.responses - (this.firstRead?.bytes ?? held.responses)
    if (reads.has(claim) || waitingBytes < budget.bytesMax / 2) {
      if (!claim.isOver) reads.add(claim)
      return true
    }
    this.exceeded.add('memory')
    return false
  }

  endRead(claim: Claim): void {
    if (this.reads.size > 0 && this.reads.delete(claim)) this.firstRead?.wake()
  }

  get firstRead(): Claim | undefined {
    return this.reads.values().next().value
  }

  /** A use may hold half as much as is free. So n busy keyspaces settle at equal parts, with two spare. */
  private hasRoom(use: Use): boolean {
    const { bytes, bytesMax } = this.budget
    return this.held[use] < Math.max((bytesMax - bytes) / 2, SMALL_PART * bytesMax)
  }
}
