// The memory of a front, which all its keyspaces share. Start here to read this folder.
//
// A keyspace may use all that the others leave. Three rules keep it from taking theirs:
//
//   wait      Large requests, further pages and events wait while their keyspace holds too much of
//             their kind (share.ts). A client that does not read is cut off once its keyspace waits.
//   refuse    Calls and watchers are refused once their keyspace has half of the total in them.
//   revoke    Beyond the total, the largest keyspace's largest token loses its largest claim.

import { getHeapStatistics } from 'node:v8'
import type { Environment } from '../../client/keyspaces/keyspace-client.ts'
import type { Excess } from '../../http/clients/front-reports.ts'
import type { Grant } from '../access.ts'
import type { Account } from './claim.ts'
import { Connections } from './connections.ts'
import { Turns } from './lanes.ts'
import { Share } from './share.ts'

type Clock = Pick<Environment, 'nowMs' | 'sleep'>

/** The parts of the machine's memory for claims, and for connections. */
export const CLAIMS_PART = 1 / 6
const CONNECTIONS_PART = 1 / 12
/** The length of a gRPC message has 32 bits. */
const BYTES_MAX = 2 ** 32 - 1
/** From this share of the time on, the thread counts as contended. */
const BUSY_SHARE = 0.8
/** A keyspace counts as a neighbour for this many sweeps after its last work. */
const ACTIVE_SWEEPS = 10

export class Budget {
  readonly bytesMax: number
  readonly connections: Connections
  readonly turns: Turns
  bytes = 0
  private readonly clock: Clock
  /** By keyspace id. */
  private readonly shares = new Map<number | null, Share>()
  /** The sweeps since each keyspace last did work. */
  private readonly idleSweeps = new Map<Share, number>()

  /** `memoryBytes` is the machine's. */
  constructor(memoryBytes: number, clock: Clock) {
    const heapBytes = getHeapStatistics().heap_size_limit
    this.bytesMax = Math.min(CLAIMS_PART * memoryBytes, 1.5 * heapBytes, BYTES_MAX)
    this.connections = new Connections(CONNECTIONS_PART * memoryBytes)
    this.clock = clock
    this.turns = new Turns(clock)
  }

  shareOf(grant: Pick<Grant, 'keyspace'> | null): Share {
    const id = grant?.keyspace.id ?? null
    const { shares } = this
    return shares.get(id) ?? shares.getOrInsert(id, new Share(this, grant?.keyspace.name ?? null))
  }

  accountOf(grant: Grant | null): Account {
    return this.shareOf(grant).accountOf(grant?.hash ?? null)
  }

  add(bytes: number): void {
    this.bytes += bytes
    if (bytes < 0) this.turns.wake()
    while (bytes > 0 && this.bytes > this.bytesMax) {
      const share = largest(this.shares.values())
      const victim = share && largest(share.accounts.values())?.victim
      // What the largest cannot give back ends with its calls, and it gets no new ones meanwhile.
      if (victim === undefined) return
      victim.share.exceeded.add('memory')
      victim.revoke()
    }
  }

  isExceededBy(share: Share): boolean {
    return this.bytes > this.bytesMax && largest(this.shares.values()) === share
  }

  /**
   * Ends the claims of stuck clients, and lists who has taken more than a fair share since the last
   * sweep. `busyShare` is the part of that time in which the thread has worked.
   */
  sweep(busyShare: number): readonly Excess[] {
    const shares = [...this.shares.values()]
    const work = new Map(shares.map(share => [share, this.takeWork(share)]))
    const allWork = work.values().reduce((sum, own) => sum + own, 0)
    const { hog } = this.connections
    this.turns.isShared = this.idleSweeps.size > 1
    return shares.flatMap(share => {
      const { exceeded, lanes, name: keyspace } = share
      const isWaiting = Object.values(lanes).some(lane => lane.lacksRoom)
      this.endStuck(share, isWaiting)
      if ((isWaiting || share.bytes > this.bytesMax / 3) && this.hasNeighbour(share))
        exceeded.add(share.held.watchers > share.bytes / 2 ? 'watchers' : 'memory')
      if (keyspace === hog && this.hasNeighbour(share)) exceeded.add('connections')
      const isBusiest = busyShare > BUSY_SHARE && (work.get(share) ?? 0) > 0.75 * allWork
      if (isBusiest && this.hasNeighbour(share)) exceeded.add('thread')
      const excesses = [...exceeded].map(resource => ({ keyspace, resource }))
      exceeded.clear()
      return excesses
    })
  }

  /** Drops ended keyspaces and tokens. Their claims count in the total until those end too. */
  forget(isEnded: { keyspace(id: number): boolean; token(hash: string): boolean }): void {
    for (const [id, share] of this.shares) {
      for (const hash of share.accounts.keys())
        if (hash !== null && isEnded.token(hash)) share.accounts.delete(hash)
      if (id === null || !isEnded.keyspace(id)) continue
      this.shares.delete(id)
      this.idleSweeps.delete(share)
    }
  }

  private takeWork(share: Share): number {
    let work = 0
    for (const lane of Object.values(share.lanes)) {
      work += lane.spent
      lane.spent = 0
    }
    const idle = work > 0 ? 0 : 1 + (this.idleSweeps.get(share) ?? ACTIVE_SWEEPS)
    if (idle < ACTIVE_SWEEPS && share.name !== null) this.idleSweeps.set(share, idle)
    else this.idleSweeps.delete(share)
    return work
  }

  /** Whether another keyspace has lately done work here. */
  private hasNeighbour(share: Share): boolean {
    return this.idleSweeps.size > Number(this.idleSweeps.has(share))
  }

  private endStuck(share: Share, isWaiting: boolean): void {
    if (share.held.requests === 0 && !isWaiting) return
    const nowMs = this.clock.nowMs()
    for (const { revocable } of share.accounts.values())
      for (const claim of revocable.flatMap(claims => [...claims]))
        if (claim.dueAt <= nowMs && (isWaiting || claim.use === 'requests')) claim.revoke()
  }
}

function largest<Holder extends { readonly bytes: number }>(
  holders: Iterable<Holder>,
): Holder | undefined {
  let most: Holder | undefined
  for (const holder of holders) if (holder.bytes > (most?.bytes ?? 0)) most = holder
  return most
}
