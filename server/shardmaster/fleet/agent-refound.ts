// An agent's part in `shardglass refound`, which founds the shardmasters again after all of them
// have lost their data. No shardmaster can give that order, so the agent writes it into its saved
// assignment. The new shardmasters learn the record back after their rebuild (merge.ts).

import type { AgentState, Directory, PlanInputs } from './agent-plan.ts'
import { urlAt } from './ports.ts'
import type { AssignedReplica, MachineAddress, MachineRecord } from './registry.ts'
import type { Assignment } from './report.ts'

type Machine = MachineAddress & Pick<MachineRecord, 'isFilled'>
type Inputs = Omit<PlanInputs<Directory>, 'address'>

const NO_SERVICES = { archive: null, dashboard: null }
const NO_ORDERS = { replicas: [], services: [], replaces: null }

/** The entry of a shardmaster that was founded again, until the controller has named its seat. */
export function refoundedEntry({ assignment }: AgentState): AssignedReplica | undefined {
  return assignment?.record.replicas.find(({ gid, founders }) => gid === 0 && founders !== null)
}

/** Why the shardmasters must not be founded again, as far as this machine knows; else null. */
export function objectionToRefounding(state: AgentState, inputs: Inputs): string | null {
  if (inputs.isConfirmed) return 'it gets orders from the shardmasters, so they have their data'
  const since = refoundedEntry(state)?.since
  const has = (one: Directory): boolean => one.gid === 0 && !one.isSetAside && one.since !== since
  return inputs.directories.some(has)
    ? 'it still has data/shardmaster: run shardctl recover, or move that folder away if it is empty or damaged'
    : null
}

/** Whether the machine can be one of the founders. */
export function canRefound({ refusal, firstStart }: AgentState): boolean {
  return refusal === null && !firstStart?.replicas.length
}

/** The state once the shardmasters are at these base URLs, by replica id. Safe to repeat. */
export function withRefounding(
  state: AgentState,
  machine: Machine,
  shardmasters: readonly string[],
): AgentState {
  if (refoundedEntry(state)?.founders?.join() === shardmasters.join()) return state
  const replica = shardmasters.indexOf(urlAt(machine, 0))
  if (state.assignment === null && replica < 0) {
    return { ...state, firstStart: { ...(state.firstStart ?? NO_ORDERS), shardmasters } }
  }
  const before = state.assignment ?? emptyAssignment(state.id, machine)
  const revision = before.record.revision + 1
  const founded: readonly AssignedReplica[] =
    replica < 0 ? [] : [{ gid: 0, replica, since: revision, order: 'run', founders: shardmasters }]
  // Former directories lose their entries, so that no order ever deletes them.
  const replicas = [...before.record.replicas.filter(isOfGroup), ...founded]
  const record = { ...before.record, revision, replicas }
  return {
    ...state,
    firstStart: null,
    assignment: { ...before, record, groups: { ...before.groups, 0: shardmasters } },
    unlisted: state.unlisted.filter(isOfGroup),
    // Nodes look for the new shardmasters only if nothing responds at the former addresses.
    served: state.served.filter(listener => listener !== 0),
  }
}

/** What an operator should do about a machine that lacks data and hears no shardmaster; else null. */
export function adviceOnLoss(state: AgentState, directories: readonly Directory[]): string | null {
  if (state.refusal !== null || refoundedEntry(state) !== undefined) return null
  const isFounding = state.founding === 'due' && Boolean(state.firstStart?.replicas.length)
  const assigned = state.assignment?.record.replicas.filter(({ order }) => order === 'run')
  const isMissing = ({ gid }: AssignedReplica) => !directories.some(one => one.gid === gid)
  if (directories.length === 0 && !isFounding && assigned?.length !== 0) {
    return 'this machine has no data, and no shardmaster responds: check the mount of data/, and the network. If all shardmasters have lost their data, run shardglass refound; if all machines have, run shardctl create on empty volumes, and restore a backup'
  }
  return assigned?.some(entry => entry.gid === 0 && isMissing(entry))
    ? 'data/shardmaster is missing, and no shardmaster responds: run shardctl recover if one still has its data, and otherwise shardglass refound'
    : null
}

function isOfGroup({ gid }: AssignedReplica): boolean {
  return gid !== 0
}

function emptyAssignment(id: string, machine: Machine): Assignment {
  const { name, host, basePort, zone, isFilled } = machine
  const record: MachineRecord = {
    ...{ name, host, basePort, zone, id, state: 'active', isFilled, successor: null },
    ...{ drainedUntil: 0, replicas: [], services: [], epoch: 0, revision: 0 },
  }
  return { record, groups: {}, services: NO_SERVICES, retired: [] }
}
