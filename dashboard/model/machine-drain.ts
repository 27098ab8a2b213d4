// The nodes' part of draining a machine, by the same steps as `shardctl machine drain`.

import { replicasFor } from '../../ops/shardctl/machines/drain.ts'
import { machineNamed } from '../../ops/shardctl/machines/fleet.ts'
import { drainReplicas, undrainReplicas } from '../../ops/shardctl/members/drain.ts'
import type { ReplicaAccess } from '../../ops/shardctl/members/replicas.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import type { FleetAction } from '../../server/client/shardmaster/fleet.ts'

type Drain = Extract<FleetAction, { op: 'drain' }>

/** How long the quorum check and the handover may each take. */
const TIMEOUT_MS = 5_000

/** Moves leadership off the machine, or allows it again. Rejects if the machine must not stop. */
export async function drainNodes(
  { shardmasters, token }: Omit<ReplicaAccess, 'timeoutMs'>,
  action: Drain,
): Promise<void> {
  const access = { shardmasters, token, timeoutMs: TIMEOUT_MS }
  // An action that the shardmasters would reject must not leave nodes drained.
  await shardmasters.changeMachines(action, { isPreview: true })
  const machine = machineNamed(await shardmasters.machines(0), action.name)
  const { all, own } = await replicasFor(access, machine)
  if (action.forMs === 0) return undrainReplicas(access, own)
  const reasons = await drainReplicas(access, all, own, action.forMs)
  if (reasons.length === 0) return
  const detail = `${machine.name} must not stop: ${reasons.join('; ')}`
  throw new ShardglassError({ code: 'conflict', status: 409, outcome: 'not_applied', detail })
}

/** What `drainNodes` does, for the preview. */
export function drainEffect({ name, forMs }: Drain): string {
  if (forMs === 0) return `the nodes on ${name} may lead again`
  return `the nodes on ${name} hand over leadership; the drain is refused if a group would lose its quorum without them`
}
