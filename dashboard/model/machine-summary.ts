// Each machine with its replicas and its state in a few words. Without agents, a machine is a host.

import { stateText } from '../../ops/cluster-state/machine-text.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { isSilent, type MachineView } from '../../server/client/shardmaster/fleet.ts'
import type { ClusterReader } from './cluster-reader.ts'
import type { GroupView } from './groups.ts'
import type { Level } from './health.ts'
import { troublesOf } from './machines.ts'
import { conditionLabel } from './node-ranking.ts'
import { isResponding } from './node-status.ts'

export type HostedReplica = {
  readonly name: string
  readonly url: string
  readonly gid: number
  readonly state: 'leader' | 'up' | 'down'
  readonly isDraining?: true
}

export type MachineSummary = {
  readonly name: string
  /** Null for a host without an agent; '' for a machine without a zone. */
  readonly zone: string | null
  readonly level: Level
  readonly state: string
  /** Set if nothing is wrong with it, even while it is drained or being decommissioned. */
  readonly isHealthy?: true
  readonly replicas: readonly HostedReplica[]
}

type Condition = Pick<MachineSummary, 'level' | 'state' | 'isHealthy'>

const WAITING: Condition = { level: 'warn', state: 'waits with an empty volume' }
const MAINTENANCE: Condition = { level: 'note', state: 'drained, and down' }
/** Without the shardmasters, nothing tells whether its agent still runs. */
const NO_RESPONSE: Condition = { level: 'bad', state: 'no replica responds' }

export const naturally = new Intl.Collator('en', { numeric: true }).compare

/** The machines that are in use, ordered by name. */
export function machineSummaries(
  reader: ClusterReader,
  groups: readonly GroupView[],
): readonly MachineSummary[] {
  const hosted = replicasByMachine(reader, groups)
  const present = reader.fleet.view?.machines.filter(({ state }) => state !== 'retired') ?? []
  const records = new Map(present.map(record => [record.name, record]))
  const { ownMachine } = reader
  const isOutdated = reader.fleet.error !== null
  const { findings } = reader.health.verdict()
  return [...new Set([...records.keys(), ...hosted.keys()])].sort(naturally).map(name => {
    const record = records.get(name)
    const replicas = hosted.get(name) ?? []
    const isReporting = record !== undefined && !isSilent(record)
    const isDrained = record !== undefined && record.drainedUntil > reader.view.at
    const condition =
      (reader.health.waiting.some(one => one.name === name) ? WAITING : null) ??
      (isDrained && replicas.some(({ state }) => state === 'down') ? MAINTENANCE : null) ??
      (isOutdated && isReporting && isAllDown(replicas) ? NO_RESPONSE : null) ??
      outageOf(replicas, name === ownMachine || isReporting) ??
      blameOf(replicas, findings) ??
      reportOf(reader, record, replicas)
    return { name, zone: record?.zone ?? null, ...condition, replicas }
  })
}

/** The machines on which a replica responds. */
export function runningNames(machines: readonly MachineSummary[]): ReadonlySet<string> {
  const running = machines.filter(({ replicas }) => replicas.some(({ state }) => state !== 'down'))
  return new Set(running.map(({ name }) => name))
}

function replicasByMachine(
  { names }: ClusterReader,
  groups: readonly GroupView[],
): ReadonlyMap<string, readonly HostedReplica[]> {
  const hosted = new Map<string, HostedReplica[]>()
  for (const { gid, replicas, leader, isMember, isPlaced, answering } of groups) {
    // A group outside the configuration may be stopped.
    if (isPlaced && !isMember && answering === 0) continue
    for (const node of replicas) {
      const state = node === leader ? 'leader' : isResponding(node) ? 'up' : 'down'
      const machine = names.machine(node.url)
      if (!hosted.has(machine)) hosted.set(machine, [])
      const drain = node.status?.isDraining === true && { isDraining: true as const }
      hosted.get(machine)?.push({ name: node.name, url: node.url, gid, state, ...drain })
    }
  }
  return hosted
}

function isAllDown(replicas: readonly HostedReplica[]): boolean {
  return replicas.length > 0 && replicas.every(({ state }) => state === 'down')
}

function outageOf(replicas: readonly HostedReplica[], isRunning: boolean): Condition | null {
  const down = replicas.filter(({ state }) => state === 'down')
  if (down.length === replicas.length && !isRunning)
    return { level: replicas.length === 0 ? 'note' : 'bad', state: 'unreachable' }
  if (down[0] === undefined) return null
  return {
    level: 'warn',
    state: down.length === 1 ? `${down[0].name} is down` : `${down.length} nodes are down`,
  }
}

/** The most urgent finding that names one of the replicas. */
function blameOf(
  replicas: readonly HostedReplica[],
  findings: readonly Finding[],
): Condition | null {
  const finding = findings.find(
    ({ level, nodes }) => level !== 'unknown' && replicas.some(({ url }) => nodes.includes(url)),
  )
  return finding === undefined ? null : { level: 'warn', state: conditionLabel(finding) }
}

/** The condition of a machine whose replicas are well, according to its agent. */
function reportOf(
  { fleet }: ClusterReader,
  record: MachineView | undefined,
  replicas: readonly HostedReplica[],
): Condition {
  if (record === undefined || fleet.view === null || fleet.error !== null)
    return replicas.length > 0
      ? { level: 'ok', state: 'up', isHealthy: true }
      : { level: 'note', state: 'unknown' }
  if (isSilent(record)) return { level: 'warn', state: stateText(record, fleet.at, true) }
  const [trouble] = troublesOf(record, fleet.view, fleet.at)
  if (trouble !== undefined) return { level: 'warn', state: trouble }
  const isInService = record.state === 'active' && record.drainedUntil <= fleet.at
  return {
    level: isInService ? 'ok' : 'note',
    isHealthy: true,
    state: stateText(record, fleet.at, false, 'up'),
  }
}
