// One chaos run: a cluster with clients and an administrator suffers one kind of fault repeatedly,
// and is then repaired and checked.

import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Random } from '../history/random.ts'
import { findAnomalyWithScans } from '../history/scans.ts'
import {
  findMalformedSnapshot,
  type SnapshotRecord,
  withSnapshotGets,
  withSnapshots,
} from '../history/snapshots.ts'
import { ACCOUNTS, audit, keepAccounts } from './accounts.ts'
import { Arena } from './arena.ts'
import { finalAudit } from './audit.ts'
import { Backups } from './backups.ts'
import { keepBallast } from './ballast.ts'
import { ChaosCluster } from './cluster.ts'
import { eventually } from './command.ts'
import { Editors } from './editors.ts'
import type { Fault } from './faults.ts'
import { ImpatientClients } from './impatient-clients.ts'
import type { Room } from './isolation.ts'
import { countMoves, moveShards } from './moves.ts'
import { isGood, type RunResult } from './results.ts'
import { takeSnapshots } from './snapshots.ts'
import { compareReplicas, judgeHistory, readBack, settle } from './verdict.ts'
import { Workload } from './workload.ts'

export type RunOptions = {
  readonly room: Room
  readonly fault: Fault
  readonly seed: number
  readonly seconds: number
  readonly groups: number
  readonly hasBackups?: boolean
}

const CLIENTS = 8
const KEYS = 6
const REST_MS = 60
const REPLICAS = 3
/** Short: nothing is mended before the last transfer has ended. */
const ACCOUNTS_MS = 2_000
const SERVICE_MS_MAX = 30_000

/** Does not reject: what went wrong is in the result. */
export async function chaosRun(options: RunOptions): Promise<RunResult> {
  const { room, fault, groups } = options
  const sizes = Array.from({ length: groups + 1 }, () => REPLICAS)
  const layout = fault.layout ?? {}
  let cluster: ChaosCluster | null = null
  try {
    cluster = await ChaosCluster.start({ room, layout, sizes, joining: [1], hasArchive: true })
    const result = await runOn(cluster, options)
    return isGood(result) ? result : withLogs(result, cluster)
  } catch (error) {
    return { ...emptyResult(options), verdict: 'broken', detail: String(error) }
  } finally {
    await cluster?.stop()
  }
}

/** A seed does not repeat the timing of real processes: what they said is all that is left of a bad run. */
function withLogs(result: RunResult, { members }: ChaosCluster): RunResult {
  const file = join(tmpdir(), `chaos-logs-${result.fault}-${result.seed}.txt`)
  writeFileSync(file, members.map(({ name, output }) => `== ${name}\n${output}`).join('\n'))
  return { ...result, detail: `${result.detail}; ${file}` }
}

