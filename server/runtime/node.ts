// Starts and stops a node: its credentials, telemetry and ports (node-process.ts), and its one
// replica (hosted-replica.ts). The ports open last.

import type { PeerCaller } from '../base/backend.ts'
import type { CopiedFrom, ReplicaStatus } from '../base/contract.ts'
import type { GroupReply } from '../base/machine.ts'
import type { PeerTokens } from '../network/transport.ts'
import type { Host } from '../node/host.ts'
import type { DataDirectory } from '../node/identity.ts'
import { type Lifecycle, Refusal, type Running } from '../process/lifecycle.ts'
import type { PeerLines } from '../telemetry/logs/peer-lines.ts'
import { StorageLines } from '../telemetry/logs/storage-lines.ts'
import { untilIdIsFree } from './discovery/duplicate-replica.ts'
import { HostedReplica } from './hosted-replica.ts'
import type { NodeParts } from './node-parts.ts'
import { NodeProcess } from './node-process.ts'
import { openDirectory, openStorage } from './storage.ts'
import { copyStore } from './store-copy/copier.ts'
import { dropPart } from './store-copy/part-file.ts'
import { StartupServer } from './store-copy/startup-server.ts'

export type StartedNode<Request, Reply> = Running & {
  readonly host: Host<Request, Reply>
  readonly peers: PeerCaller<Request, Reply>
  readonly incarnation: string
  readonly status: () => ReplicaStatus
  readonly peerTokens: PeerTokens
  /** Logs changes in the state of peers. Shared by all transports of the node. */
  readonly peerLines: PeerLines
  readonly port: number
}

/**
 * Starts a node, and resolves once it listens. A failed start does not release what it has opened,
 * such as the directory's lock: the caller is expected to exit, and an orderly stop would write to
 * the directory.
 */
export async function startNode<Request, Reply>(
  parts: NodeParts<Request, Reply>,
  lifecycle: Lifecycle,
): Promise<StartedNode<Request, Reply | GroupReply>> {
  const { kind, gid, options } = parts
  const process = new NodeProcess(parts, lifecycle)
  await lifecycle.unlessStopped(waitIfDuplicate(parts, process))
  const directory = await openDirectory({ node: options, kind, gid })
  const tokensFetched = process.followClusterTokens()
  const copied = await lifecycle.unlessStopped(copyIfNew(parts, directory, process))
  // Storage calls back into the replica, which is built from what storage has read.
  let replica: HostedReplica<Request, Reply> | null = null
  // Open the store and load tracing in parallel: each can take half a second, in its own thread.
  const [storage] = await Promise.all([
    openStorage(directory, {
      header: () => replica?.header() ?? [],
      onDurable: upTo => replica?.onDurable(upTo),
      onFailure: error => (replica === null ? lifecycle.onFatal(error) : replica.host.fail(error)),
      metrics: process.telemetry.storage,
      lines: new StorageLines(lifecycle.log),
    }),
    process.startTracing(),
    tokensFetched,
  ])
  replica = new HostedReplica(parts, process, storage, copied)
  let port: number
  try {
    const flagConflict = parts.flagConflict?.() ?? null
    if (flagConflict !== null) throw new Refusal(flagConflict)
    port = await process.listen(replica.service())
  } catch (error) {
    // The process exits next, and the store's thread must not be in native code when it does.
    await replica.stop()
    throw error
  }
  replica.connectToPeers()
  return {
    host: replica.host,
    peers: replica.transport,
    incarnation: storage.incarnation,
    status: () => replica.host.status(),
    peerTokens: process.peerTokens,
    peerLines: process.peerLines,
    port,
    stop: async () => {
      await replica.stop()
      await process.stop()
      await replica.close()
    },
  }
}

/**
 * Waits while another process is running under this replica's id. This comes before the data
 * directory is opened, because opening it would record an id that may be wrong.
 */
async function waitIfDuplicate<Request, Reply>(
  { kind, gid, options, found }: NodeParts<Request, Reply>,
  { auth, peerTokens, lifecycle: { log, onFatal } }: NodeProcess,
): Promise<void> {
  const url = found?.formerUrl ?? null
  if (url === null) return
  const { cluster, replica } = options
  const identity = { kind, cluster, gid, replica, incarnation: '' }
  const startupServer = new StartupServer({ auth, onFault: onFatal, options, identity, log })
  const token = () => peerTokens()[0]
  await untilIdIsFree({ identity, url, token, log, onConflict: why => startupServer.refuse(why) })
  await startupServer.close()
}

/**
 * Copies a peer's store as a file, if this node joins with an empty directory and that store is
 * large. Returns null if nothing was copied.
 */
async function copyIfNew<Request, Reply>(
  { options, addresses, found }: NodeParts<Request, Reply>,
  directory: DataDirectory | null,
  { auth, peerTokens, lifecycle: { log, onFatal } }: NodeProcess,
): Promise<CopiedFrom | null> {
  if (directory === null) return null
  dropPart(directory)
  if (found === null && !options.learner && options.machineId === undefined) return null
  const { identity } = directory
  const startupServer = new StartupServer({ auth, onFault: onFatal, options, identity, log })
  const copied = await copyStore({
    ...{ ...identity, folders: directory, urls: addresses.of(identity.gid) ?? [], peerTokens, log },
    onProgress: progress => startupServer.show(progress),
  })
  await startupServer.close()
  return copied
}
