// The durable side of a node: its data directory with identity, log and store. With `--storage
// memory` nothing is kept, and each start is a new incarnation.

import { randomBytes } from 'node:crypto'
import { dirname, join } from 'node:path'
import { NO_START_COUNTS, type StartCounts } from '../network/transport.ts'
import { type DataDirectory, openDataDirectory } from '../node/identity.ts'
import { decodeRecord, type LogRecord } from '../paxos/record.ts'
import { type Recovered, recover, recoverInSlices } from '../paxos/recovery.ts'
import { describe } from '../process/lifecycle.ts'
import { readApplied } from '../replica/store-meta.ts'
import type { DurableStore } from '../storage/durable-store.ts'
import { inTurns } from '../storage/in-turns.ts'
import { type LmdbStore, openLmdbStore, type WriterThreads } from '../storage/lmdb/lmdb-store.ts'
import { openWal, type SyncTurns, type Wal } from '../storage/log/log-writer.ts'
import { MemoryStore } from '../storage/memory.ts'
import { checkPinned } from '../storage/pinned-folder.ts'
import { type DiskRetainedLog, openRetainedLog } from '../storage/retained/retained-log.ts'
import type { StorageLines } from '../telemetry/logs/storage-lines.ts'
import type { StorageMetrics } from '../telemetry/metrics/storage-metrics.ts'
import { hasAmpleSpace } from './disk/disk-monitor.ts'
import { isRecoveryPending } from './forced-recovery.ts'
import type { NodeRun } from './node-run.ts'
import type { ShardkvOptions, ShardmasterOptions } from './options.ts'
import {
  pruneQuarantine,
  type QuarantineCause,
  quarantineDirectory,
  quarantineStore,
  refuseIfDivergedTwice,
  watchQuarantine,
} from './quarantine.ts'

export type Storage = {
  readonly incarnation: string
  readonly store: DurableStore
  /** The same object as `store` if that is on disk; null with storage in memory. */
  readonly onDisk: LmdbStore | null
  /** The write-ahead log; null with storage in memory. */
  readonly wal: Wal | null
  /** The log for lagging peers, and the data directory; null with storage in memory. */
  readonly retained: DiskRetainedLog | null
  readonly directory: DataDirectory | null
  /** What the log's records held at startup. */
  readonly records: Recovered
  /** Moves a diverged store aside, so that the next start is without it. */
  quarantineStore(): void
  /** How often this replica and its peers have started, to detect a rolled-back directory. */
  readonly startCounts: StartCounts
  /** Whether this start is a forced recovery (forced-recovery.ts). */
  readonly isForcedRecovery: boolean
  /** Empties the directory, and returns where its data is kept; null with storage in memory. */
  quarantine(cause: QuarantineCause): string | null
}

/** The node that the storage belongs to. */
export type StorageOwner = {
  readonly node: ShardmasterOptions | ShardkvOptions
  readonly kind: 'shardmaster' | 'shardkv'
  readonly gid: number
}

export type StorageOptions = {
  readonly host: { readonly writerThreads: WriterThreads; readonly syncTurns: SyncTurns }
  /** Payloads with which a new log segment begins. */
  readonly header: () => readonly Uint8Array[]
  readonly onDurable: (upTo: number) => void
  readonly metrics: StorageMetrics
  readonly lines: StorageLines
}

/**
 * Opens and locks the data directory; null with storage in memory. Rejects if the directory belongs
 * to another node or is in use.
 */
export async function openDirectory({
  node,
  kind,
  gid,
}: StorageOwner): Promise<DataDirectory | null> {
  const { data, cluster, replica } = node
  if (node.storage === 'memory' || data === undefined) return null
  const isNewIncarnation = isRecoveryPending(data)
  const directory = await openDataDirectory({
    dir: data,
    cluster,
    gid,
    replica,
    kind,
    isNewIncarnation,
  })
  // A copy that cannot be removed takes space, but must not keep the replica down.
  await pruneQuarantine(directory.storeDir).catch(error => process.emitWarning(error))
  return directory
}

/** Opens the log and the store. Rejects if either is damaged. The run closes them. */
export async function openStorage(
  directory: DataDirectory | null,
  run: NodeRun,
  { host, header, onDurable, metrics, lines }: StorageOptions,
): Promise<Storage> {
  if (directory === null) return inMemory()
  const { identity, logDir, storeDir, startCounts } = directory
  const dir = dirname(storeDir)
  checkPinned(dir)
  metrics.folder = dir
  metrics.quarantinedAt = watchQuarantine(storeDir)
  refuseIfDivergedTwice(storeDir)
  let retained: DiskRetainedLog | null = null
  // The store comes first: its own thread opens it while this thread reads the log.
  const openingStore = openLmdbStore(storeDir, {
    threads: host.writerThreads,
    onFailure: run.onDiskFailure,
    // A restart replays only the slots after the flush, so the earlier ones must be in the files.
    onFlushing: () => retained?.flush(),
    onFlush: flush => {
      metrics.onRound(flush)
      lines.onRound()
    },
    onFull: () => {
      metrics.onFull()
      lines.onFull('store')
    },
  })
  const openingLog = openWal({
    dir: logDir,
    turns: host.syncTurns,
    // On a nearly full disk the log allocates its full size while there is still space.
    startsSmall: hasAmpleSpace(dir),
    header,
    onDurable,
    onFailure: run.onDiskFailure,
    onWrite: write => {
      metrics.onWrite(write)
      lines.onWrite(write)
    },
    onFull: () => lines.onFull('log'),
  })
  const [store, { wal, recovered }] = await Promise.all([
    run.own(openingStore, opened => opened.close()),
    run.own(openingLog, opened => opened.wal.close()),
  ])
  run.onAbort(() => {
    store.halt()
    wal.halt()
  })
  retained = await openRetained(directory, run, readApplied(store))
  metrics.retained = retained
  return {
    ...{ retained, directory },
    ...{ incarnation: identity.incarnation, store, onDisk: store, wal, startCounts },
    records: await inTurns(recoverInSlices(drain(recovered), readApplied(store))),
    isForcedRecovery: isRecoveryPending(dir),
    quarantineStore: () => quarantineStore(storeDir),
    quarantine: cause => quarantineDirectory(dir, cause),
  }
}

/** The retained log has a folder inside the log's, where earlier releases do not look. */
async function openRetained(
  { logDir, identity }: DataDirectory,
  run: NodeRun,
  applied: number,
): Promise<DiskRetainedLog> {
  run.signal.throwIfAborted()
  const retained = await openRetainedLog({
    dir: join(logDir, 'retained'),
    incarnation: identity.incarnation,
    applied,
    onLoss: error => {
      const text = 'gave up retained log: a lagging replica may have to copy the store'
      run.log('warn', text, { event: 'retainedLogLost', reason: describe(error) })
    },
  })
  run.onAbort(() => retained.halt())
  run.defer(() => retained.close())
  return retained
}

/** Decodes the payloads, and empties their list, which would keep whole segments in memory. */
function* drain(payloads: Buffer[]): Generator<LogRecord> {
  for (const payload of payloads.splice(0)) yield decodeRecord(payload)
}

function inMemory(): Storage {
  const nothing = (): void => undefined
  return {
    ...{ incarnation: randomBytes(8).toString('hex'), store: new MemoryStore(), wal: null },
    ...{
      onDisk: null,
      retained: null,
      directory: null,
      records: recover([], 0),
      startCounts: NO_START_COUNTS,
      isForcedRecovery: false,
    },
    ...{ quarantineStore: nothing, quarantine: () => null },
  }
}
