// Records the cluster's history (timeline events and metric samples) after every poll, whether or
// not anybody is logged in. A standby only stores what it copies (standby/failover.ts).

import { lastBackupOf } from '../../ops/cluster-state/last-backup.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import type { Log } from '../../server/process/log.ts'
import type { ClusterReader } from '../model/cluster-reader.ts'
import { groupsOf } from '../model/groups.ts'
import { hostOf } from '../views/format.ts'
import { ChangeReport } from './change/report.ts'
import { Changes } from './changes.ts'
import { ClientMemory } from './client-sample.ts'
import { Episodes } from './episodes.ts'
import { EventLog, type TimelineEvent } from './event-log.ts'
import { causesIn, FindingLines, stateOf } from './findings.ts'
import { RETENTION_MS } from './journal.ts'
import { KeyspaceMemory } from './keyspace-sample.ts'
import { loggedCauses, MachineLogs } from './machine-logs.ts'
import { MissedPolls } from './missed-polls.ts'
import type { Prober } from './prober.ts'
import type { ReaderToken } from './reader-token.ts'
import { methodsOf, rounded, rowOf, rowsOf, type Sample } from './sample.ts'
import { type CopiedSamples, SampleStore, type Samples } from './sample-store.ts'
import { moves, outages, recorderTrouble, unresponsiveNodes } from './states.ts'

export type RecorderOptions = {
  readonly folder: string
  readonly reader: ClusterReader
  readonly prober: Prober
  readonly token: ReaderToken
  readonly nowMs: () => number
  readonly log: Log
  /** This dashboard's address among several, which makes it start as a standby; else null. */
  readonly ownUrl: string | null
}

/** The base URL of the dashboard that has recorded so far, and when it stopped. */
export type Takeover = { readonly from: string; readonly at: number }

/** Without a scrape for this long, a sample is taken that holds only the probes. */
const SAMPLE_MS_MAX = 15_000
/** Two polls that are further apart than this leave a gap in the history. */
const GAP_MS = 30_000

export class Recorder {
  readonly logs: MachineLogs
  readonly store: SampleStore
  readonly eventLog: EventLog
  readonly changes: Changes
  readonly clients = new ClientMemory()
  readonly keyspaces = new KeyspaceMemory()
  /** The findings of the detector of change and the logged causes, as of the last sample. */
  changed: readonly Finding[] = []
  private readonly options: RecorderOptions
  /** Null in a standby. */
  private episodes: Episodes | null = null
  private findingLines: FindingLines
  /** When the previous recorder stopped, until the first poll after it. */
  private takenOverAt: number | null = null
  /** The findings of the last health check, without those about the dashboard itself. */
  private causes: readonly Finding[] = []
  private changeReport = new ChangeReport()
  private isDirty = false
  private polledAt: number | null = null
  private sampledAt: number
  /** gid → the prober's counts at the last sample. */
  private probeCounts = new Map<number, { readonly ok: number; readonly failed: number }>()
  private isFirstPoll = true
  private missedPolls = new MissedPolls()
  /** The `problem` that was last logged. */
  private reported: string | null = null
  private flushing: Promise<void> | null = null

  constructor(options: RecorderOptions) {
    const { folder, nowMs } = options
    this.options = options
    this.store = new SampleStore(folder, nowMs())
    this.eventLog = new EventLog(folder, nowMs, options.ownUrl)
    this.sampledAt = nowMs()
    this.changes = new Changes(this.eventLog, folder)
    this.logs = new MachineLogs(this.eventLog, nowMs)
    this.findingLines = new FindingLines(options.log)
    if (options.ownUrl === null) this.resume(null)
    this.report()
  }

  get isStandby(): boolean {
    return this.episodes === null
  }

  /** Why the history is incomplete, and the remedy; null while everything is recorded. */
  get problem(): string | null {
    const cause = this.journals.find(({ problem }) => problem !== null)?.problem
    if (cause === undefined) return this.options.token.problem
    return `The dashboard cannot save its history in ${this.options.folder}: ${cause}. New records wait in memory, and are lost if it restarts.`
  }

