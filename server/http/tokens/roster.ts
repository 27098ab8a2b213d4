// One shardmaster's record of the processes that follow the cluster's tokens: the revision that
// each has confirmed, and the contents of its tokens file. Every process reports to every
// shardmaster, so the record needs no replication.

import { randomBytes } from 'node:crypto'
import { type TokenEntry, withFileTokens } from '../../base/tokens.ts'
import type { SyncPosition, SyncRequest } from '../../credentials/token-sync.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import type { TokenTable } from '../../shardmaster/tokens.ts'

type Report = SyncRequest & {
  readonly receivedAt: number
  /** The cluster knew the process by this name at some time since. */
  readonly wasKnown: boolean
}

/** A process that is not in the configuration is forgotten after this long without a report. */
const RETIRED_MS = 3_600_000

export class Roster {
  readonly table: Pick<TokenTable, 'revision' | 'list'>
  private readonly members: () => Config['groups']
  private readonly hasDeparted: (process: string) => boolean | null
  /** Identifies this run of the shardmaster. Revisions can be compared only within one run. */
  private readonly run = randomBytes(8).toString('hex')
  private readonly reports = new Map<string, Report>()
  private readonly waiters = new Set<() => void>()
  /** The revision at which `onStep` last woke the waiters. */
  private announced = 0

  /** `members` returns the base URLs of all replicas by gid, including the shardmasters. */
  constructor(
    table: Roster['table'],
    members: () => Config['groups'],
    hasDeparted: (process: string) => boolean | null,
  ) {
    this.table = table
    this.members = members
    this.hasDeparted = hasDeparted
  }

  get position(): SyncPosition {
    return { run: this.run, revision: this.table.revision }
  }

  /** Wakes the waiters if the tokens have changed. Call it after each step of the replica. */
  onStep(): void {
    if (this.announced === this.table.revision) return
    this.announced = this.table.revision
    this.wake()
  }

  /** Call it when the registry changes. An agent first reports before its machine is admitted. */
  onFleetChanged(): void {
    for (const [process, report] of this.reports) {
      if (report.wasKnown || this.hasDeparted(process) === null) continue
      this.reports.set(process, { ...report, wasKnown: true })
    }
  }

  report(request: SyncRequest): void {
    for (const process of [request.process, ...(request.neighbours ?? [])]) {
      const wasKnown = this.hasDeparted(process) !== null
      this.reports.set(process, { ...request, process, wasKnown, receivedAt: performance.now() })
    }
    this.wake()
  }

  /** Whether a process at `position` has received this revision of the tokens. */
  includes(position: SyncPosition | null, revision: number): boolean {
    return position?.run === this.run && position.revision >= revision
  }

  /** The cluster's tokens, and those of the files of all processes that `isWanted` selects. */
  tokens(isWanted: (process: string) => boolean = () => true): readonly TokenEntry[] {
    const reports = this.recentReports().filter(({ process }) => isWanted(process))
    const fromFiles = reports.flatMap(({ fileTokens, jobTokens = [] }) => [
      ...fileTokens,
      ...jobTokens,
    ])
    return withFileTokens(this.table.list().entries, fromFiles)
  }

  /** Lists the processes that have saved this revision to disk, and those that have not. */
  delivery(revision: number): { confirmed: string[]; unconfirmed: string[] } {
    const labels = new Map<string, string>()
    for (const { process, usesArchive, position, wasKnown } of this.recentReports()) {
      if (!this.includes(position, revision) && (this.hasDeparted(process) ?? wasKnown)) continue
      labels.set(process, process)
      if (usesArchive) labels.set('archive', 'archive')
    }
    for (const [gid, urls] of Object.entries(this.members())) {
      for (const [replica, url] of urls.entries()) {
        if (url !== '') labels.set(`${gid}/${replica}`, `${gid}/${replica} ${url}`)
      }
    }
    const confirmed: string[] = []
    const unconfirmed: string[] = []
    for (const [process, label] of labels) {
      const report = this.reports.get(process)
      if (report === undefined || !this.includes(report.position, revision)) unconfirmed.push(label)
      else if (report.isSaved) confirmed.push(label)
      else unconfirmed.push(`${label} (has not saved its copy: its disk is slow or full)`)
    }
    return { confirmed: confirmed.sort(), unconfirmed: unconfirmed.sort() }
  }

  /** Waits until the condition holds. Resolves to false after a timeout or an abort. */
  until(condition: () => boolean, timeoutMs: number, signal?: AbortSignal): Promise<boolean> {
    return new Promise(resolve => {
      const end = (): void => {
        clearTimeout(timer)
        signal?.removeEventListener('abort', end)
        this.waiters.delete(check)
        resolve(condition())
      }
      const check = (): void => (condition() || signal?.aborted ? end() : undefined)
      const timer = setTimeout(end, timeoutMs)
      signal?.addEventListener('abort', end)
      this.waiters.add(check)
      check()
    })
  }

  private recentReports(): readonly Report[] {
    for (const [process, { receivedAt }] of this.reports) {
      if (performance.now() - receivedAt > RETIRED_MS) this.reports.delete(process)
    }
    return [...this.reports.values()]
  }

  private wake(): void {
    for (const check of this.waiters) check()
  }
}
