// Finds the names of nodes and machines for a command's output.

import { ShardglassError } from '../../server/client/problem.ts'
import { invocation } from '../../server/process/invocation.ts'
import { escaped } from '../../server/process/log.ts'
import { type NamedMachine, Names } from '../cluster-state/names.ts'
import type { NodeStatus } from '../cluster-state/node-status.ts'
import { localCluster } from '../machine/local/defaults.ts'
import { type Session, say } from './session.ts'

type Polled = { readonly url: string; readonly gid?: number; readonly status: NodeStatus | null }

/** The dashboard has no `isKnown`: it always knows the shardmasters. */
type Access = Pick<Session, 'shardmasters'> & Partial<Pick<Session, 'isKnown'>>

/** Names are a convenience, so a command does not wait long for the registry. */
const REGISTRY_MS = 1_000

/** The names of these nodes, including those that did not respond, and of their machines. */
export async function namesIn(session: Access, nodes: readonly Polled[]): Promise<Names> {
  const machines = await registeredMachines(session)
  const local = localCluster(invocation().env).nodes
  const named = nodes.map(({ url, gid, status }) => ({
    url,
    gid: gid ?? status?.gid,
    name: status?.name ?? local.find(node => node.url === url)?.name,
  }))
  return new Names(named, machines)
}

/** Like `namesIn`, but only for a terminal: scripts read URLs and ids from the same places. */
export async function namesAtTerminal(
  session: Session,
  nodes: readonly Polled[],
): Promise<Names | undefined> {
  return invocation().stdout.isTTY && !session.isJson ? namesIn(session, nodes) : undefined
}

/** Notes on standard error the nodes that a sum over all nodes lacks. */
export async function sayMissing(
  session: Session,
  missing: readonly { readonly url: string; readonly error: string }[],
): Promise<void> {
  if (session.isJson || missing.length === 0) return
  const names = await namesIn(
    session,
    missing.map(({ url }) => ({ url, status: null })),
  )
  for (const { url, error } of missing)
    say(`shardctl: ${names.node(url)} is not included: ${escaped(error)}`)
}

async function registeredMachines(session: Access): Promise<readonly NamedMachine[]> {
  if (session.isKnown?.shardmasters === false) return []
  try {
    return (await session.shardmasters.machines(0, { isStale: true, timeoutMs: REGISTRY_MS }))
      .machines
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    return []
  }
}
