// The machines of a cluster, as the shardmasters' log keeps them from cluster version 4 on. Start
// here to read this folder.
//
//   agent ── report, every second ──▶ shardmasters' leader ──▶ controller
//         ◀── orders ───────────────  registry ◀── steps, through the log ──┘
//
// The registry lies outside the configurations, which name only the machine of each seat. Which
// machines respond is the leader's soft state, and never enters the log.

export const SERVICES = ['archive', 'dashboard'] as const
export type Service = (typeof SERVICES)[number]

/** Where a machine is. Its folder holds this. */
export type MachineAddress = {
  /** What operators call it. The host, unless several machines share one. */
  readonly name: string
  /** A host name or an IP address, without brackets. */
  readonly host: string
  /** All of its ports derive from this one (ports.ts). */
  readonly basePort: number
  /** Machines that may fail together share a zone. '' if none was given. */
  readonly zone: string
}

/**
 * A replica on a machine. Absence is never an order: an entry goes from `run` through `stop` to
 * `delete`, and leaves the registry once the agent has reported that its data is gone.
 */
export type AssignedReplica = {
  /** 0 is the shardmaster group. */
  readonly gid: number
  readonly replica: number
  /**
   * The registry's revision when the entry was made; 0 for a replica from the machine's first
   * start. With `gid` it identifies the directory, since a group may come back to a machine.
   */
  readonly since: number
  /** `stop` also sets the directory aside. A machine has at most one `run` entry per group. */
  readonly order: 'run' | 'stop' | 'delete'
  /** Base URLs by replica id of a group that has not joined yet; null once it has. */
  readonly founders: readonly string[] | null
  /** Its port is base + 100 + this. Present exactly if `gid` is above 99 (ports.ts). */
  readonly portIndex?: number
}

export type MachineState = 'active' | 'decommissioning' | 'retired'

export type MachineRecord = MachineAddress & {
  /**
   * 16 hex digits, chosen at random at the first start and kept with the data. A machine that has
   * lost its disk gets a second record under the same name.
   */
  readonly id: string
  readonly state: MachineState
  /** Whether the controller moves replicas here to spread and even out. Repair uses any machine. */
  readonly isFilled: boolean
  /** The id of the machine that should take over its replicas, if one was named. */
  readonly successor: string | null
  /** Repair leaves its replicas alone until this wall time, in ms since 1970; 0 if not drained. */
  readonly drainedUntil: number
  readonly replicas: readonly AssignedReplica[]
  readonly services: readonly Service[]
  /** The configuration's epoch and the registry's revision at its last change. The newest wins. */
  readonly epoch: number
  readonly revision: number
}

/** A machine that may not join under a new id (bars.ts). */
export type Bar = Pick<MachineAddress, 'name' | 'host'>

export type Registry = {
  /** Rises with every change. */
  readonly revision: number
  /** Ordered by id. */
  readonly machines: readonly MachineRecord[]
  readonly repairAfterMs: number
  /** Who or what has paused the controller, as a phrase; null while it runs. */
  readonly pausedBy: string | null
  /** The highest group id that was ever assigned. Group ids are not used twice. */
  readonly lastGid: number
}

export const REPAIR_AFTER_MS = 300_000
