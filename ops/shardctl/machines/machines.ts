// `shardctl machine list`: one row per machine, then the applicants and the controller's work.

import { invocation } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import type { FleetView } from '../../../server/shardmaster/fleet/view.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import {
  applicantLines,
  certificateText,
  contactText,
  controllerText,
  freeSpaceText,
  NO_AGENTS,
  replicasText,
  servicesText,
  stateText,
  workLines,
} from '../../cluster-state/machine-text.ts'
import { CODE, type Session, show } from '../session.ts'

const HEAD = ['NAME', 'ZONE', 'STATE', 'CONTACT', 'REPLICAS', 'SERVICES', 'FREE', 'CERTIFICATE']

export async function machines(session: Session): Promise<number> {
  const fleet = await session.shardmasters.machines(0)
  const text =
    fleet.machines.length === 0
      ? [NO_AGENTS, ...applicantLines(fleet).map(escaped)].join('\n')
      : machineTable(invocation().stdout.isTTY ? withEachNameOnce(fleet) : fleet, Date.now())
  show(session, fleet, text)
  return CODE.ok
}

/** Leaves out a retired record whose name is in use again. Scripts get every record. */
function withEachNameOnce(fleet: FleetView): FleetView {
  const live = new Set(
    fleet.machines.flatMap(({ name, state }) => (state === 'retired' ? [] : name)),
  )
  const machines = fleet.machines.filter(
    ({ name, state }) => state !== 'retired' || !live.has(name),
  )
  return { ...fleet, machines }
}

export function machineTable(fleet: FleetView, nowMs: number): string {
  const rows = fleet.machines.map(machine => [
    escaped(machine.name),
    escaped(machine.zone) || '-',
    stateText(machine, nowMs),
    contactText(machine),
    replicasText(machine),
    servicesText(machine),
    freeSpaceText(machine),
    certificateText(machine, nowMs),
  ])
  const below = [...applicantLines(fleet), controllerText(fleet), ...workLines(fleet)]
  return [columns([HEAD, ...rows]), '', ...below.map(escaped)].join('\n')
}