  get bytes(): number {
    return this.journals.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** The start of the oldest stored samples, ms since 1970; null if there are none. */
  get oldestAt(): number | null {
    const times = [this.store.detail, this.store.rollups].flatMap(({ oldestAt }) => oldestAt ?? [])
    return times.length === 0 ? null : Math.min(...times)
  }

  /** The events that overlap the range, newest first. */
  events(from: number, to?: number): readonly TimelineEvent[] {
    return this.eventLog.between(from, to)
  }

  samples(from: number, to: number): Promise<Samples> {
    return this.store.between(from, to, this.options.nowMs())
  }

  /** Each change that the detector sees as a finding of its own, where `changed` sums them up. */
  singleChanges(): readonly Finding[] {
    if (this.isStandby) return []
    return this.changeReport.singleFindings(this.sampledAt, (from, to) => this.events(from, to))
  }

  /** Starts to record, where the stored history ends. */
  resume(takeover: Takeover | null): void {
    const now = this.options.nowMs()
    const { lastAt } = this.store
    const storedAt = lastAt && Math.max(lastAt, this.eventLog.between(lastAt, now)[0]?.at ?? 0)
    this.polledAt = takeover?.at ?? storedAt
    this.sampledAt = now
    this.episodes = new Episodes(this.eventLog, this.polledAt ?? 0)
    this.changes.resume()
    const { lastHour } = this.store
    this.clients.resume(Object.keys(lastHour.findLast(one => one.clients)?.clients ?? {}), now)
    this.changeReport = new ChangeReport(lastHour)
    this.changeReport.causeOf = name => this.clients.causeOf(name)
    this.reportChanges(now)
    this.takenOverAt = takeover?.at ?? null
    if (takeover === null) return
    const { at, from } = takeover
    const text = `The dashboard at ${hostOf(this.options.ownUrl ?? '')} took over recording from ${hostOf(from)}.`
    const id = `takeover@${at}`
    this.eventLog.put({ id, at, kind: 'recorder', level: 'note', text, href: null, gids: [] })
    this.isFirstPoll = false
  }

  /** Stops recording. Ongoing events stay open for the next recorder. */
  standBy(): void {
    if (this.isStandby) return
    this.episodes = null
    this.changed = []
    this.missedPolls = new MissedPolls()
    this.causes = []
    this.findingLines = new FindingLines(this.options.log)
    this.options.prober.forget()
  }

  /** Stores another dashboard's records. Resolves to whether the disk took them. */
  async merge(
    copy: CopiedSamples & { readonly events: readonly TimelineEvent[] },
  ): Promise<boolean> {
    for (const event of this.eventLog.merge(copy.events)) this.episodes?.onCopied(event)
    await this.store.merge(
      { ...copy, latest: this.isStandby ? copy.latest : [] },
      this.options.nowMs(),
    )
    await this.flush()
    return this.journals.every(({ problem }) => problem === null)
  }

  onPoll(): void {
    if (this.isStandby) return
    const { view, fleet } = this.options.reader
    const groups = groupsOf(view)
    this.changes.note(view, groups, this.noteGap(view.at))
    this.changes.noteFleet(fleet.view?.history ?? [], view)
    const lost = unresponsiveNodes(this.options.reader)
    // The nodes that are missing at a takeover were lost together with the recorder.
    this.missedPolls.onPoll(lost, this.takenOverAt ?? view.at, this.takenOverAt !== null)
    this.record(view.at)
    this.takenOverAt = null
  }

  /** Records the findings and the last backup. Called after each scrape of the nodes' metrics. */
  onVerdict(): void {
    if (this.isStandby || this.takenOverAt !== null) return
    const { reader, nowMs } = this.options
    const backup = lastBackupOf(reader.view.nodes)
    if (backup !== null && backup.at > nowMs() - RETENTION_MS) this.changes.noteBackup(backup.at)
    this.causes = causesIn(reader.health.verdict())
    this.record(nowMs())
  }

  /**
   * Writes the history to disk, and never rejects. Only one write runs at a time, and polls do not
   * wait for it, so a hanging disk delays no poll.
   */
  flush(): Promise<void> {
    this.isDirty = true
    this.flushing ??= this.write()
    return this.flushing
  }

  close(): Promise<void> {
    this.eventLog.saveAmendments()
    return this.flush()
  }

  private record(now: number): void {
    const { reader, prober } = this.options
    const states = [
      ...this.causes.map(stateOf),
      ...outages(prober.results),
      ...this.missedPolls.states,
      ...moves(reader.handoffs.list()),
      ...this.changeReport.states(now),
      ...recorderTrouble(this.problem),
    ]
    this.episodes?.update(states, now)
    this.takeSample(now)
    this.eventLog.tick()
    void this.flush()
  }

  private async write(): Promise<void> {
    while (this.isDirty) {
      this.isDirty = false
      const { causes } = this
      await Promise.all(this.journals.map(journal => journal.flush(this.options.nowMs())))
      await this.changes.save()
      // Log findings after the flush, so that a logged finding is also in the history.
      this.findingLines.update(causes)
      this.report()
    }
    this.flushing = null
  }

  private get journals() {
    return [this.eventLog.journal, this.store.detail, this.store.rollups]
  }

  /** Records a gap if the last poll was long ago or before a restart. Returns whether it did. */
  private noteGap(now: number): boolean {
    const { polledAt: at, isFirstPoll } = this
    this.polledAt = now
    this.isFirstPoll = false
    if (at === null || at > now || (!isFirstPoll && now - at < GAP_MS)) return false
    const text = isFirstPoll
      ? 'Nothing was recorded: the dashboard restarted.'
      : 'Nothing was recorded.'
    this.episodes?.cutOff(at)
    this.missedPolls = new MissedPolls()
    this.causes = []
    this.eventLog.put({
      id: `gap@${at}`,
      at,
      endedAt: now,
      kind: 'recorder',
      level: 'note',
      text,
      href: null,
      gids: [],
    })
    return true
  }

  private takeSample(now: number): void {
    const { metrics } = this.options.reader
    const probes = this.options.prober.results
    const isNew = ({ at }: { readonly at: number }): boolean => at > this.sampledAt && at <= now
    const points = new Map(metrics.gids.map(gid => [gid, metrics.of(gid).findLast(isNew)]))
    const scrapedAt = [...points.values()].find(Boolean)?.at
    if (scrapedAt === undefined && Math.abs(now - this.sampledAt) < SAMPLE_MS_MAX) return
    const at = scrapedAt ?? now
    const since = Math.min(at, Math.max(this.sampledAt, at - GAP_MS))
    const sample: Sample = { since, at, groups: {}, shards: {} }
    if (scrapedAt !== undefined) sample.machines = metrics.machines
    for (const gid of new Set([...points.keys(), ...probes.keys()])) {
      sample.groups[gid] = rowOf({ ...points.get(gid), ...this.probeFigures(gid) })
    }
    for (const [shard, rate] of metrics.heat.findLast(isNew)?.rates ?? [])
      sample.shards[shard] = rounded(rate)
    this.probeCounts = new Map([...probes].map(([gid, { counts }]) => [gid, counts]))
    this.sampledAt = at
    this.addClients(sample)
    this.store.add(sample)
    this.changeReport.add(sample)
    this.reportChanges(now)
  }

  private addClients(sample: Sample): void {
    const isRecent = ({ at }: { readonly at: number }): boolean =>
      Math.abs(sample.at - at) < SAMPLE_MS_MAX
    const { latest: keyspaces } = this.keyspaces
    const { latest } = this.clients
    if (keyspaces !== null && isRecent(keyspaces)) sample.keyspaces = rowsOf(keyspaces.rows)
    if (latest === null || !isRecent(latest)) return
    const { list } = latest
    const figures = this.clients.figures(list)
    sample.clients = rowsOf(figures)
    sample.methods = methodsOf(list.clients.filter(({ name }) => figures.has(name)))
    if (list.handshakes !== undefined) sample.handshakes = list.handshakes
  }

  private reportChanges(now: number): void {
    const changes = this.changeReport.findings(now, (from, to) => this.events(from, to))
    this.changed = [...changes, ...loggedCauses(this.eventLog, now)]
  }

  private probeFigures(gid: number): { readonly probe?: number; readonly probeFailed?: number } {
    const last = this.options.prober.results.get(gid)
    if (last === undefined) return {}
    const before = this.probeCounts.get(gid)
    const ok = Math.max(0, last.counts.ok - (before?.ok ?? 0))
    const failed = Math.max(0, last.counts.failed - (before?.failed ?? 0))
    return {
      probeFailed: ok + failed === 0 ? Number(last.error !== null) : failed / (ok + failed),
      ...(last.error === null && last.ms !== null && { probe: last.ms / 1000 }),
    }
  }

  private report(): void {
    const { problem } = this
    if (problem === this.reported) return
    this.reported = problem
    if (problem === null) this.options.log('info', 'recording has resumed')
    else this.options.log('warn', 'recording is incomplete', { reason: problem })
  }
}
