// An agent's decisions, without I/O, so that the simulation runs them too. The agent repeats:
//
//   1. send `buildReport`; if orders come, save `withOrders`
//   2. carry out `planMachine`, then save `withPlanDone`
//
// Step 1 comes first even after a boot, though only briefly: a machine that the cluster has retired,
// or knows under another id, then starts nothing.

import { type PendingMove, withRecordedPlace } from './agent-move.ts'
import type { BackupPlan } from './backup-schedule.ts'
import { type Listener, portIndexOf, urlAt } from './ports.ts'
import type { AssignedReplica, MachineAddress, MachineRecord, Service } from './registry.ts'
import type { Assignment, FirstStart, MachineReport, Orders, ReportedReplica } from './report.ts'

/** `shardmasters`: their base URLs by replica id. */
export type FirstOrders = FirstStart & { readonly shardmasters: readonly string[] }

/** What an agent keeps on disk, beside its replicas' data. */
export type AgentState = {
  readonly id: string
  /** Null once the machine is admitted. */
  readonly firstStart: FirstOrders | null
  /** Only while this is `due` may the first start create directories without admission. */
  readonly founding: 'due' | 'done' | 'withheld'
  readonly assignment: Assignment | null
  /** Running replicas that later orders neither list nor replace. Absence is never an order. */
  readonly unlisted: readonly AssignedReplica[]
  /** Why the shardmasters have refused the machine; null unless they have. */
  readonly refusal: string | null
  /** The refusal is the agent's own: its data is of an earlier cluster. */
  readonly isOldVolume?: boolean
  /** The ports on which the machine has ever served. */
  readonly served: readonly Listener[]
  /** Absent unless the machine has changed its address, and the shardmasters may not know. */
  readonly move?: PendingMove
}

/** A replica's data directory. A machine has at most one per group that is not set aside. */
export type Directory = Pick<AssignedReplica, 'gid' | 'replica' | 'since'> & {
  /** The id of the machine that made it. Null if it is from before the conversion; `since` is 0. */
  readonly owner: string | null
  /** The record's epoch when it was made, raised to each `epochOf` its running replica. */
  readonly epoch: number
  readonly isSetAside: boolean
}

export type PlannedReplica = Pick<AssignedReplica, 'gid' | 'replica' | 'since' | 'portIndex'> & {
  /** Base URLs by replica id, with this machine's at `replica`. */
  readonly peers: readonly string[]
  /** Whether its directory must be created first. */
  readonly isNew: boolean
  /** Whether it was added to an existing group, and so must never bootstrap one. */
  readonly isLearner: boolean
}

/** To be carried out in the order of its fields, after ending every process that it does not list. */
export type MachinePlan<D extends Directory = Directory> = {
  readonly setAside: readonly D[]
  /** Directories that were set aside, and are to run again. */
  readonly bringBack: readonly D[]
  /** To be deleted, except for data that their replica has quarantined. */
  readonly remove: readonly D[]
  /** Ordered deleted, but from before a recovery: left to an operator, and no longer reported. */
  readonly keep: readonly D[]
  readonly replicas: readonly PlannedReplica[]
  readonly services: readonly Service[]
  /** Ports that have served and are now unused. Clients may still name them. */
  readonly forward: readonly Listener[]
}

export type PlanInputs<D extends Directory> = {
  readonly address: MachineAddress
  readonly directories: readonly D[]
  /** Whether the latest report got orders for which `isCurrent` holds. */
  readonly isConfirmed: boolean
  /** Whether any report since the agent's start has found no shardmaster to accept it. */
  readonly hasMissedLeader?: boolean
}

export function initialState(id: string, firstStart: FirstOrders | null): AgentState {
  const unassigned = { assignment: null, unlisted: [], refusal: null, served: [] }
  return { id, firstStart, founding: 'due', ...unassigned }
}

/** Whether the orders are an assignment for this machine that is no older than the saved one. */
export function isCurrent({ id, assignment }: AgentState, orders: Orders | null): boolean {
  if (orders?.type !== 'assigned') return false
  const { record } = orders.assignment
  return record.id === id && (assignment === null || !isOlder(record, assignment.record))
}