async function runOn(cluster: ChaosCluster, options: RunOptions): Promise<RunResult> {
  const { fault, seed, seconds } = options
  const arena = new Arena(cluster, new Random(seed, fault.name), seconds)
  const workload = new Workload({ cluster, seed, clients: CLIENTS, keys: KEYS, restMs: REST_MS })
  workload.start()
  const editors = new Editors(cluster, seed)
  const impatient = new ImpatientClients(cluster, new Random(seed, 'impatient'))
  const backups = options.hasBackups ? new Backups(cluster, seed) : null
  const snapshots: SnapshotRecord[] = []
  let failure: unknown = null
  const fail = (error: unknown): void => {
    failure ??= error
  }
  const isOver = (): boolean => arena.isOver || failure !== null
  const areGroupsKept = fault.areGroupsKept === true
  const random = new Random(seed, 'moves')
  const moving = moveShards({ cluster, random, seconds, areGroupsKept, isOver })
  const ballast = fault.hasBallast === true ? keepBallast(cluster, isOver) : Promise.resolve()
  workload.watchGaps()
  const [audits] = await Promise.all([
    keepAccounts(cluster.clerk(ACCOUNTS_MS), new Random(seed, 'accounts'), isOver).catch(fail),
    breakThings(arena, fault, isOver).catch(fail),
    takeSnapshots(
      cluster.clerk(ACCOUNTS_MS),
      new Random(seed, 'snapshots'),
      snapshots,
      isOver,
    ).catch(fail),
    impatient.run(isOver).catch(fail),
    backups?.run(isOver).catch(fail),
    moving.catch(fail),
    ballast.catch(fail),
  ])
  const result = await lookAt(cluster, arena, workload).catch(error => {
    fail(error)
    return {}
  })
  for (const clients of [workload, editors]) await clients.stop().catch(fail)
  if (failure === null) await impatient.check(cluster.clerk(SERVICE_MS_MAX)).catch(fail)
  await backups?.finish().catch(fail)
  const audited = failure === null ? await finalAudit(cluster).catch(fail) : undefined
  if (audited?.violations.length) fail(`audit: ${JSON.stringify(audited.violations)}`)
  const transactions = editors.history.filter(({ outcome }) => outcome === 'done').length
  const checked = {
    transactions,
    scans: editors.scans.length,
    snapshots: snapshots.length,
    audits: audits ?? 0,
    watched: editors.watched,
    ...(audited && { auditChecks: audited.checks }),
    ...(backups && { backups: backups.taken.length }),
  }
  const counts = {
    ...arena.tally,
    ...countsOf(workload),
    ...checked,
    notApplied: impatient.notApplied,
  }
  const base = { ...emptyResult(options), ...counts, ...result }
  if (failure === null && cluster.endings.length > 0) failure = unexpected(cluster)
  if (fault.isUnfelt === true && workload.failed > 0) fail(`${workload.failed} requests failed`)
  if (failure !== null) return { ...base, verdict: 'broken', detail: String(failure) }
  const anomaly =
    findAnomalyWithScans(withSnapshots(editors.history, snapshots), editors.scans) ??
    findMalformedSnapshot(snapshots, { keys: ACCOUNTS, sum: 0 })
  if (anomaly !== null) return { ...base, verdict: 'illegal', detail: `transactions: ${anomaly}` }
  const operations = withSnapshotGets(workload.history, snapshots)
  const verdict = judgeHistory(operations)
  if (verdict.type === 'linearizable') {
    const torn = backups?.findAnomaly(workload.history, editors.history) ?? null
    if (torn !== null) return { ...base, verdict: 'illegal', detail: `backups: ${torn}` }
    return { ...base, verdict: 'linearizable' }
  }
  const file = join(tmpdir(), `chaos-history-${fault.name}-${seed}.json`)
  writeFileSync(file, JSON.stringify(operations))
  return { ...base, verdict: verdict.type, detail: `${verdict.key}: ${verdict.detail}; ${file}` }
}

async function breakThings(arena: Arena, fault: Fault, isOver: () => boolean): Promise<void> {
  await arena.hold(500, 1_500)
  while (!isOver()) {
    arena.tally.faults += 1
    await fault.round(arena)
  }
}

/** Mends all, and waits until all is as it should be. */
async function lookAt(
  cluster: ChaosCluster,
  arena: Arena,
  workload: Workload,
): Promise<Partial<RunResult>> {
  await arena.heal()
  const mendedAt = performance.now()
  const isServed = await eventually(() => workload.isServedSince(mendedAt), SERVICE_MS_MAX, 20)
  if (!isServed) throw new Error(`not all keys are served ${SERVICE_MS_MAX} ms after mending`)
  const fullServiceMs = Math.round(performance.now() - mendedAt)
  await workload.stop()
  await settle(cluster)
  const settledMs = Math.round(performance.now() - mendedAt)
  const keys = workload.usedKeys
  await readBack(cluster, keys, workload.history)
  await audit(cluster.clerk(SERVICE_MS_MAX))
  await compareReplicas(cluster, keys)
  return { fullServiceMs, settledMs, ...(await countMoves(cluster)) }
}

function countsOf(workload: Workload): Partial<RunResult> {
  const { history, longestGapMs, failed } = workload
  const open = history.filter(({ outcome }) => outcome === null).length
  return { operations: history.length, open, failed, longestGapMs: Math.round(longestGapMs) }
}

function unexpected(cluster: ChaosCluster): Error {
  const words = cluster.endings.map(({ name, how, lastWords }) => `${name} (${how}): ${lastWords}`)
  return new Error(`processes ended by themselves: ${words.join('; ')}`)
}

function emptyResult({ fault, seed, seconds }: RunOptions): RunResult {
  return {
    fault: fault.name,
    seed,
    seconds,
    verdict: 'broken',
    detail: '',
    operations: 0,
    open: 0,
    faults: 0,
    kills: 0,
    configs: 0,
    moves: 0,
    longestGapMs: 0,
    fullServiceMs: null,
    settledMs: null,
  }
}
