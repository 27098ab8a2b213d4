// Decides which of a cluster's dashboards records. The other, the standby, copies from it and takes
// over when it falls silent. No quorum is involved, since the outage of one must be recorded too.
//
// So both record during a partition. When they meet, the one that has reached the shardmasters for
// longer continues, and the other withdraws the events that it has recorded beside it.

import type { Log } from '../../server/process/log.ts'
import type { ClusterReader } from '../model/cluster-reader.ts'
import type { Recorder } from '../recorder/recorder.ts'
import type { Copies, Cursor } from './copies.ts'
import { Partner, type PartnerOptions, type Reply, type Standing } from './partner.ts'

export type FailoverOptions = PartnerOptions & {
  readonly ownUrl: string
  /** The base URLs of the cluster's dashboards, with or without this one. */
  readonly urls: () => readonly string[]
  readonly copies: Copies
  readonly reader: ClusterReader
  readonly recorder: Recorder
  readonly log: Log
  readonly onFault: (error: unknown) => void
}

/** The period of `tick`, and so the most that the timeline loses with its recorder. */
export const TICK_MS = 2_000
/** A process whose ticks are this far apart was frozen, and may have been replaced. */
const STALL_MS = 7_000
/** A recorder that gets no configuration for this long may be the one that is cut off. */
const ISOLATED_MS = 20_000
/** A takeover within this time of the recorder's last response continues its recording. */
const TAKEOVER_MS = 20_000

export class Failover {
  private readonly options: FailoverOptions
  private partners: readonly Partner[] = []
  private since = 0
  private reachedAt = 0
  private tickedAt: number
  /** Whether this dashboard may have recorded beside the current recorder. */
  private mayOverlap = true
  private running: Promise<void> = Promise.resolve()
  private queued: Promise<void> | null = null
  private waking: Promise<void> | null = null
  private isClosed = false

  constructor(options: FailoverOptions) {
    this.options = options
    this.tickedAt = options.nowMs()
    // A poll that a freeze has interrupted must find the recorder stopped.
    options.reader.changes.prependListener('poll', () => this.onPoll())
    options.reader.changes.prependListener('verdict', () => this.noteStall())
  }

  /** How many other dashboards are listed, but not copied from. */
  get uncopied(): number {
    return this.partners.length - this.copiedFrom.length
  }

  /** The base URLs of the dashboards whose records are all here. */
  get copiedFrom(): readonly string[] {
    return this.partners.filter(({ isCopied }) => isCopied).map(({ url }) => url)
  }

  /** The base URL of the other dashboard, if that one records; else null. */
  async recorderUrl(): Promise<string | null> {
    this.noteStall()
    await this.waking
    if (!this.options.recorder.isStandby) return null
    return this.partners.find(one => !one.isSilent && one.standing?.isRecording)?.url ?? null
  }

  tick(): Promise<void> {
    this.noteStall()
    this.tickedAt = this.options.nowMs()
    return this.sync()
  }

  /** Resolves after a round that began after this call. Never rejects. */
  sync(): Promise<void> {
    this.queued ??= this.running.then(() => {
      this.queued = null
      this.running = this.round().catch(this.options.onFault)
      return this.running
    })
    return this.queued
  }

  /** Resolves when the dashboards that respond have copied from this one. */
  async share(): Promise<void> {
    await Promise.all(this.partners.map(partner => partner.notify()))
  }

  async replyTo(cursor: Cursor): Promise<Reply> {
    this.noteStall()
    return { copy: await this.options.copies.after(cursor), standing: this.standing }
  }

  close(): Promise<void> {
    this.isClosed = true
    return this.running
  }

  private get standing(): Standing {
    const now = this.options.nowMs()
    const isRecording = !this.options.recorder.isStandby
    const isInTouch = isRecording && now - this.reachedAt <= ISOLATED_MS
    return { isRecording, since: isInTouch ? this.since : null, now }
  }

  private async round(): Promise<void> {
    if (this.isClosed) return
    const { urls, ownUrl, recorder } = this.options
    const before = this.partners
    this.partners = urls()
      .filter(url => url !== ownUrl)
      .map(url => before.find(one => one.url === url) ?? new Partner(url, this.options))
    const pulls = this.partners.map(partner => ({ partner, reply: partner.pull() }))
    // Two merges at once could both add a missing sample.
    for (const { partner, reply } of pulls) await this.onReply(partner, await reply)
    const givesWay = ({ isSilent, standing, url }: Partner): boolean =>
      isSilent || (standing?.isRecording === false && ownUrl < url)
    if (!this.isClosed && recorder.isStandby && this.partners.every(givesWay)) this.takeOver(before)
  }

  private async onReply(partner: Partner, reply: Reply | null): Promise<void> {
    const { copies, reader, recorder } = this.options
    if (reply === null || this.isClosed) return
    const { standing, copy } = reply
    if (standing.isRecording) {
      if (!recorder.isStandby && this.prevailsOver(partner)) return
      this.follow(partner.url, standing)
      if (copy.baseline !== null) {
        recorder.changes.baseline = copy.baseline
        // A leader or a node has changed. After a takeover, only a node seen before counts as lost.
        reader.start()
      }
    }
    partner.advance(reply, await copies.merge(copy))
    if (copy.hasMore) void this.sync()
  }

  private prevailsOver({ standing, url }: Partner): boolean {
    const own = this.standing.since ?? Number.POSITIVE_INFINITY
    const other = standing?.since ?? Number.POSITIVE_INFINITY
    return own === other ? this.options.ownUrl < url : own < other
  }

  private follow(url: string, { since, now }: Standing): void {
    const { recorder, nowMs, log } = this.options
    recorder.standBy()
    if (!this.mayOverlap) return
    this.mayOverlap = false
    if (since !== null) recorder.eventLog.withdraw(since + nowMs() - now)
    log('info', 'standing by: another dashboard records', { url })
  }

  private takeOver(partners: readonly Partner[]): void {
    const { reader, recorder, nowMs, log } = this.options
    const now = nowMs()
    const heard = partners.filter(one => now - one.heardAt <= TAKEOVER_MS)
    const last = heard.find(one => one.standing?.isRecording) ?? heard[0]
    const isLost = last?.isSilent === true && last.standing?.isRecording === true
    const wasFollowing = !this.mayOverlap && last !== undefined
    this.since = isLost ? last.heardAt : now
    this.reachedAt = now
    this.mayOverlap = true
    recorder.resume(wasFollowing ? { at: isLost ? last.failingSince : now, from: last.url } : null)
    log('info', 'recording the timeline')
    reader.start()
  }

  private onPoll(): void {
    this.noteStall()
    const { configError, at } = this.options.reader.view
    if (configError !== null) return
    if (at - this.reachedAt > ISOLATED_MS) this.since = at
    this.reachedAt = at
  }

  private noteStall(): void {
    const now = this.options.nowMs()
    if (now - this.tickedAt < STALL_MS || this.partners.length === 0) return
    this.tickedAt = now
    this.options.recorder.standBy()
    this.waking = this.sync()
  }
}
