// One group as a running backup sees it: its replicas, and how far its journal of changes has been
// read. A replica that does not respond is called through another one for a while.

import type {
  BackupResult,
  BackupStep,
  GroupReport,
  Position,
} from '../../../../server/shardkv/backup/protocol.ts'
import type { NoResponse, Port } from './port.ts'

export type Response = BackupResult | NoResponse

/** How long a replica is called through another before the direct link gets a new try. */
const DETOUR_MS = 30_000

export class Group {
  readonly gid: number
  /** Identifies the journal being read; null if none is being read. */
  epoch: string | null = null
  /** The position of the next journal record to read. */
  position: Position = { slot: 0, index: 0 }
  /** The slot of the group's last report. */
  reportedSlot = 0
  /** The last round of reads that reached the end of the journal, or the cut. */
  currentInRound = 0
  /** The round in which reading began to wait for the journal of a shard's source; else null. */
  blockedInRound: number | null = null
  /** Whether the last read succeeded, and brought so few changes that several pages may repeat them. */
  isQuiet = false
  /** Shards that are still to be scanned here. */
  readonly unscanned = new Set<number>()
  private readonly port: Port
  private urls: readonly string[] = []
  private replica = 0
  private isDown = false
  /** The replicas whose last direct call got no response. */
  private readonly silent = new Set<number>()
  private detour: { readonly to: number; readonly via: number; readonly until: number } | null =
    null

  constructor(gid: number, port: Port) {
    this.gid = gid
    this.port = port
  }

  /**
   * Sets the replicas' URLs. Only the shardmasters' list (`isAuthoritative`) replaces known URLs,
   * because another group's list may be outdated.
   */
  learn(urls: readonly string[], isAuthoritative: boolean): void {
    if (isAuthoritative || this.urls.length === 0) this.urls = urls
  }

  /** Starts to read the journal after the report's slot. */
  restart({ epoch, slot }: GroupReport): void {
    this.epoch = epoch
    this.position = { slot: slot + 1, index: 0 }
    this.blockedInRound = null
  }

  /** Sends the step once, to the replica that last acted as leader. */
  callLeader(step: BackupStep, silenceMs: number): Promise<Response> {
    return this.call(this.replica, step, silenceMs)
  }

  /**
   * Sends the step to each replica at most once, and once more through a relay, until one serves
   * it. If the group was down at the last call, gives up after one timeout.
   */
  async callAny(step: BackupStep, silenceMs: number): Promise<Response> {
    // A detour ends only before a survey: during a cut, writes would wait for the new try.
    if (step.op === 'track' && this.detour !== null && this.port.now() >= this.detour.until)
      this.endDetour()
    let mayDetour = true
    const { length } = this.urls
    const untried = new Set(this.urls.map((_, offset) => (this.replica + offset) % length))
    const giveUpAt = this.isDown ? this.port.now() + silenceMs : Number.POSITIVE_INFINITY
    let failure: Response = { type: 'silent', cause: 'no address is known' }
    let replica =
      [...untried].find(one => !this.silent.has(one) || one === this.detour?.to) ?? [...untried][0]
    while (replica !== undefined && this.port.now() < giveUpAt) {
      untried.delete(replica)
      const response = await this.call(replica, step, silenceMs)
      if (response.type !== 'silent' && response.type !== 'redirect' && response.type !== 'gap') {
        if (step.op !== 'read' || failure.type !== 'gap') this.replica = replica
        this.isDown = false
        return response
      }
      if (failure.type === 'silent' || response.type === 'gap') failure = response
      const leader = response.type === 'redirect' ? response.leader : null
      if (mayDetour && leader !== null && this.silent.has(leader) && leader !== replica) {
        mayDetour = false
        this.detour = { to: leader, via: replica, until: this.port.now() + DETOUR_MS }
        untried.add(leader)
      }
      replica = leader !== null && untried.has(leader) ? leader : [...untried][0]
    }
    this.replica = replica ?? this.replica
    this.isDown = failure.type !== 'gap'
    return failure
  }

  private async call(replica: number, step: BackupStep, silenceMs: number): Promise<Response> {
    const via = this.detour?.to === replica ? this.detour.via : replica
    const isDirect = via === replica
    const target = {
      url: this.urls[via] ?? '',
      replica: via,
      ...(!isDirect && { relayTo: replica }),
    }
    const response = await this.port.call(
      target,
      { type: 'backup', gid: this.gid, step },
      silenceMs,
    )
    if (isDirect) this.silent[response.type === 'silent' ? 'add' : 'delete'](replica)
    else if (response.type === 'silent' || response.type === 'redirect') {
      // The relay may be down, so the direct link gets the next try.
      this.endDetour()
    }
    return response
  }

  private endDetour(): void {
    if (this.detour !== null) this.silent.delete(this.detour.to)
    this.detour = null
  }

  /** Describes a failed response for an error message. */
  explain(response: Response): string {
    const group = `group ${this.gid}`
    if (response.type === 'silent') return `${group} does not respond (${response.cause})`
    if (response.type === 'refused') return `${group} ${response.reason}`
    if (response.type !== 'gap') return `${group} has no leader that responds`
    return `${group} discarded changes before they were read: it restarted, or is written to faster than the backup`
  }
}