export function withOrders(state: AgentState, orders: Orders): AgentState {
  if (orders.type === 'unverified') return state
  const founding = state.founding === 'due' ? 'withheld' : state.founding
  if (orders.type === 'waiting') return { ...state, founding }
  if (orders.type === 'refused')
    return { ...state, founding, refusal: orders.reason, isOldVolume: false }
  if (!isCurrent(state, orders)) return state
  const { record } = orders.assignment
  const unlisted = assignedEntries(state).filter(
    old =>
      old.order === 'run' &&
      !record.replicas.some(one =>
        one.gid === old.gid
          ? one.since === old.since || one.order === 'run'
          : one.order === 'run' && portIndexOf(one) === portIndexOf(old),
      ),
  )
  // A group that has left is in no configuration, but runs until it has handed over its shards.
  const groups = { ...orders.assignment.groups }
  for (const { gid } of [...record.replicas, ...unlisted]) {
    const known = state.assignment?.groups[gid] ?? foundersOf(state, gid)
    if (!groups[gid]?.length && known !== undefined) groups[gid] = known
  }
  const assignment = { ...orders.assignment, groups }
  const refusal = record.state === 'retired' ? 'this machine is retired' : null
  const settled = { ...withRecordedPlace(state, record), firstStart: null, isOldVolume: false }
  return { ...settled, founding, assignment, unlisted, refusal }
}

export function planMachine<D extends Directory>(
  state: AgentState,
  { address, directories, isConfirmed, hasMissedLeader }: PlanInputs<D>,
): MachinePlan<D> {
  // The shardmasters see an original that this machine cannot reach. So its copy waits for their
  // word, unless they may need its replicas to give any.
  const isMoving = state.move !== undefined
  if (state.refusal !== null || (isMoving && !hasMissedLeader)) return IDLE
  const entries = entriesOf(state)
  const orderOf = (directory: D) => entries.find(one => belongsTo(directory, one, state))?.order
  const replicas = entries.flatMap((entry): PlannedReplica[] => {
    const { gid, replica, since, order, portIndex } = entry
    const isNew = !directories.some(directory => belongsTo(directory, entry, state))
    // Shardmasters that are founded again can have no confirmation (agent-refound.ts).
    const isOrdered = isConfirmed || (gid === 0 && entry.founders !== null)
    const mayCreate = state.assignment === null ? state.founding === 'due' : isOrdered
    if (order !== 'run' || (isNew && !mayCreate)) return []
    // No configuration corrects the --peers of a founder, so it waits for the new addresses.
    if (isMoving && gid !== 0 && entry.founders !== null) return []
    const isLearner = since > 0 && entry.founders === null
    const peers = peersOf(state, entry, address)
    return [{ gid, replica, since, isNew, isLearner, peers, ...(portIndex && { portIndex }) }]
  })
  // A directory without an order stays where it is, unless another replica needs its place.
  const mustLeave = (directory: D): boolean => {
    const order = orderOf(directory)
    return order === undefined ? replicas.some(({ gid }) => gid === directory.gid) : order !== 'run'
  }
  const aside = directories.filter(({ isSetAside }) => isSetAside)
  const doomed = isConfirmed ? aside.filter(directory => orderOf(directory) === 'delete') : []
  const epoch = state.assignment?.record.epoch ?? 0
  const isFirstStartOn = state.founding !== 'withheld' || replicas.length > 0
  const ordered =
    state.assignment?.record.services ?? (isFirstStartOn ? (state.firstStart?.services ?? []) : [])
  // A service tells itself from its other copies by their addresses in the orders.
  const services = isMoving ? [] : ordered
  const used = listenersOf({ replicas, services })
  return {
    setAside: directories.filter(directory => !directory.isSetAside && mustLeave(directory)),
    bringBack: aside.filter(directory => orderOf(directory) === 'run'),
    remove: doomed.filter(directory => directory.epoch >= epoch),
    keep: doomed.filter(directory => directory.epoch < epoch),
    replicas,
    services,
    forward: state.served.filter(listener => !used.includes(listener)),
  }
}

/** The state once the plan's directories exist. */
export function withPlanDone(state: AgentState, plan: MachinePlan): AgentState {
  const served = [...new Set([...state.served, ...listenersOf(plan)])]
  const isFounded = state.founding === 'due' && state.firstStart !== null
  return { ...state, served, founding: isFounded ? 'done' : state.founding }
}

