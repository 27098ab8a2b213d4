// Detects elections, restarts, membership changes, configurations, the controller's steps and
// backups by comparing polls. The baseline is saved to disk, so changes made while the dashboard
// was down are detected too.

import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import type { ConfigView } from '../../server/client/clerk.ts'
import type { HistoryEntry } from '../../server/client/shardmaster/fleet.ts'
import { commitDraft } from '../../server/storage/atomic-file.ts'
import { fleetTraceId } from '../../server/telemetry/otlp/span-model.ts'
import type { ClusterView } from '../model/cluster-view.ts'
import type { GroupView } from '../model/groups.ts'
import { sentence } from '../model/machines.ts'
import { clusterOf, isResponding, type NodeView } from '../model/node-status.ts'
import { causeText } from '../model/observations.ts'
import { plural } from '../views/format.ts'
import { type EventKind, type EventLog, endOf, type TimelineEvent } from './event-log.ts'
import { electionText, GROUP_STATE, groupStateOf, replayOf, votersText } from './group-changes.ts'
import { RETENTION_MS } from './journal.ts'

/** The state at the last poll, against which the next poll is compared. */
export const BASELINE = z.object({
  /** Each node's process, by base URL. */
  nodes: z.record(
    z.string(),
    z.object({ startedAt: z.number(), incarnation: z.string(), version: z.string() }),
  ),
  /** Each group's leader and voters, by gid. */
  groups: z.record(z.string(), GROUP_STATE),
})

/**
 * The tolerance for a timestamp derived from an age, such as a start time from an uptime. Such a
 * timestamp varies with the duration of the request.
 */
const JITTER_MS = 2_000
/** Backups that follow each other within this time are merged into one event. */
const BACKUP_SERIES_MS = 600_000
const CONFIG_KINDS: Readonly<Record<string, EventKind>> = {
  move: 'move',
  moves: 'move',
  cancel: 'move',
  cancelled: 'move',
  address: 'membership',
  restore: 'backup',
}

export class Changes {
  /** A standby replaces it with the recorder's. */
  baseline: z.infer<typeof BASELINE>
  private readonly log: EventLog
  private readonly path: string
  private saved = ''
  private lastBackup: TimelineEvent | undefined
  /** URL → uptime at the last poll. */
  private readonly uptimes = new Map<string, number>()

  constructor(log: EventLog, folder: string) {
    this.log = log
    this.path = join(folder, 'baseline.json')
    this.baseline = readBaseline(this.path)
    this.resume()
  }

  /** Continues from the event log, to which another dashboard may have added. */
  resume(): void {
    this.uptimes.clear()
    this.lastBackup = this.log.between(0).find(({ id }) => id.startsWith('backup'))
  }

  /**
   * Records the changes since the previous poll. `isAfterGap` says that the previous poll was long
   * ago, so the time of a change is not known.
   */
  note(view: ClusterView, groups: readonly GroupView[], isAfterGap: boolean): void {
    const nodes = groups.flatMap(({ replicas }) => replicas)
    for (const node of nodes.filter(isResponding)) this.noteStart(node)
    for (const group of groups) this.noteGroup(group, view.at, isAfterGap)
    // Oldest first, because events of the same instant are ordered as they were recorded.
    for (const [index, config] of [...view.recent.entries()].reverse()) {
      if (config.num > 0 && config.at > view.at - RETENTION_MS)
        this.noteConfig(config, view.recent[index + 1])
    }
    if (view.config === null) return
    // A replica that is placed at the address of a removed one is new, and has not restarted.
    const urls = new Set(nodes.map(({ url }) => url))
    for (const url of Object.keys(this.baseline.nodes).filter(known => !urls.has(known))) {
      delete this.baseline.nodes[url]
      this.uptimes.delete(url)
    }
  }

  /** Records the entries of the fleet's history, which comes newest first. */
  noteFleet(history: readonly HistoryEntry[], view: ClusterView): void {
    const cluster = clusterOf(view.nodes)
    if (cluster === null) return
    for (const entry of history.toReversed()) {
      const { at, op, purpose, actor, reason } = entry
      const traceId = fleetTraceId(cluster, entry)
      const id = `machine/${traceId}`
      if (at <= view.at - RETENTION_MS || this.log.has(id)) continue
      const byPerson = purpose === null && op !== 'admit' ? ` By ${actor}.` : ''
      const by = op === 'move' || op === 'defrag' ? ' By the balancer.' : byPerson
      const [text, href] = [sentence(reason) + by, `/traces/${traceId}`]
      const level = op === 'note' ? 'warn' : 'note'
      const event = { id, at, kind: 'machine', level, text, href } as const
      this.log.put({ ...event, gids: [], ...(byPerson !== '' && { actor }) })
    }
  }

