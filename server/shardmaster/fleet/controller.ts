// The controller decides the next steps from the registry, the configuration and the agents'
// reports. The shardmasters' leader runs it in rounds and proposes its steps. It is deterministic,
// and remembers only timers, which a new leader starts afresh.
//
// Each round goes through these, in order:
//
//   1. what operators have ordered                 relocation.ts, controller-groups.ts
//   2. repair, then decommissioning                controller-repair.ts, controller-services.ts
//   3. growing small groups                        controller-growth.ts
//   4. spreading over zones, then evening out      controller-balance.ts
//   5. placing the scheduled backup                controller-backup.ts
//   6. stopping, deleting and retiring             controller-cleanup.ts
//
// When none of these has work, the driver gives the round to ../balancer/. In a standstill (a pause,
// a restore, or controller-silence.ts) no replica moves and nothing is deleted.
//
// The controller acts only through membership changes, one per group at a time, so Paxos guards
// each quorum. It never forces a recovery, and never moves a replica of a group that has no leader.

import { assert } from '../../base/assert.ts'
import { isRestoring } from '../recovery/restore.ts'
import { keepBackup } from './controller-backup.ts'
import { balance } from './controller-balance.ts'
import { cleanUp } from './controller-cleanup.ts'
import { follow, join } from './controller-groups.ts'
import { grow } from './controller-growth.ts'
import { lossOf } from './controller-losses.ts'
import { decommission, failuresOf, repair } from './controller-repair.ts'
import { isAtRest } from './controller-rest.ts'
import { type Memory, Round } from './controller-round.ts'
import { addStandIns, keepServices } from './controller-services.ts'
import { massSilence } from './controller-silence.ts'
import type { ControllerInputs } from './controller-survey.ts'
import { followMoves } from './relocation.ts'
import type { Purpose, ReasonedStep, Step } from './step.ts'
import { type ControllerStatus, MACHINE_SILENT_MS } from './view.ts'

export type { ControllerInputs }

/** The steps assume the registry and the configuration of the inputs, but not each other. */
export type Decision = ControllerStatus & { readonly steps: readonly ReasonedStep[] }

/** A refusal enters the history once it has lasted this long, µs. */
const NOTE_MICROS = 2_000_000

export class Controller {
  /** Whether the last round has found nothing to do or to wait for (controller-rest.ts). */
  mayRest = false
  private memory: Memory = new Map()

  next(inputs: ControllerInputs): Decision {
    const round = new Round(inputs, this.memory)
    const standstill = decide(round)
    assert(
      standstill === null || !round.steps.some(({ step }) => isDestructive(step, inputs)),
      'a controller that stands still deletes and retires nothing',
    )
    for (const { state, purpose, reason } of round.work) {
      if (state === 'blocked') note(round, purpose, reason)
    }
    this.memory = round.memory
    this.mayRest = standstill === null && isAtRest(round)
    return { standstill, work: round.work, steps: round.steps }
  }
}

/** The work or the state to which the balancer yields; null if there is none. */
export function precedentOf(
  inputs: ControllerInputs,
  { standstill, work, steps }: Decision,
): string | null {
  const { registry, config, obstacle, now } = inputs
  if (standstill !== null || obstacle !== null) return standstill ?? obstacle
  if (isRestoring(config)) return 'a restore is in progress'
  if (inputs.isUpgrading) return 'an upgrade is in progress'
  if (registry.pausedBy !== null) return `paused by ${registry.pausedBy}`
  const drained = registry.machines.find(({ drainedUntil }) => drainedUntil > now.wallMs)
  if (drained !== undefined) return `machine ${drained.name} is drained`
  // Blocked work and the clean-up of a dead machine can last for ever, and copy nothing.
  const first = steps[0] ?? work.find(one => one.state !== 'blocked' && one.purpose !== 'clean-up')
  return first === undefined ? null : `other work goes first: ${first.reason}`
}

/** Returns why the controller stands still; null if it does not. */
function decide(round: Round): string | null {
  const { inputs, survey } = round
  if (survey.machines.size === 0) return null
  if (inputs.obstacle !== null) return inputs.obstacle
  // Nothing else can go on while replicas look for each other at former addresses.
  for (const [gid, entries] of survey.entries) followMoves(round, gid, entries)
  if (isRestoring(inputs.config)) {
    addStandIns(round)
    return 'a restore is in progress'
  }
  const groups = [...survey.groups.values()]
  // Timers run on while the controller stands still.
  const losses = groups.map(group => {
    round.isCurrent(group)
    failuresOf(round, group.gid)
    return group.seats.map(seat => lossOf(round, group, seat))
  })
  for (const [gid, entries] of survey.entries)
    if (!round.changed.has(gid)) join(round, gid, entries)
  for (const group of groups) if (!round.changed.has(group.gid)) follow(round, group)
  const { pausedBy } = inputs.registry
  const paused = pausedBy && `paused by ${pausedBy}: shardctl repair resume continues`
  if (isListening(round)) {
    round.report(
      'waiting',
      'repair',
      null,
      'a new leader is waiting for the reports of all machines',
    )
    return paused
  }
  const silence = paused === null ? massSilence(round.survey) : null
  if (silence !== null) note(round, 'repair', silence)
  const standstill = paused ?? silence
  if (standstill === null) {
    for (const [index, group] of groups.entries()) {
      if (group.isManaged && !round.changed.has(group.gid))
        repair(round, group, losses[index] ?? [])
    }
    for (const group of groups) decommission(round, group)
    keepServices(round)
    grow(round)
    // An upgrade may be waiting for a repair, but needs neither of these.
    if (!inputs.isUpgrading) balance(round)
  } else addStandIns(round)
  keepBackup(round, standstill !== null)
  cleanUp(round, standstill === null)
  return standstill
}

function isListening({ inputs, survey, now }: Round): boolean {
  const isNew = now - inputs.electedAt < MACHINE_SILENT_MS * 1000
  return isNew && [...survey.machines.values()].some(({ report }) => report === null)
}

/** Whether the step gives up a directory, a machine, or the copy of a service. */
function isDestructive(step: Step, { hostsOf }: ControllerInputs): boolean {
  if (step.op !== 'serve') return step.op === 'delete' || step.op === 'retire'
  return hostsOf(step.service).some(({ id }) => id !== step.machine && !step.keeps?.includes(id))
}

/** Records a refusal in the history, once for as long as it lasts. */
function note(round: Round, purpose: Purpose, reason: string): void {
  if (round.heldFor(`refused ${reason}`) < NOTE_MICROS) return
  if (round.recall(`noted ${reason}`) === undefined) round.take({ op: 'note' }, purpose, reason)
  round.remember(`noted ${reason}`, true)
}
