// Puts the fleet into words: the first line of the Machines page, and what is wrong with a machine.

import { distinctWork } from '../../ops/cluster-state/machine-text.ts'
import { periodText } from '../../server/base/duration.ts'
import {
  type FleetView,
  isSilent,
  type MachineView,
  repairDelayMs,
  strandedReplicas,
  type Work,
} from '../../server/client/shardmaster/fleet.ts'
import { bytes, plural } from '../views/format.ts'
import type { GroupView } from './groups.ts'
import type { Level } from './health.ts'

export type Headline = { readonly level: Level; readonly text: string }

const NAMES_LISTED = 3
/** The thresholds of the alerts DiskFilling and CertificateExpiring. */
const FREE_RATIO_MIN = 0.1
const CERTIFICATE_MS_MIN = 14 * 86_400_000
/** A smaller offset cannot be told from the time that a report takes. */
export const CLOCK_OFFSET_MS_MIN = 1_000

/** The most urgent of: what the operator must do, what the controller does, and full strength. */
export function headlineOf(
  fleet: FleetView,
  groups: readonly GroupView[],
  at: number,
  withLiveReplicas: ReadonlySet<string>,
): Headline {
  const machines = fleet.machines.filter(({ state }) => state !== 'retired')
  const silent = machines.filter(isSilent)
  const isPlanned = silent.length > 0 && silent.every(({ drainedUntil }) => drainedUntil > at)
  const absent = isPlanned
    ? silent.map(({ name }) => `Machine ${name} is drained, and down for maintenance`)
    : absences(silent, withLiveReplicas)
  const line = (level: Level, ...texts: readonly string[]): Headline => ({
    level,
    text: texts.map(sentence).join(' '),
  })
  if (fleet.pausedBy !== null) {
    const text = `The controller is paused by ${fleet.pausedBy}: nothing is repaired until you resume it`
    return line('warn', text, ...absent)
  }
  if (fleet.standstill !== null)
    return line('bad', `The controller stands still. ${sentence(fleet.standstill)}`, ...absent)
  const work = (state: Work['state']) =>
    firstOf(distinctWork(fleet.work).filter(one => one.state === state))
  const blocked = work('blocked')
  if (blocked !== null) return line('bad', `The controller needs you. ${blocked}`, ...absent)
  const retired = fleet.machines.filter(({ state }) => state === 'retired').map(({ id }) => id)
  const applicants = fleet.applicants.filter(({ id }) => !retired.includes(id))
  if (applicants[0] !== undefined)
    return line('warn', `Machine ${applicants[0].name} is not admitted. ${firstOf(applicants)}`)
  const isRepair = fleet.work.some(
    ({ purpose, state }) => purpose === 'repair' && !(isPlanned && state === 'waiting'),
  )
  const [running, waiting] = [work('running'), work('waiting')]
  const level = isRepair ? 'warn' : 'note'
  if (running !== null) return line(level, ...absent, `The controller is at work. ${running}`)
  if (waiting !== null) return line(level, ...absent, `The controller waits. ${waiting}`)
  const weak = groups.filter(one => one.isMember && one.voting < one.places.filter(Boolean).length)
  if (weak.length > 0) {
    const names = namesOf(weak.map(({ gid }) => (gid === 0 ? 'the shardmasters' : `group ${gid}`)))
    return line(
      isPlanned ? 'note' : 'warn',
      `Not all replicas of ${names} respond and vote`,
      ...absent,
    )
  }
  const troubled = machines.flatMap(one => {
    const [trouble] = troublesOf(one, fleet, at)
    const subject = isSilent(one) ? absences([one], withLiveReplicas)[0] : `machine ${one.name}`
    return trouble === undefined ? [] : { reason: `${subject}: ${trouble}` }
  })
  const strong = 'All groups are at full strength'
  if (troubled.length > 0) return line('note', strong, firstOf(troubled) ?? '')
  return line('ok', `${strong} on ${plural(machines.length, 'machine')}; the controller is at rest`)
}