  noteBackup(at: number): void {
    const last = this.lastBackup
    if (last !== undefined && at <= endOf(last) + JITTER_MS) return
    if (last !== undefined && at <= endOf(last) + BACKUP_SERIES_MS) {
      this.lastBackup = {
        ...last,
        endedAt: at,
        text: 'Backups were made, less than 10 minutes apart.',
      }
      return this.log.amend(this.lastBackup)
    }
    const text = 'A backup was made.'
    this.lastBackup = {
      id: `backup@${at}`,
      at,
      kind: 'backup',
      level: 'note',
      text,
      href: null,
      gids: [],
    }
    this.log.put(this.lastBackup)
  }

  /** Writes the baseline to disk if it has changed. Never rejects. */
  async save(): Promise<void> {
    const text = JSON.stringify(this.baseline)
    if (text === this.saved) return
    try {
      await writeFile(`${this.path}.new`, text, { mode: 0o600 })
      await commitDraft(`${this.path}.new`, this.path)
      this.saved = text
    } catch {
      // The journals in the same folder report the cause, and the next poll tries again.
    }
  }

  private noteStart({ url, name, status, seenAt }: NodeView): void {
    if (status === null || seenAt === null) return
    const { gid, incarnation, version, uptimeSeconds, formation } = status
    // A node that copies a store starts its replica afterwards, which resets the uptime.
    if (status.role === 'stranger' && formation === null) return
    const startedAt = Math.round(seenAt - 1000 * uptimeSeconds)
    const known = this.baseline.nodes[url]
    const lastUptime = this.uptimes.get(url) ?? 0
    this.uptimes.set(url, uptimeSeconds)
    const isYounger = uptimeSeconds < lastUptime
    const shiftMs = startedAt - (known?.startedAt ?? 0)
    if (!isYounger && Math.abs(shiftMs) <= JITTER_MS) return
    this.baseline.nodes[url] = { startedAt, incarnation, version }
    // A start time before the node was last seen running indicates clock drift, not a restart.
    if (known === undefined || (!isYounger && shiftMs < 1000 * lastUptime)) return
    // A forced recovery also gives a new incarnation, and keeps the data.
    const hasNewLog = formation && formation !== this.baseline.groups[gid]?.formation
    const loss = hasNewLog
      ? ' with a new log, after a recovery or on an empty disk'
      : ' without its data'
    const data = incarnation === known.incarnation ? '' : loss
    const release = version === known.version ? '' : `, from version ${known.version} to ${version}`
    this.log.put({
      id: `restart/${url}@${startedAt}`,
      at: startedAt,
      kind: 'restart',
      level: data === '' ? 'note' : 'warn',
      text: `${name} restarted${data}${release}.`,
      href: `/groups/${gid}`,
      gids: [gid],
      node: url,
    })
  }

  private noteGroup(group: GroupView, at: number, isAfterGap: boolean): void {
    const { gid } = group
    const known = this.baseline.groups[gid]
    const state = groupStateOf(group, known)
    if (state === null) return
    this.baseline.groups[gid] = state
    if (known === undefined) return
    const put = (kind: EventKind, change: string | null): void => {
      if (change === null) return
      const text = `${change}${isAfterGap ? ', while nothing was recorded' : ''}.`
      const href = (kind === 'election' && replayOf(group, state)) || `/groups/${gid}`
      this.log.put({ id: `${kind}/${gid}@${at}`, at, kind, level: 'note', text, href, gids: [gid] })
    }
    put('election', electionText(gid, known, state, isAfterGap))
    put('membership', votersText(gid, known, state))
  }

  private noteConfig(config: ConfigView, before: ConfigView | undefined): void {
    const { num, at, shards, cause } = config
    const id = `config/${num}@${at}`
    if (this.log.has(id)) return
    const moves = (before?.shards ?? []).flatMap((from, shard) => {
      return shards[shard] === from ? [] : [[from, shards[shard] ?? 0]]
    })
    const effect = moves.length === 0 ? '' : `; ${plural(moves.length, 'shard')} reassigned`
    const gids = [...moves.flat(), ...(typeof cause.gid === 'number' ? [cause.gid] : [])]
    this.log.put({
      id,
      at,
      kind: CONFIG_KINDS[String(cause.op)] ?? 'config',
      level: 'note',
      text: `Configuration ${num}: ${causeText(config)}${effect}.`,
      href: `/configs/${num}`,
      gids: before === undefined ? [] : [...new Set(gids)],
    })
  }
}

function readBaseline(path: string): z.infer<typeof BASELINE> {
  try {
    return BASELINE.parse(JSON.parse(readFileSync(path, 'utf8')))
  } catch {
    return { nodes: {}, groups: {} } // the first poll becomes the baseline
  }
}
