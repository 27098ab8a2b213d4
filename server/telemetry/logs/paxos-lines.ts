// Log lines for Paxos events: elections, leaders, membership and catch-up. Events of single writes
// are not logged.

import { unreachable } from '../../base/assert.ts'
import { PEER_START_MS } from '../../base/limits.ts'
import { formatBallot } from '../../paxos/ballot.ts'
import type { PaxosEvent, StepDownReason } from '../../paxos/event.ts'
import { debug, error, info, type Line, ms, warn } from './line.ts'

type Of<Type extends PaxosEvent['type']> = Extract<PaxosEvent, { type: Type }>

/** Consecutive elections that time out before a warning is logged. */
const TIMEOUTS_MIN = 3
const TIMEOUTS_LOG_MICROS = 60e6
/** A catch-up after a shorter lag is logged only at `debug`: reordered messages can cause it. */
const BEHIND_MICROS = 1e6

const STEPPED_DOWN: Readonly<Record<StepDownReason, Line>> = {
  ballot: info('stepped down: another replica was elected'),
  members: info('stepped down: seeking re-election under the new membership'),
  handedOver: info('stepped down: transferred leadership'),
  noQuorum: warn('stepped down: lost contact with the majority'),
  unreachable: warn('stepped down: peers respond, but cannot connect to this node'),
  slowDisk: warn('stepped down: disk writes stalled'),
}

const OUTDATED = error('the group was recovered without this replica: resynchronizing')

export class PaxosLines {
  private readonly self: { readonly replica: number; readonly incarnation: string }
  /** The elections that have timed out since the last leader change. */
  private timeouts = 0
  /** When the timeouts were last logged, in µs. */
  private timeoutsLoggedAt = Number.NEGATIVE_INFINITY
  /** Until this time in µs, peers may still be starting, so failed elections are expected. */
  private startsUntil = Number.NEGATIVE_INFINITY

  constructor(self: { readonly replica: number; readonly incarnation: string }) {
    this.self = self
  }

  /** The log line for an event at `now` (µs), or null if the event is not logged. */
  of(event: PaxosEvent, now: number): Line | null {
    switch (event.type) {
      case 'applied':
      case 'slotDecided':
      case 'slotAbandoned':
      case 'acceptedLate':
      case 'acceptAnswered':
      case 'readsConfirmed':
      case 'refused':
      case 'rejected':
      case 'resent':
      case 'trimmed':
        return null
      case 'recovered':
        this.startsUntil = now + PEER_START_MS * 1_000
        return this.onRecovered(event)
      case 'ready':
        return info('ready to serve requests')
      case 'formed': {
        const { members } = event.formation
        const isFounder = members.some(one => one.incarnation === this.self.incarnation)
        const text = isFounder
          ? 'bootstrapped the group'
          : 'found the group, and follows as a learner'
        return info(text, { members: members.length })
      }
      case 'outdated':
        return OUTDATED
      case 'learnerRefused':
        return onRefusedLearner(event)
      case 'membersChanged':
        return this.onMembers(event)
      case 'suspected':
        return onSuspected(event, now)
      case 'electionStarted':
        return debug('starting an election', { ballot: formatBallot(event.ballot) })
      case 'electionWon':
        return onWon(event, now)
      case 'electionLost':
        return this.onLost(event, now)
      case 'leaderChanged':
        return this.onLeader(event)
      case 'steppedDown': {
        const { level, text } = STEPPED_DOWN[event.reason]
        const ballot = formatBallot(event.ballot)
        return { level, text, fields: { ballot, reason: event.reason } }
      }
      case 'caughtUp':
        return onCaughtUp(event, now)
      case 'snapshotSent':
        return info('sent a snapshot', { to: event.to, ...sizeOf(event, now) })
      case 'snapshotInstalled':
        return info('installed a snapshot', { from: event.replica, ...sizeOf(event, now) })
      default:
        return unreachable(event)
    }
  }

  private onMembers({ formation: { members } }: Of<'membersChanged'>): Line {
    const isMember = members.some(one => one.incarnation === this.self.incarnation)
    return info('membership changed', { members: members.length, isMember })
  }

  private onRecovered({ formation, applied, decided }: Of<'recovered'>): Line {
    if (formation === null) return info('new replica: waiting for all peers to bootstrap the group')
    const { replica, incarnation } = this.self
    const known = formation.members.find(member => member.replica === replica)
    if (known?.incarnation === incarnation)
      return info('recovered state from disk', { applied, decided })
    if (known === undefined) return info('not a voting member: running as a learner')
    return warn('cannot vote: the data of its previous incarnation was lost')
  }

  private onLost({ ballot, reason }: Of<'electionLost'>, now: number): Line {
    const fields = { ballot: formatBallot(ballot), reason }
    if (reason === 'timeout') this.timeouts += 1
    const isEarly = this.timeouts < TIMEOUTS_MIN || now < this.startsUntil
    if (isEarly || now - this.timeoutsLoggedAt < TIMEOUTS_LOG_MICROS) {
      return debug('lost the election', fields)
    }
    this.timeoutsLoggedAt = now
    return warn('cannot elect a leader: no majority is reachable', fields)
  }

  private onLeader({ leader, ballot }: Of<'leaderChanged'>): Line | null {
    this.timeouts = 0
    this.timeoutsLoggedAt = Number.NEGATIVE_INFINITY
    this.startsUntil = Number.NEGATIVE_INFINITY
    if (leader === this.self.replica || leader === null) return null
    return info('leader changed', { leader, ballot: formatBallot(ballot) })
  }
}

function onRefusedLearner({ replica, incarnation, machine, seat }: Of<'learnerRefused'>): Line {
  const machines = { machine: machine || 'unmanaged', seat: seat || 'unmanaged' }
  const text = 'not promoting a learner: its seat belongs to another machine'
  return warn(text, { learner: replica, incarnation, ...machines })
}

function onSuspected({ leader, heardAt }: Of<'suspected'>, now: number): Line {
  const fields = { leader: leader.replica }
  if (heardAt === Number.NEGATIVE_INFINITY)
    return info('leader is stepping down: election needed', fields)
  return info('leader timed out: election needed', { ...fields, silentMs: ms(now - heardAt) })
}

function onWon({ ballot, startedAt, inherited }: Of<'electionWon'>, now: number): Line {
  const fields = { ballot: formatBallot(ballot), ms: ms(now - startedAt), inherited }
  return info('elected leader', fields)
}

function onCaughtUp(event: Of<'caughtUp'>, now: number): Line | null {
  const { from, to, replica, behindSince, isLevel } = event
  const behind = now - behindSince
  if (!isLevel) return null
  const fields = { from: replica, slots: to - from + 1, behindMs: ms(behind) }
  return behind < BEHIND_MICROS ? debug('caught up', fields) : info('caught up', fields)
}

function sizeOf(event: Of<'snapshotSent' | 'snapshotInstalled'>, now: number) {
  const { slot, keys, bytes, startedAt } = event
  return { slot, ...(keys !== undefined && { keys }), bytes, ms: ms(now - startedAt) }
}
