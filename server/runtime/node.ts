// Starts and stops a node: its credentials, telemetry and ports (node-process.ts), and its one
// replica (hosted-replica.ts). The ports open last.

import type { PeerCaller } from '../base/backend.ts'
import type { CopiedFrom } from '../base/contract.ts'
import type { GroupReply } from '../base/machine.ts'
import type { ReplicaStatus } from '../base/status.ts'
import type { PeerTokens } from '../network/transport.ts'
import type { Driver } from '../node/driver.ts'
import type { DataDirectory } from '../node/identity.ts'
import { Refusal, type Running } from '../process/lifecycle.ts'
import { StorageLines } from '../telemetry/logs/storage-lines.ts'
import { untilIdIsFree } from './discovery/duplicate-replica.ts'
import type { ShardmasterTransport } from './discovery/shardmaster-calls.ts'
import type { Host } from './host.ts'
import { HostedReplica } from './hosted-replica.ts'
import type { NodeParts } from './node-parts.ts'
import { NodeProcess } from './node-process.ts'
import type { NodeRun } from './node-run.ts'
import { openDirectory, openStorage } from './storage.ts'
import { copyStore } from './store-copy/copier.ts'
import { dropPart } from './store-copy/part-file.ts'
import { StartupServer, statusOf } from './store-copy/startup-server.ts'

export type StartedNode<Request, Reply> = Running & {
  readonly driver: Driver<Request, Reply>
  readonly peers: PeerCaller<Request, Reply>
  readonly incarnation: string
  /** The caller closes the transport. */
  readonly openShardmasters: () => ShardmasterTransport
  readonly status: () => ReplicaStatus
  readonly peerTokens: PeerTokens
  readonly port: number
}

/** Starts a node, and resolves once it listens. Call it through `NodeRun.start`. */
export async function startNode<Request, Reply>(
  parts: NodeParts<Request, Reply>,
  run: NodeRun,
  host: Host,
): Promise<StartedNode<Request, Reply | GroupReply>> {
  const { kind, gid, options } = parts
  const process = new NodeProcess(parts, run, host)
  await run.unlessStopped(waitIfDuplicate(parts, process))
  const directory = await openDirectory({ node: options, kind, gid })
  run.defer(() => directory?.release())
  run.signal.throwIfAborted()
  const tokensFetched = process.followClusterTokens()
  const copied = await run.unlessStopped(copyIfNew(parts, directory, process))
  run.signal.throwIfAborted()
  // Storage calls back into the replica, which is built from what storage has read.
  let replica: HostedReplica<Request, Reply> | null = null
  // Open the store and load tracing in parallel: each can take half a second, in its own thread.
  const [storage] = await Promise.all([
    openStorage(directory, run, {
      host,
      header: () => replica?.header() ?? [],
      onDurable: upTo => replica?.onDurable(upTo),
      metrics: process.telemetry.storage,
      lines: new StorageLines(run.log),
    }),
    process.startTracing(),
    tokensFetched,
  ])
  run.signal.throwIfAborted()
  replica = new HostedReplica(parts, process, storage, copied)
  await replica.driver.replayed
  run.signal.throwIfAborted()
  const flagConflict = parts.flagConflict?.() ?? replica.holdConflict()
  if (flagConflict !== null) throw new Refusal(flagConflict)
  const port = await process.listen(replica.service())
  run.signal.throwIfAborted()
  replica.connectToPeers()
  run.status = () => replica.driver.status()
  return {
    driver: replica.driver,
    peers: replica.transport,
    incarnation: storage.incarnation,
    openShardmasters: replica.openShardmasters,
    status: run.status,
    peerTokens: process.peerTokens,
    port,
    stop: async () => {
      await replica.stop()
      await process.stop()
      replica.transport.close()
    },
  }
}

/**
 * Waits while another process is running under this replica's id. This comes before the data
 * directory is opened, because opening it would record an id that may be wrong.
 */
async function waitIfDuplicate<Request, Reply>(
  { kind, gid, options, found }: NodeParts<Request, Reply>,
  { auth, peerTokens, run, host }: NodeProcess,
): Promise<void> {
  const url = found?.formerUrl ?? null
  if (url === null) return
  const { cluster, replica } = options
  const identity = { kind, cluster, gid, replica, incarnation: '' }
  const { log, signal } = run
  const startupServer = new StartupServer({
    auth,
    onFault: run.onFatal,
    options,
    identity,
    log,
    host,
  })
  const token = () => peerTokens()[0]
  const onConflict = (why: string) => startupServer.refuse(why)
  try {
    await untilIdIsFree({ identity, url, token, log, signal, onConflict })
  } finally {
    await startupServer.close()
  }
}

/**
 * Copies a peer's store as a file, if this node joins with an empty directory and that store is
 * large. Returns null if nothing was copied.
 */
async function copyIfNew<Request, Reply>(
  { options, addresses, found }: NodeParts<Request, Reply>,
  directory: DataDirectory | null,
  { auth, peerTokens, run, telemetry, host }: NodeProcess,
): Promise<CopiedFrom | null> {
  if (directory === null) return null
  await dropPart(directory)
  if (found === null && !options.learner && options.machineId === undefined) return null
  const { identity } = directory
  const { log, signal } = run
  const startupServer = new StartupServer({
    auth,
    onFault: run.onFatal,
    options,
    identity,
    log,
    host,
  })
  const urls = addresses.of(identity.gid) ?? []
  try {
    return await copyStore({
      ...{ ...identity, folders: directory, urls, peerTokens, log, signal },
      onChunk: telemetry.storage.onCopied,
      onProgress: progress => {
        run.isCopying = true
        run.status = () => ({ ...statusOf(identity), snapshot: progress })
        return startupServer.show(progress)
      },
    })
  } finally {
    run.isCopying = false
    await startupServer.close()
  }
}
