// Keeps the archive and the dashboard on a machine that responds. People and programs name their
// addresses, so they move only when they must.

import { heirsOf } from './controller-repair.ts'
import type { Round } from './controller-round.ts'
import type { Machine } from './controller-survey.ts'
import { hasRoom, isAvailable } from './placement.ts'
import { SERVICES } from './registry.ts'

export function keepServices(round: Round): void {
  const machines = [...round.survey.machines.values()]
  for (const service of SERVICES) {
    const holder = machines.find(({ record }) => record.services.includes(service)) ?? null
    const cause = whyMoved(round, holder, service)
    if (cause === null) continue
    const purpose = holder?.record.state === 'decommissioning' ? 'decommission' : 'repair'
    const byLoad = round.placement.machines.toSorted((one, other) => one.load - other.load)
    const target = [...heirsOf(round, { machine: holder }), ...byLoad].find(
      machine => isAvailable(machine) && hasRoom(machine, 0),
    )
    if (target === undefined) {
      const reason = `${cause}, but no machine can take the ${service}: add a machine`
      round.report('blocked', purpose, null, reason)
    } else {
      const reason = `${cause}, so the ${service} starts on ${target.record.name}`
      round.take({ op: 'serve', service, machine: target.record.id }, purpose, reason)
    }
  }
}

function whyMoved(round: Round, holder: Machine | null, service: string): string | null {
  // The machine whose first start has the service may not have been admitted yet.
  if (holder === null) {
    const isDue = round.heldFor(`no ${service}`) >= round.repairAfter
    return isDue ? `no machine runs the ${service}` : null
  }
  const { record, report, isDrained, heardAt } = holder
  if (record.state === 'decommissioning') return `${record.name} is being decommissioned`
  const isLost = report === null && !isDrained && round.now - heardAt >= round.repairAfter
  return isLost ? `${record.name} has been silent for ${round.repairAfter / 1e6} s` : null
}
