// Builds the text of findings that need more data than their alert's own series.

import { periodText } from '../../server/base/duration.ts'
import { durationText, plural } from '../views/format.ts'
import { type Detail, Evidence, type Observation } from './evidence.ts'
import { SCRAPE_TIMEOUT_MS, type Target } from './scrape.ts'
import type { Finding } from './verdict.ts'

/** Overrides the fields rendered from the alert's templates. */
export type Explanation = Partial<Pick<Finding, 'text' | 'action' | 'nodes' | 'impact'>>

/** A leader change longer ago than this is unrelated to the present failure. */
const FAILOVER_SECONDS_MAX = 600
const GROUPS_LISTED = 5

export function replicaDown(evidence: Evidence): Explanation {
  if (hasNoVote(evidence)) {
    return {
      text: `${evidence.process} does not respond, and has no vote: it is new, or a recovery has given it up.`,
      action: evidence.isManaged
        ? 'Leave it to its agent and the controller; shardctl machines shows what they do.'
        : 'Replace it, or start it with an empty directory; never with one from before a recovery.',
    }
  }
  const isLast = evidence.ofGroup('failuresTolerated')[0]?.value === 0
  const stopped = evidence.gid === 0 ? 'them' : 'it'
  const margin = isLast ? `, leaving no margin: one more failure stops ${stopped}` : ''
  const text = `${evidence.process} does not respond${margin}.${failoverText(evidence)}`
  if (evidence.target?.type !== 'timeout') return { text }
  const action = `It timed out after ${SCRAPE_TIMEOUT_MS / 1000} s: check its machine and network, and whether it is suspended.`
  return { text, action }
}

/** The configuration lists more replicas than vote, and the leader does not count this one. */
function hasNoVote(evidence: Evidence): boolean {
  const peer = String(evidence.target?.replica)
  const isLed = evidence.ofGroup('leaders').length > 0
  return isLed && hasNonVoters(evidence) && evidence.ofGroup('followers', { peer }).length === 0
}

function hasNonVoters(evidence: Evidence): boolean {
  const { length } = evidence.replicas
  return (evidence.ofGroup('members')[0]?.value ?? length) < length
}

function failoverText(evidence: Evidence): string {
  const replica = evidence.ofGroup('leaders')[0]?.labels.replica ?? ''
  const peer = String(evidence.target?.replica)
  const [age] = evidence.ofGroup('formerLeaders', { replica, peer })
  if (age === undefined || age.value > FAILOVER_SECONDS_MAX) return ''
  return ` It was the leader; ${evidence.nameOf(replica)} took over ${durationText(age.value * 1e6)} ago.`
}

export function quorumLost(evidence: Evidence): Explanation {
  const { gid, group, down, replicas, observation } = evidence
  const nodes = down.map(({ url }) => url)
  const assigned = evidence.ofGroup('assignedShards')[0]?.value
  const shards = assigned === undefined ? 'keys' : plural(assigned, 'shard')
  const isDead = down.length === replicas.length
  if (isDead && gid !== 0 && assigned && observation.details('unservedShards')[0]?.value === 0) {
    return {
      nodes,
      text: `${group} does not respond, so the move of its ${shards} is stuck; other groups still serve them.`,
      action: `Start ${namesOf(down)}, correct the addresses, or run shardctl cancel --to ${gid}.`,
    }
  }
  const up = replicas.length - down.length
  const voters = evidence.ofGroup('voters')[0]?.value ?? 0
  const count = `${up} of ${replicas.length} replicas are up${voters < up ? `, ${voters} with a vote` : ''}`
  const [is, has] = gid === 0 ? ['are', 'have'] : ['is', 'has']
  const state = isDead ? `${is} down: no replica responds` : `${has} lost quorum: ${count}`
  const loss = gid === 0 ? 'the configuration cannot be changed' : `its ${shards} cannot be served`
  const except = isDead || hasNonVoters(evidence) ? ', except any that a recovery has given up' : ''
  const start =
    down.length > 0
      ? `Start ${namesOf(down)} again${except}.`
      : 'Check that the replicas reach each other and have their data.'
  const action = `${start} If the disks are lost, run shardctl recover ${gid}.`
  return { nodes, text: `${group} ${state}, and ${loss}.`, action }
}

