// The start of one node, step by step: its directory, perhaps a copy of its group's store, storage and tracing,
// then its parts (assembly.ts), and last what lets others in.

import type { CopiedFrom } from '../base/contract.ts'
import type { GroupReply } from '../base/machine.ts'
import { followPeerTokens } from '../credentials/peer-tokens.ts'
import { followTokens, readTokens } from '../credentials/tokens-file.ts'
import type { AppOptions } from '../http/app.ts'
import { createAuth } from '../http/gate/auth.ts'
import type { PeerTokens } from '../network/transport.ts'
import type { DataDirectory } from '../node/identity.ts'
import { type Life, Refusal } from '../process/lifecycle.ts'
import { version } from '../process/version.ts'
import { trySockets } from '../sockets/trial.ts'
import { StorageLines } from '../telemetry/logs/storage-lines.ts'
import { openScrapes } from '../telemetry/metrics/scrape-listener.ts'
import { NodeTelemetry } from '../telemetry/node-telemetry.ts'
import { startTracing, type Tracing } from '../telemetry/traces/tracing.ts'
import { Assembly, type NodeParts, type StartedNode } from './assembly.ts'
import { openDirectory, openStorage } from './storage.ts'
import { copyStore } from './store-copy/copier.ts'
import { dropPart } from './store-copy/part-file.ts'
import { Anteroom } from './store-copy/startup-server.ts'

export async function startNode<Request, Reply>(
  parts: NodeParts<Request, Reply>,
  life: Life,
): Promise<StartedNode<Request, Reply | GroupReply>> {
  const { kind, gid, options } = parts
  const tokens = readTokens(options.tokensFile)
  const peerTokens = followPeerTokens(options.peerTokenFile, life)
  const telemetry = new NodeTelemetry(gid)
  const node = new Assembly(parts, life, telemetry)
  const directory = await openDirectory({ node: options, kind, gid })
  const auth = createAuth({ tokens, peerTokens })
  const following = followTokens(options.tokensFile, auth, life)
  const copied = await life.unlessStopped(copyIfNew(parts, { directory, auth, peerTokens }, life))
  // Beside each other: a large store and the tracing take half a second each, in two threads.
  const [storage, tracing, sockets] = await Promise.all([
    openStorage(directory, {
      header: () => node.header(),
      onDurable: upTo => node.host?.onDurable(upTo),
      onFailure: error => node.fail(error),
      metrics: telemetry.storage,
      lines: new StorageLines(life.log),
    }),
    tracingOf(parts, peerTokens, life),
    trySockets(),
  ])
  if (sockets.type === 'failed') {
    const reason = { reason: sockets.why }
    life.log(
      'warn',
      'sockets work otherwise in this version of Node: each request costs more',
      reason,
    )
  }
  node.assemble(storage, { tracing, peerTokens, copied })
  const misfit = parts.misfit?.() ?? null
  if (misfit !== null) throw new Refusal(misfit)
  const registry = node.registry(storage)
  const server = await node.serve(auth, registry)
  const scrapes = await openScrapes(registry, options.metricsListen, life.log)
  const started = node.started(storage, server, peerTokens)
  return {
    ...started,
    stop: async () => {
      following.stop()
      await started.stop()
      await scrapes?.close()
    },
  }
}

/** Null: no traces are wanted. */
async function tracingOf<Request, Reply>(
  { kind, gid, options }: NodeParts<Request, Reply>,
  peerTokens: PeerTokens,
  { log, onReread }: Life,
): Promise<Tracing | null> {
  const { name, cluster, replica, traces, archive = null, reads } = options
  if (traces === 'off') return null
  return await startTracing({
    resource: { cluster, kind, name, gid, replica, version },
    peerTokens,
    archive,
    ratio: options.traceSample,
    slowMs: options.traceSlowMs,
    reads,
    isDeep: options.deepTrace,
    log,
    onReread,
  })
}

/** A node that joins with an empty directory takes a large store as a file. Null: it has not. */
async function copyIfNew<Request, Reply>(
  { options, addresses, isJoining }: NodeParts<Request, Reply>,
  { directory, auth, peerTokens }: Opened,
  { log, onFatal }: Life,
): Promise<CopiedFrom | null> {
  if (directory === null) return null
  dropPart(directory)
  if (!isJoining) return null
  const { identity } = directory
  const anteroom = new Anteroom({ auth, onFault: onFatal, options, identity, log })
  const copied = await copyStore({
    ...{ ...identity, folders: directory, urls: addresses.of(identity.gid) ?? [], peerTokens, log },
    onProgress: progress => anteroom.show(progress),
  })
  await anteroom.close()
  return copied
}

type Opened = {
  readonly directory: DataDirectory | null
  readonly auth: AppOptions['auth']
  readonly peerTokens: PeerTokens
}
