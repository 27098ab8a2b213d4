// Finds the names of nodes and machines for a command's output.

import { ShardglassError } from '../../server/client/problem.ts'
import { invocation } from '../../server/process/invocation.ts'
import { localCluster } from '../local/defaults.ts'
import { type NamedMachine, Names } from '../views/names.ts'
import type { NodeStatus } from '../views/node-status.ts'
import type { Session } from './session.ts'

type Polled = { readonly url: string; readonly gid?: number; readonly status: NodeStatus | null }

/** Names are a convenience, so a command does not wait long for the registry. */
const REGISTRY_MS = 1_000

/** The names of these nodes, including those that did not respond, and of their machines. */
export async function namesIn(session: Session, nodes: readonly Polled[]): Promise<Names> {
  return namesOf(nodes, await registeredMachines(session))
}

/** Like `namesIn`, without a request. It cannot name dead nodes of machines that share a host. */
export function namesOf(nodes: readonly Polled[], machines: readonly NamedMachine[] = []): Names {
  const local = localCluster(invocation().env).nodes
  const named = nodes.map(({ url, gid, status }) => ({
    url,
    gid: gid ?? status?.gid,
    name: status?.name ?? local.find(node => node.url === url)?.name,
  }))
  return new Names(named, machines)
}

async function registeredMachines(session: Session): Promise<readonly NamedMachine[]> {
  if (!session.isKnown.shardmasters) return []
  try {
    return (await session.shardmasters.machines(0, { isStale: true, timeoutMs: REGISTRY_MS }))
      .machines
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    return []
  }
}