/** The shardmasters' base URLs by replica id, as far as the agent knows them. */
export function shardmastersOf({ assignment, firstStart }: AgentState): readonly string[] {
  return assignment?.groups[0] ?? firstStart?.shardmasters ?? []
}

/** The backup for which the machine uses the bucket, if any, and whether it runs that backup. */
export function backupOrdersOf({ assignment, refusal }: AgentState): {
  readonly plan: BackupPlan | null
  readonly isHost: boolean
} {
  const plan = assignment?.preferences?.backup
  if (refusal !== null || plan?.pausedBy !== null) return { plan: null, isHost: false }
  return { plan, isHost: assignment?.runsBackup === true }
}

/** The process of a replica, which may be waiting for its restart. */
export type ReplicaProcess = Omit<ReportedReplica, 'state'> & { readonly isRunning: boolean }

export type ReportInputs = Omit<
  MachineReport,
  'id' | 'firstStart' | 'record' | 'retired' | 'preferences' | 'replicas' | 'movedFrom'
> & {
  readonly directories: readonly Directory[]
  readonly processes: readonly ReplicaProcess[]
}

export function buildReport(
  state: AgentState,
  { directories, processes, ...machine }: ReportInputs,
): MachineReport {
  const { id, firstStart: first, assignment } = state
  const withProcess = processes.map(
    ({ isRunning, ...replica }): ReportedReplica => ({
      ...replica,
      state: isRunning ? 'running' : 'stopped',
    }),
  )
  const withoutProcess = directories
    .filter(directory => isOwn(directory, state))
    .filter(directory => !processes.some(process => belongsTo(directory, process, state)))
    .map(
      ({ gid, replica, since, isSetAside }): ReportedReplica => ({
        ...{ gid, replica, since, uncleanExits: 0, observed: null },
        state: isSetAside ? 'set-aside' : 'stopped',
      }),
    )
  return {
    ...machine,
    id,
    firstStart: first && {
      replicas: first.replicas,
      services: first.services,
      replaces: first.replaces,
    },
    record: assignment?.record ?? null,
    retired: assignment?.retired ?? [],
    ...(assignment?.preferences && { preferences: assignment.preferences }),
    ...(state.move && { movedFrom: state.move.from }),
    replicas: [...withProcess, ...withoutProcess],
  }
}

const IDLE: MachinePlan<never> = {
  ...{ setAside: [], bringBack: [], remove: [], keep: [] },
  ...{ replicas: [], services: [], forward: [] },
}

function isOlder(one: MachineRecord, other: MachineRecord): boolean {
  return one.epoch === other.epoch ? one.revision < other.revision : one.epoch < other.epoch
}

function assignedEntries({ assignment, unlisted }: AgentState): readonly AssignedReplica[] {
  return [...(assignment?.record.replicas ?? []), ...unlisted]
}

function entriesOf(state: AgentState): readonly AssignedReplica[] {
  const first = state.firstStart?.replicas
  return first?.map(one => ({ ...one, since: 0, order: 'run' })) ?? assignedEntries(state)
}

function foundersOf(state: AgentState, gid: number): readonly string[] | undefined {
  return entriesOf(state).find(entry => entry.gid === gid)?.founders ?? undefined
}

function isOwn({ owner }: Directory, { id }: AgentState): boolean {
  return owner === null || owner === id
}

function belongsTo(
  directory: Directory,
  { gid, replica, since }: Pick<AssignedReplica, 'gid' | 'replica' | 'since'>,
  state: AgentState,
): boolean {
  const isSame = directory.gid === gid && directory.replica === replica && directory.since === since
  return isSame && isOwn(directory, state)
}

/** A replica that is being replaced finds its successor's URL at its own id. */
function peersOf(
  { assignment }: AgentState,
  entry: AssignedReplica,
  address: MachineAddress,
): readonly string[] {
  const { gid, replica, founders } = entry
  const own = urlAt(address, portIndexOf(entry))
  const known = founders ?? assignment?.groups[gid] ?? []
  return Array.from({ length: Math.max(known.length, replica + 1) }, (_, id) => {
    if (id === replica) return own
    return known[id] === own ? '' : (known[id] ?? '')
  })
}

function listenersOf(plan: Pick<MachinePlan, 'replicas' | 'services'>): readonly Listener[] {
  return [...plan.replicas.map(portIndexOf), ...plan.services]
}
