// When the controller may rest. In a whole fleet its next decision can follow only from a command,
// from a report that says something new, or from a machine's silence. The first two end the rest.
// Silence takes MACHINE_SILENT_MS, and a rest lasts only until the balancer's next round, so the
// controller sees a machine's last report before it counts as silent.

import type { Round } from './controller-round.ts'
import { isAtFullStrength, RESPONSIVE_MICROS } from './controller-survey.ts'
import { type MachineReport, REPORT_EVERY_MS, type ReplicaObservation } from './report.ts'

/** A machine whose last report is older than this may have fallen silent, µs. */
const LATE_MICROS = 1.5 * REPORT_EVERY_MS * 1000

/** Whether nothing is missing, late, under way or waiting to be cleaned up. */
export function isAtRest({ inputs, survey, steps, work, now }: Round): boolean {
  if (steps.length + work.length > 0 || inputs.isHandingOver || inputs.isUpgrading) return false
  const areMachinesWell = [...survey.machines.values()].every(
    ({ record, report, heardAt, isDrained }) =>
      report !== null &&
      now - heardAt < LATE_MICROS &&
      !isDrained &&
      record.replicas.every(({ order }) => order === 'run'),
  )
  return areMachinesWell && [...survey.groups.values()].every(isAtFullStrength)
}

/** Whether a report says anything that a controller at rest must know. Slots and sizes do not count. */
export function hasNews(before: MachineReport | undefined, report: MachineReport): boolean {
  return before === undefined || gistOf(before) !== gistOf(report)
}

function gistOf({ boot, replicas, backup }: MachineReport): string {
  let gist = `${boot} ${backup?.revision} ${backup?.state}`
  for (const { gid, since, state, observed } of replicas)
    gist += `\n${gid} ${since} ${state} ${observed && standingOf(observed)}`
  return gist
}

function standingOf(observed: ReplicaObservation): string {
  const { incarnation, role, formation, config, membersConfig, needsRecovery } = observed
  let text = `${incarnation} ${role} ${formation} ${config} ${membersConfig} ${needsRecovery}`
  for (const { replica, incarnation, silentMicros } of observed.members)
    text += ` ${replica} ${incarnation} ${(silentMicros ?? 0) < RESPONSIVE_MICROS}`
  return text
}
