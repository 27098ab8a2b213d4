// What the HTTP side needs of the replica that runs in its process, and of the others. The host
// implements it; tests and the routes know only this.

import type { Address, ReplicaStatus } from './contract.ts'

/** Takes requests for this process's own replica. */
export interface Backend<Request, Reply> {
  /**
   * Calls `done` exactly once, or never when the process stops. A waiter with a deadline sets its
   * own timer and ignores what comes later: the outcome is then unknown.
   */
  submit(request: Request, done: (reply: Reply) => void): void
  /**
   * The refusal that names another replica or group, without a step of the replica. Null: submit it.
   * Only a hint: the replica that runs the request checks everything again.
   */
  redirect?(request: Request): Reply | null
  /** Ends soon, when the replica knows who leads after it. Null: it expects nobody. */
  readonly nextLeader?: Promise<void> | null
  status(): NodeStatus
}

/** `/v1/status`: the replica's, and what the process and its state machine add. */
export type NodeStatus = ReplicaStatus & {
  readonly kind: 'shardmaster' | 'shardkv'
  readonly cluster: string
  readonly version: string
  readonly commit: string
  readonly uptimeSeconds: number
  readonly storage: 'disk' | 'memory'
  /** How this node is connected to others; what exactly is the transport's. */
  readonly peers?: readonly Address[]
  /** Absent with storage in memory. */
  readonly disk?: DiskStatus
}

export type DiskStatus = {
  /** Only the reserve is left. */
  readonly isFull: boolean
  readonly availableBytes: number
  readonly reserveBytes: number
  /** Free pages in the store's file. */
  readonly reclaimableBytes: number
  readonly defrag: DefragStatus | null
  /** Quarantined directories that may hold acknowledged writes which the group has lost. */
  readonly lostWrites: readonly string[]
}

export type DefragStatus = { readonly beforeBytes: number } & (
  | { readonly state: 'running'; readonly copiedBytes?: number }
  | { readonly state: 'done'; readonly afterBytes: number }
  | { readonly state: 'failed'; readonly error: string }
)

/** Sends one request to another replica, which runs it itself or refuses; it never passes it on. */
export interface PeerCaller<Request, Reply> {
  /** Resolves to `{ type: 'unreachable', isDefinite }` where no reply came in time. */
  call(
    target: Address | { readonly url: string },
    request: Request,
    timeoutMs: number,
  ): Promise<Reply | Unreachable>
}

/** `isDefinite`: the request certainly never left this process. */
export type Unreachable = { readonly type: 'unreachable'; readonly isDefinite: boolean }
