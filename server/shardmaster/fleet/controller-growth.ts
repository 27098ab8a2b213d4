// Grows a group of one or two replicas to three, once the cluster has the machines (growth.ts).
//
// Two voters stop when either fails, so a group grows only if it can reach three, and gets all of
// its learners in one step. Its leader still promotes them one at a time (paxos/promotion.ts).

import { assert } from '../../base/assert.ts'
import { withReplica } from '../members/member-changes.ts'
import { isSteady } from './controller-balance.ts'
import { freeId, machineIdsOf } from './controller-move.ts'
import type { Round } from './controller-round.ts'
import { type Group, groupName, isAtFullStrength, type Machine } from './controller-survey.ts'
import { countActive, GROUP_SIZE } from './growth.ts'
import { whyNoMachine } from './placement.ts'
import { processName, urlAt } from './ports.ts'

export function grow(round: Round): void {
  const { growth, registry } = round.inputs
  const small = [...round.survey.groups.values()].filter(
    ({ gid, seats, isManaged, hasLeft }) =>
      growth?.[gid] === true && seats.length < GROUP_SIZE && isManaged && !hasLeft,
  )
  if (small.length === 0 || countActive(registry.machines) < GROUP_SIZE) return
  const steady = new Set(round.placement.machines.filter(machine => isSteady(round, machine)))
  for (const group of small) {
    // Otherwise a repair is under way, and reports itself.
    const isWell =
      !round.changed.has(group.gid) && round.isCurrent(group) && isAtFullStrength(group)
    if (isWell) growGroup(round, group, steady)
  }
}

function growGroup(round: Round, group: Group, steady: ReadonlySet<Machine>): void {
  const { gid, seats } = group
  const cause = `${groupName(gid)} has ${seats.length} of ${GROUP_SIZE} replicas`
  const targets = targetsFor(round, group)
  if (typeof targets === 'string') {
    const isShort = round.placement.machines.length < GROUP_SIZE
    const why = isShort ? `fewer than ${GROUP_SIZE} machines respond and are not drained` : targets
    return round.report(isShort ? 'waiting' : 'blocked', 'repair', gid, `${cause}, but ${why}`)
  }
  const busy = targets.find(target => target.isReceiving || !steady.has(target))
  if (busy === undefined) return addLearners(round, group, targets, cause)
  const why = busy.isReceiving ? 'is receiving another replica' : 'must first stay up for a while'
  round.report('waiting', 'repair', gid, `${cause}; ${busy.record.name} ${why}`)
}

/** A machine for each missing replica, or why there are too few. */
function targetsFor({ placement }: Round, group: Group): readonly Machine[] | string {
  const { gid, portIndex, seats, leader } = group
  const present = seats.flatMap(({ machine }) => machine ?? [])
  const targets: Machine[] = []
  while (seats.length + targets.length < GROUP_SIZE) {
    const need = { gid, portIndex, bytes: leader?.bytes ?? 0, staying: [...present, ...targets] }
    const target = placement.choose(need)
    if (target === null) return whyNoMachine(placement, need)
    targets.push(target)
  }
  return targets
}

function addLearners(round: Round, group: Group, targets: readonly Machine[], cause: string): void {
  const { gid, portIndex } = group
  assert(portIndex !== null, 'a group whose leader an agent reports has a port', gid)
  assert(group.seats.length + targets.length === GROUP_SIZE, 'a group grows to three at once', gid)
  let { servers } = group
  let seats = machineIdsOf(group)
  for (const target of targets) {
    const replica = freeId(round, { ...group, servers })
    assert(replica !== undefined, 'a small group at full strength has a free replica id', gid)
    assert(!seats.includes(target.record.id), 'a machine has one seat in a group', gid)
    servers = withReplica(servers, replica, urlAt(target.record, portIndex))
    seats = withReplica(seats, replica, target.record.id)
    target.load += 1
    target.isReceiving = true
  }
  const names = targets.map(({ record }) => processName(gid, record.name)).join(' and ')
  round.take({ op: 'place', gid, servers, seats }, 'repair', `${cause}, so it gets ${names}`)
  round.remember(`purpose ${gid}`, 'repair')
}
