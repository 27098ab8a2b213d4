// Decides whether this replica may continue alone in a forced recovery. The replica first checks
// for signs of a live majority, then has the shardmasters decide. This file uses no clock or I/O,
// so that the simulation can run it.

import { isRecord } from '../base/json.ts'
import type { ReplicaStatus } from '../base/status.ts'
import type { RecoveryTicket } from '../paxos/forced-recovery.ts'
import { ticketOf } from '../shardkv/recovery/ticket.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../shardmaster/operation.ts'
import { RETRY_HINT } from '../shardmaster/recovery/guard.ts'

/** Sends a request to the shardmasters' leader. Resolves to null if no reply came. */
export type CallShardmasters = (request: ShardmasterRequest) => Promise<ShardmasterReply | null>

export type RecoveryRequest = {
  readonly status: ReplicaStatus
  /** The other voters of the group that this replica is connected to. */
  readonly reached: readonly number[]
  /** The id of the group's log as the operator saw it, which makes retries safe. */
  readonly formation: string
  readonly isDryRun: boolean
  readonly actor: string
  readonly reason: string
  /** A client id that is used for nothing else. */
  readonly client: string
}

export type RecoveryDecision =
  /**
   * The recovery may proceed. The ticket is the shardmasters' record of that decision. It is null
   * for a dry run, and for a recovery of the shardmasters.
   */
  | { readonly type: 'granted'; readonly ticket: RecoveryTicket | null }
  | { readonly type: 'refused'; readonly detail: string }
  /** The shardmasters did not reply. If `isDefinite`, they certainly decided nothing. */
  | { readonly type: 'unreachable'; readonly isDefinite: boolean }

/** A leader that was in contact within this time still counts as alive. */
const SILENT_MICROS = 5_000_000
const WITHOUT_TICKET = { type: 'granted', ticket: null } as const

export async function requestRecovery(
  request: RecoveryRequest,
  call: CallShardmasters,
): Promise<RecoveryDecision> {
  const detail = localObjection(request)
  if (detail !== null) return { type: 'refused', detail }
  const { status, formation, isDryRun, actor, reason, client } = request
  const { gid, replica } = status
  if (gid === 0) return WITHOUT_TICKET
  // If this read gets no reply, the shardmasters have certainly decided nothing.
  const cluster = await call({ type: 'upgrade' })
  if (cluster?.type !== 'upgrade') return { type: 'unreachable', isDefinite: true }
  const change = { op: 'recover', gid, replica, formation } as const
  const session = { client, number: 1, acked: 0 }
  const reply = await call(
    isDryRun
      ? { type: 'plan', change }
      : { type: 'change', change, actor, reason, ifConfig: null, session },
  )
  if (reply?.type === 'plan') return WITHOUT_TICKET
  if (reply?.type === 'config') return { type: 'granted', ticket: ticketOf(reply.config) }
  if (reply?.type !== 'refused') return { type: 'unreachable', isDefinite: isDryRun }
  return { type: 'refused', detail: reply.detail }
}

function localObjection({ status, reached, formation }: RecoveryRequest): string | null {
  const { role, leader, leaderSilentMicros, replica, members, machine } = status
  if (formation !== status.formation) return 'the formation of its group has changed'
  // An earlier recovery decision has fenced off this log: it serves nothing even with a majority.
  if (isRecord(machine.recovery) && machine.recovery.isFenced === true) return null
  const reachable = new Set(role === 'stranger' ? reached : [replica, ...reached])
  if (members.filter(member => reachable.has(member.replica)).length * 2 > members.length) {
    return `it reaches a majority of its group: nothing is lost; ${RETRY_HINT}`
  }
  const isLed = role === 'leader' || (leader !== null && (leaderSilentMicros ?? 0) < SILENT_MICROS)
  return isLed ? `its group has a leader: nothing is lost; ${RETRY_HINT}` : null
}