/** What is wrong with a machine, the worst first; empty if nothing is, or if it is retired. */
export function troublesOf(machine: MachineView, fleet: FleetView, at: number): readonly string[] {
  const { state, last } = machine
  if (state === 'retired') return []
  if (isSilent(machine)) return [repairText(machine, fleet, at)]
  if (last === null) return []
  const { freeBytes, totalBytes, certificateEnd } = last
  const isRunning = (gid: number): boolean =>
    last.replicas.some(one => one.gid === gid && one.state === 'running')
  const down = [
    ...machine.replicas
      .filter(({ order, gid }) => order === 'run' && !isRunning(gid))
      .map(({ gid }) => (gid === 0 ? 'the shardmaster' : `the replica of group ${gid}`)),
    ...machine.services
      .filter(service => !last.services.some(one => one.service === service && one.isRunning))
      .map(service => `the ${service}`),
    ...(last.front?.isServing === false ? ['the front'] : []),
  ]
  return [
    down.length > 0 && `not running: ${namesOf(down)}`,
    freeBytes < FREE_RATIO_MIN * totalBytes && `only ${bytes(freeBytes)} free`,
    certificateEnd > 0 && certificateEnd - at < CERTIFICATE_MS_MIN && 'renew its certificate',
    Math.abs(last.clockOffsetMs - medianOffsetMs(fleet)) >= 5 * CLOCK_OFFSET_MS_MIN &&
      'set its clock',
  ].filter(text => text !== false)
}

/** Reported offsets are relative to the leader, whose own clock may be the wrong one. */
export function medianOffsetMs({ machines }: FleetView): number {
  const offsets = machines
    .flatMap(one => (one.last === null || isSilent(one) ? [] : one.last.clockOffsetMs))
    .sort((one, other) => one - other)
  return offsets.length < 3 ? 0 : (offsets[Math.floor(offsets.length / 2)] ?? 0)
}

function repairText(machine: MachineView, fleet: FleetView, at: number): string {
  const delayMs = repairDelayMs(machine, fleet, at)
  if (delayMs === null) return 'no group or service depends on it'
  if (fleet.standstill !== null || fleet.pausedBy !== null) return 'repair is on hold'
  if (strandedReplicas(machine, fleet, at) > 0) return 'repair needs another machine'
  if (machine.state === 'decommissioning') return 'its replicas move to other machines'
  return delayMs === 0 ? 'repair is due' : `repair begins in ${periodText(delayMs)}`
}

/** A sentence on the machines that are gone, and one on those that only lack their agent. */
function absences(silent: readonly MachineView[], running: ReadonlySet<string>): readonly string[] {
  const text = (isRunning: boolean, one: string, many: string): readonly string[] => {
    const names = silent.map(({ name }) => name).filter(name => running.has(name) === isRunning)
    if (names.length > 1) return [`${many} ${namesOf(names)} are unreachable`]
    return names.map(name => `${one} ${name} is unreachable`)
  }
  return [...text(false, 'Machine', 'Machines'), ...text(true, 'The agent of', 'The agents of')]
}

function firstOf([first, ...more]: readonly { readonly reason: string }[]): string | null {
  if (first === undefined) return null
  const text = sentence(first.reason)
  return more.length === 0 ? text : `${text.slice(0, -1)} (and ${more.length} more below).`
}

function namesOf(names: readonly string[]): string {
  const more = names.length - NAMES_LISTED
  return names.slice(0, NAMES_LISTED).join(', ') + (more > 0 ? ` and ${more} more` : '')
}

/** Adds a full stop, and a capital unless the first word looks like the name of a machine. */
export function sentence(text: string): string {
  const start = text.replace(/^[a-z](?=[a-z]* )/, letter => letter.toUpperCase())
  return /[.!?]$/.test(start) ? start : `${start}.`
}
