// Stops and deletes replicas that no group needs, and retires machines. Every step rests on what a
// group has confirmed, never on silence.
//
//   run ── its group confirms that the removal is durable ──▶ stop
//       ── its group is at full strength ──▶ delete ── the agent reports it gone ──▶ forgotten

import { assert } from '../../base/assert.ts'
import { isDurableOnMajority } from '../members/member-changes.ts'
import { foundersOf } from './controller-groups.ts'
import type { Round } from './controller-round.ts'
import {
  type Entry,
  type Group,
  groupName,
  isAtFullStrength,
  leaderAmong,
  type Machine,
  observationOf,
  otherDiskOf,
} from './controller-survey.ts'
import { processName } from './ports.ts'

/** A second report must confirm a removal this much later, as a promotion may be under way, µs. */
const CONFIRM_MICROS = 1_000_000

const DEEDS = {
  stop: 'it is stopped and its data is set aside',
  delete: 'its data is deleted',
  forget: 'it is removed from the registry',
} as const

/** `mayDelete` is false while the controller stands still. */
export function cleanUp(round: Round, mayDelete: boolean): void {
  const { survey } = round
  /** The machines with a replica that is still to be stopped or deleted. */
  const occupied = new Set<Machine>()
  for (const [gid, entries] of survey.entries) {
    const group = survey.groups.get(gid)
    if ((group?.hasLeft ?? true) && foundersOf(entries) === null) stopDeparted(round, gid, entries)
    for (const entry of entries) {
      const formation = formationOf(round, entry)
      if (entry.order === 'run' && group !== undefined) stopIfRemoved(round, group, entry)
      const fate = entry.order === 'stop' ? fateOf(round, group, entry, formation) : null
      if (isGone(entry)) take(round, 'forget', entry, 'is no longer on its disk')
      else if (fate === 'delete' && mayDelete)
        take(round, 'delete', entry, 'is not needed any more')
      const isSettled =
        fate === 'keep' || (entry.order === 'delete' && entry.machine.report === null)
      if (!isSettled) occupied.add(entry.machine)
    }
  }
  if (!mayDelete) return
  for (const machine of survey.machines.values()) retire(round, machine, occupied.has(machine))
}

function stopIfRemoved(round: Round, group: Group, entry: Entry): void {
  const { gid, seats, leader } = group
  const seat = seats.find(({ replica }) => replica === entry.replica)
  if (seat?.machine === entry.machine || round.changed.has(gid)) return
  const isTakenOver = seat?.isVoter === true && seat.observed !== null
  const mayVote = leader?.members.some(({ replica }) => replica === entry.replica) && !isTakenOver
  if (leader === null || mayVote || !round.isCurrent(group)) return
  if (isDurable(round, group, `removed ${keyOf(entry)}`)) {
    return take(round, 'stop', entry, `is no longer a member of ${groupName(gid)}`)
  }
  const reason = `${nameOf(entry)} stops once its removal is durable`
  round.report('running', 'clean-up', gid, reason)
}

/**
 * Whether a majority of the voters has flushed all slots that were decided when `key` was first
 * asked for. Until then a removed replica may hold the only durable copy of one.
 */
function isDurable(round: Round, { seats, leader }: Group, key: string): boolean {
  if (leader === null) return false
  const first = round.first(key, { slot: leader.decided, at: round.now })
  const voters = leader.members.map(({ replica }) => replica)
  const durableAt = (id: number) =>
    seats.find(seat => seat.isVoter && seat.replica === id)?.observed?.durable ?? null
  const isConfirmed = leader.heardAt >= first.at + CONFIRM_MICROS
  return isConfirmed && isDurableOnMajority(voters, first.slot, durableAt)
}

/** Stops a group that has left, once it has held nothing for `repair after`. It may rejoin until then. */
function stopDeparted(round: Round, gid: number, entries: readonly Entry[]): void {
  const running = entries.filter(({ order }) => order === 'run')
  if (running.length === 0) return
  const { config } = round.inputs
  const leftBy = round.first(`left ${gid}`, config.num)
  const leader = leaderAmong(entries)
  const isEmpty = leader?.isEmpty === true && (leader.config ?? -1) >= leftBy
  const isDone = isEmpty && isReleased(round, gid)
  const isAbandoned = config.abandoned?.[gid] !== undefined && leader === null
  if ((isDone || isAbandoned) && round.heldFor(`empty ${gid} ${isDone}`) >= round.repairAfter) {
    const why = isDone ? 'has left and holds nothing' : 'was abandoned'
    for (const entry of running) take(round, 'stop', entry, `belongs to a group that ${why}`)
    return
  }
  const isLeaderless = leader === null && !isAbandoned
  if (isLeaderless && round.heldFor(`leaderless ${gid}`) >= round.repairAfter) {
    const reason = `group ${gid} has left, but has no leader to confirm that it holds nothing: if its machines are lost, run shardctl abandon ${gid}`
    return round.report('blocked', 'clean-up', gid, reason)
  }
  const reason = `group ${gid} has left, and is stopped once it has held no shard for ${round.repairAfter / 1e6} s`
  round.report('waiting', 'clean-up', gid, reason)
}

