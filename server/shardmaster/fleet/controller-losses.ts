// Decides when a replica is lost. A voter is lost once neither its agent nor its group's leader has
// seen it for `repair after`, so a machine that is cut off from the shardmasters alone keeps its
// replicas. A learner is also lost if its copy makes no progress.

import type { Round } from './controller-round.ts'
import { type Group, RESPONSIVE_MICROS, type Seat } from './controller-survey.ts'

/** The least time for which a learner may make no progress, µs. Opening a large store takes long. */
const STALL_MICROS_MIN = 30_000_000
/** A learner this close to its leader should be promoted, so following the log is no progress. */
const NEAR_SLOTS = 1_000

export type Loss = {
  /** `down`: not seen, but not yet for `repair after`. */
  readonly state: 'alive' | 'down' | 'lost' | 'stalled'
  /** µs until a replica that is down counts as lost. */
  readonly remaining: number
}

/** Must be called for every seat in every round, since it keeps the timers. */
export function lossOf(round: Round, group: Group, seat: Seat): Loss {
  const { gid, leader } = group
  const key = `${gid}/${seat.replica} ${seat.machineId}`
  // A new leader counts every voter as responding at first.
  const isLeaderSure =
    leader !== null && round.heldFor(`leads ${gid}/${leader.replica}`) > RESPONSIVE_MICROS
  const seenAt = round.remember(
    `seen ${key}`,
    Math.max(
      round.recall<number>(`seen ${key}`) ?? round.now,
      seat.observed === null ? 0 : (seat.machine?.heardAt ?? 0),
      isLeaderSure && seat.isResponding ? leader.heardAt : 0,
    ),
  )
  if (seat.observed === null && !seat.isResponding) {
    const remaining = Math.max(0, seenAt + round.repairAfter - round.now)
    return { state: remaining > 0 || seat.machine?.isDrained === true ? 'down' : 'lost', remaining }
  }
  if (seat.isVoter || seat.observed === null || leader === null || !round.isCurrent(group)) {
    return { state: 'alive', remaining: 0 }
  }
  const { decided, receivedBytes } = seat.observed
  const progress = `${receivedBytes} ${leader.decided - decided > NEAR_SLOTS ? decided : 'near'}`
  const idleFor = round.heldFor(`copy ${key} ${progress}`)
  const isStalled = idleFor >= Math.max(round.repairAfter, STALL_MICROS_MIN)
  return { state: isStalled ? 'stalled' : 'alive', remaining: 0 }
}
