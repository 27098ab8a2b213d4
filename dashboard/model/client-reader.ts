// Reads clients and locks from the nodes with the viewer's own token. Nothing is recorded, because
// the names of locks are keys.

import {
  type ClientList,
  type ClientQuery,
  type LockList,
  type LockQuery,
  lockQueue,
  readClients,
  readLocks,
  readUsage,
  type Usage,
} from '../../ops/cluster-state/clients.ts'
import { type Coverage, readReports } from '../../ops/cluster-state/node-reports.ts'
import type { ValueOf } from '../../server/base/schema.ts'
import type { NodeCall } from '../../server/client/connection/call-node.ts'
import type { LockRow } from '../../server/telemetry/clients/lock-report.ts'
import { type KeyAccess, type KeyResult, nodesFor } from './key-client.ts'
import { isResponding, type NodeView } from './node-status.ts'

type Call = Omit<NodeCall, 'path'>

const NODE_TIMEOUT_MS = 1_500

/** A lock as the store has it. `seen` is what its leader knows about the same holder. */
export type KeyLock = ValueOf<typeof lockQueue> & { readonly seen: LockRow | null }

export function clientsOf(access: KeyAccess, query: ClientQuery): Promise<ClientList> {
  return fromNodes(access, access.view.nodes, (urls, call) => readClients(urls, query, call))
}

export function usageOf(access: KeyAccess): Promise<Usage> {
  return fromNodes(access, access.view.nodes, readUsage)
}

export function locksOf(access: KeyAccess, query: LockQuery): Promise<LockList> {
  const nodes = access.view.nodes.filter(({ status }) => status?.kind === 'shardkv')
  return fromNodes(access, nodes, (urls, call) => readLocks(urls, query, call))
}

/** Null unless the key was renewed as a lock, or clients wait for it. */
export async function lockOfKey(
  access: KeyAccess,
  key: string,
  found: KeyResult,
): Promise<KeyLock | null> {
  if (found.value === null) return null
  const call = callOf(access)
  const replicas = access.view.nodes.filter(
    node => isResponding(node) && String(node.status?.gid) === found.place.group,
  )
  const urls = replicas.length > 0 ? replicas.map(({ url }) => url) : access.keyNodes
  const { locks } = await readLocks(urls, { key }, call)
  if (locks.length === 0) return null
  const path = `/v1/locks?key=${encodeURIComponent(key)}`
  const { reports } = await readReports(nodesFor(access).slice(0, 1), { ...call, path }, lockQueue)
  const [queue] = reports
  if (queue === undefined) return null
  const seen = locks.find(({ version }) => version === null || version === queue.holder?.version)
  return seen === undefined && queue.waiting === 0 ? null : { ...queue, seen: seen ?? null }
}

/** Nodes that are known to be down are not waited for. */
async function fromNodes<Result extends Coverage>(
  access: KeyAccess,
  nodes: readonly NodeView[],
  read: (urls: readonly string[], call: Call) => Promise<Result>,
): Promise<Result> {
  const result = await read(
    nodes.filter(isResponding).map(({ url }) => url),
    callOf(access),
  )
  const down = nodes
    .filter(node => !isResponding(node))
    .map(({ url }) => ({ url, error: 'it does not respond' }))
  return { ...result, missing: [...result.missing, ...down] }
}

function callOf({ connections, token }: KeyAccess): Call {
  return { connections, token, timeoutMs: NODE_TIMEOUT_MS }
}
