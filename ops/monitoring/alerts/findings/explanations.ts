// Builds the text of findings that need more data than their alert's own series.

import { plural } from '../../../cluster-state/format.ts'
import { machineOf, SCRAPE_TIMEOUT_MS, type Target } from '../scrape.ts'
import type { Evidence, Observation } from './evidence.ts'
import type { Finding } from './verdict.ts'

/** Overrides the fields rendered from the alert's templates. */
export type Explanation = Partial<
  Pick<Finding, 'text' | 'action' | 'href' | 'nodes' | 'impact' | 'unreachableMachine'>
>

/** A former leader that responded for longer after the change did not fail as the leader. */
const FAILOVER_SECONDS_MAX = 3
const NAMES_LISTED = 5
const GROUPS_LISTED = 5

export function replicaDown(evidence: Evidence): Explanation {
  if (hasNoVote(evidence)) {
    return {
      text: `${evidence.process} does not respond, and has no vote: it is new, or a recovery has given it up.`,
      action: evidence.isManaged
        ? 'Leave it to its agent and the controller; shardctl machine list shows what they do.'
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
export function hasNoVote(evidence: Evidence): boolean {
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
  const [silence] = evidence.ofGroup('followers', { replica, peer })
  if (!age || !silence || age.value - silence.value > FAILOVER_SECONDS_MAX) return ''
  // It may have handed over just before it stopped, so the sentence does not say which came first.
  return ` It was the leader until ${evidence.nameOf(replica)} took over.`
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
  // During a move, the configuration does not say how many shards the group holds.
  const held = observation.details('unsettledGroups').length > 0 ? 'keys' : shards
  const loss = gid === 0 ? 'the configuration cannot be changed' : `its ${held} cannot be served`
  const isRecovered = observation.details('recovered').length > 0
  const except =
    isDead || isRecovered || hasNonVoters(evidence)
      ? ', except any that a recovery has given up'
      : ''
  const start =
    down.length > 0
      ? `Start ${namesOf(down)} again${except}.`
      : 'Check that the replicas reach each other and have their data.'
  const action =
    adviceWithoutLoss(evidence) ??
    `${deadMachinesText(evidence)}${start} If the disks are lost, run shardctl recover ${gid}.`
  return { nodes, text: `${group} ${state}, and ${loss}.`, action }
}

/** The advice if the replicas are only slow or still starting, so that a recovery would do harm. */
function adviceWithoutLoss(evidence: Evidence): string | null {
  if (areOnlySlow(evidence))
    return `${namesOf(evidence.down)} timed out on machines that respond: check for overload, a suspended process or a blocked port.`
  if (evidence.observation.details('firstStart').length > 0)
    return 'No node that responds has data yet. If the cluster is new, wait until all have started; otherwise check that its data is mounted.'
  if (!mayBeBooting(evidence)) return null
  return `Every replica that responds has just started, so ${namesOf(evidence.down)} may still be starting: check again in a minute.`
}

/** After a reboot of all machines, the replicas that are back first have seen no leader yet. */
function mayBeBooting(evidence: Evidence): boolean {
  const isRecent = evidence.observation.details('recentStart').length > 0
  return isRecent && evidence.down.length > 0 && evidence.ofGroup('ledSinceStart').length === 0
}

/** A stopped replica on a running machine would refuse the connection instead of timing out. */
function areOnlySlow({ down, observation }: Evidence): boolean {
  const running = new Set(observation.targets.filter(({ type }) => type === 'up').map(machineOf))
  return down.length > 0 && down.every(one => one.type === 'timeout' && running.has(machineOf(one)))
}

/** Names the machines of the missing replicas on which nothing else responds either. */
function deadMachinesText({ down, observation }: Evidence): string {
  const dead = [...new Set(down.map(machineOf))].filter(machine => {
    const processes = observation.targets.filter(one => machineOf(one) === machine)
    return (
      processes.some(one => !down.includes(one)) && processes.every(({ type }) => type !== 'up')
    )
  })
  return dead.length === 0 ? '' : `Nothing responds on ${dead.join(', ')}. `
}

export function starting({ observation, isManaged }: Evidence): Explanation {
  const missing = observation.targets.filter(one => one.role === 'shardmaster' && one.type !== 'up')
  if (missing.length === 0) return { action: firstGroupAdvice(isManaged) }
  return {
    action: `It waits for ${namesOf(missing)}. If the cluster is not new, check that its data is mounted.`,
  }
}

export function firstGroupAdvice(isManaged: boolean): string {
  return isManaged
    ? 'Run shardctl machine list to see what the first groups wait for.'
    : 'Add one with shardctl join.'
}

export function certificateExpired({ observation: { details, targets } }: Evidence): Explanation {
  const expired = details('expiredCertificates').map(({ labels }) => labels)
  const ids = new Set(expired.map(({ role, group, replica }) => `${role} ${group} ${replica}`))
  const affected = targets.filter(({ role, gid, replica }) => ids.has(`${role} ${gid} ${replica}`))
  if (affected.length === 0) return {}
  if (expired.some(({ certificate }) => certificate === 'ca')) {
    return {
      text: 'The CA has expired, so no client or peer can connect.',
      action:
        'Replace it with shardglass secret --rotate and --files-only, or renew --tls-dir. Give the new ca.crt to all clients.',
    }
  }
  const running = targets.filter(
    ({ role, type }) => role !== 'dashboard' && (type === 'up' || type === 'denied'),
  )
  if (affected.length >= running.length)
    return { text: 'The certificates have expired, so no client or peer can connect.' }
  return {
    // Clients fail over from a single machine.
    impact: new Set(affected.map(machineOf)).size > 1 ? 'failing' : 'slow',
    text: `The certificate has expired on ${namesOf(affected)}, so nobody can connect there.`,
  }
}

export function probeFailing(evidence: Evidence): Explanation {
  if (evidence.gid !== 0) return {}
  const duration = evidence.render('{{ $value | humanizeDuration }}')
  return { text: `Reads through the shardmasters have been failing for ${duration}.` }
}

export function controllerBlocked({ series: { labels, value } }: Evidence): Explanation {
  if (labels.purpose !== 'repair') return {}
  return { text: `Repair is blocked in ${plural(value, 'case')}.` }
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
  return (
    moveAwaitsSpace(observation) ?? {
      text: `The move of shards${sideOf('out', 'from')}${sideOf('in', 'to')} is stuck: no data is arriving.`,
    }
  )
}

function moveAwaitsSpace({ details, targets }: Observation): Explanation | null {
  for (const { labels } of details('movingShards')) {
    const { group, direction } = labels
    const ids = details('tightDisks')
      .filter(one => one.labels.group === group)
      .map(one => Number(one.labels.replica))
    const tight = targets.filter(one => one.gid === Number(group) && ids.includes(one.replica))
    if (direction !== 'in' || tight.length === 0) continue
    return {
      text: `The move of shards to group ${group} waits for disk space on ${namesOf(tight)}.`,
      action: `Free or add space there, or run shardctl cancel --to ${group}.`,
    }
  }
  return null
}

function namesOf(targets: readonly Target[]): string {
  return namesText(targets.map(({ name }) => name))
}

/** Lists the first few names, and counts the rest. */
export function namesText(names: readonly string[]): string {
  const rest = names.length > NAMES_LISTED ? ` and ${names.length - NAMES_LISTED} more` : ''
  return names.slice(0, NAMES_LISTED).join(', ') + rest
}