/**
 * The shardmasters' word that a group which has left is not needed. Any unfinished handoff counts,
 * since its source may still wait for this group's acknowledgement.
 */
function isReleased({ inputs, survey }: Round, gid: number): boolean {
  if (inputs.isHandingOver || inputs.config.holders.includes(gid)) return false
  return [...survey.groups.values()].every(
    group => group.hasLeft || !group.isManaged || group.leader !== null,
  )
}

/** What becomes of a directory that was set aside. `keep`: only a person deletes it. */
function fateOf(
  round: Round,
  group: Group | undefined,
  entry: Entry,
  formation: string | null,
): 'wait' | 'keep' | 'delete' {
  const { config, isRebuilt } = round.inputs
  // An epoch shows that there was a recovery or an empty start, which the directory may precede.
  // The shardmasters' own raises none.
  const hasRecovered = config.epoch !== undefined || (entry.gid === 0 && isRebuilt)
  if (group === undefined) {
    const others = round.survey.entries.get(entry.gid) ?? []
    if (others.some(({ order }) => order === 'run') || !isReleased(round, entry.gid)) return 'wait'
    const isAbandoned = config.abandoned?.[entry.gid] !== undefined
    return isAbandoned || (hasRecovered && formation === null) ? 'keep' : 'delete'
  }
  if (!round.isCurrent(group) || !isAtFullStrength(group)) return 'wait'
  if (!isDurable(round, group, `replaced ${keyOf(entry)}`)) return 'wait'
  const isSameLog = formation === null ? !hasRecovered : formation === group.leader?.formation
  return isSameLog ? 'delete' : 'keep'
}

/** The log that the directory belonged to when this leader last saw its replica run. */
function formationOf(round: Round, entry: Entry): string | null {
  const key = `log ${keyOf(entry)}`
  return round.remember(key, observationOf(entry)?.formation ?? round.recall<string>(key) ?? null)
}

/** The agent has received the entry's order, and has no such directory. */
function isGone({ machine: { report }, gid, since, order }: Entry): boolean {
  const isSame = (one: { gid: number; since: number }) => one.gid === gid && one.since === since
  const received = report?.record?.replicas.find(isSame)?.order ?? 'run'
  return order !== 'run' && received !== 'run' && report?.replicas.some(isSame) === false
}

function retire(round: Round, machine: Machine, isOccupied: boolean): void {
  const { id, name, state, services } = machine.record
  const isSilent = machine.report === null && round.now - machine.heardAt >= round.repairAfter
  const isOldDisk = isSilent && otherDiskOf(machine, round.survey) !== null
  if (state !== 'decommissioning' && !isOldDisk) return
  const purpose = isOldDisk ? 'repair' : 'decommission'
  const subject = isOldDisk ? `the former disk of ${name}` : name
  if (isOccupied || machine.load > 0 || services.length > 0) {
    const reason = `${subject} is retired once its groups are at full strength without it`
    round.report('waiting', 'clean-up', null, reason)
  } else
    round.take(
      { op: 'retire', machine: id },
      purpose,
      `no group needs ${subject} any more, so it is retired`,
    )
}

function take(round: Round, op: 'stop' | 'delete' | 'forget', entry: Entry, why: string): void {
  const { machine, gid, since } = entry
  assert(
    (op === 'stop') === (entry.order === 'run'),
    'orders go from run through stop to delete',
    gid,
  )
  const group = round.survey.groups.get(gid)
  assert(
    op !== 'delete' || group === undefined || isAtFullStrength(group),
    'no data is deleted before its group is at full strength',
    gid,
  )
  assert(
    op !== 'forget' || machine.report !== null,
    "only an agent's report shows that data is gone",
    gid,
  )
  const reason = `${nameOf(entry)} ${why}, so ${DEEDS[op]}`
  round.take({ op, machine: machine.record.id, gid, since }, 'clean-up', reason)
}

function nameOf({ gid, machine }: Entry): string {
  return processName(gid, machine.record.name)
}

function keyOf({ machine, gid, since }: Entry): string {
  return `${machine.record.id} ${gid} ${since}`
}