export function machineSilent({ series, observation }: Evidence): Explanation {
  const holds = (detail: Detail): boolean => observation.details(detail).length > 0
  // The learner of a running repair also has no vote, and is down until it has started.
  if (!holds('runningRepairs') && mayHaveRecovered(observation)) {
    const resume = holds('paused') ? ', run shardctl repair resume,' : ''
    return {
      action: `If a recovery has given it up, keep it switched off: add a machine${resume} and decommission this one.`,
    }
  }
  if (holds('paused'))
    return { action: 'The controller is paused: start the machine, or run shardctl repair resume.' }
  if (holds('standstill'))
    return { action: 'The controller stands still, and repairs nothing: start the machine.' }
  if (series.value > 0) {
    const delay = periodText(Math.ceil(series.value) * 1000)
    return { action: `Repair begins in ${delay}, unless you start the machine before.` }
  }
  if (holds('blockedRepairs'))
    return { action: 'Repair is blocked: start it, or add a machine; shardctl machines says why.' }
  return { action: 'The controller is repairing it; follow that with shardctl machines.' }
}

/** Whether some replica is down and has no vote, as a forced recovery leaves all but one. */
function mayHaveRecovered(observation: Observation): boolean {
  return observation.targets.some(({ type, role, gid, replica }) => {
    const labels = { role, group: String(gid), replica: String(replica) }
    return type !== 'up' && hasNoVote(new Evidence({ labels, value: 0 }, observation))
  })
}

export function controllerBlocked({ series: { labels, value } }: Evidence): Explanation {
  if (labels.purpose !== 'repair') return {}
  return { text: `Repair is blocked in ${plural(value, 'case')}.` }
}

export function diskFull(evidence: Evidence): Explanation {
  const { group, gid, replicas } = evidence
  const ids = evidence.ofGroup('fullDisks').map(({ labels }) => Number(labels.replica))
  const full = replicas.filter(({ replica }) => ids.includes(replica))
  if (full.length === 0)
    return { text: `${evidence.process}: its disk was full in the last 5 minutes.` }
  const isRefusing = gid !== 0 && 2 * full.length >= replicas.length
  const effect = isRefusing ? ', so writes that add data are refused' : ''
  return {
    text: `${group}: the disk is full on ${namesOf(full)}${effect}.`,
    impact: isRefusing ? 'failing' : 'none',
  }
}

/** Clients feel a stalling replica if it leads, or if the quorum needs it. */
export function stalledReplica(evidence: Evidence): Explanation {
  const isLeader =
    evidence.ofGroup('leaders', { replica: `${evidence.target?.replica}` }).length > 0
  const isNeeded = evidence.ofGroup('failuresTolerated')[0]?.value === 0
  return evidence.gid !== 0 && (isLeader || isNeeded) ? { impact: 'slow' } : {}
}

export function handoffStuck({ observation }: Evidence): Explanation {
  const sideOf = (direction: string, word: string): string => {
    const moving = observation
      .details('movingShards')
      .filter(one => one.labels.direction === direction)
    const gids = moving.map(({ labels }) => labels.group)
    if (gids.length > GROUPS_LISTED) return ` ${word} ${gids.length} groups`
    return gids.length === 0 ? '' : ` ${word} group${gids.length > 1 ? 's' : ''} ${gids.join(', ')}`
  }
  return {
    text: `The move of shards${sideOf('out', 'from')}${sideOf('in', 'to')} is stuck: no data is arriving.`,
  }
}

function namesOf(targets: readonly Target[]): string {
  return targets.map(({ name }) => name).join(', ')
}
