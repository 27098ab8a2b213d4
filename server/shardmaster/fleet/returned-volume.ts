// Gives a machine's place back to its volume, if that was mounted over a running agent. On the empty
// mount point the agent has joined under a new id, and has begun to replace the volume's. That data
// is hidden now, so the leader does what an operator would: it takes one id back, and the other out.

import type { FleetCommandOf } from './command.ts'
import { endpointOf } from './ports.ts'
import type { MachineRecord } from './registry.ts'
import type { MachineReport } from './report.ts'
import type { FleetState } from './state.ts'

/** The next action for a report of the returned volume; null if there is none, or no such volume. */
export function actionOnReturn(
  report: MachineReport,
  fleet: FleetState,
): FleetCommandOf<'act'> | null {
  const own = fleet.get(report.id)
  const hidden = fleet.get(report.hiddenId ?? '')
  // An operator's decommissioning takes all ids of a name, and so is not undone here.
  if (own === undefined || hidden?.state !== 'active' || hidden.id === own.id) return null
  if ([own, hidden].some(record => endpointOf(record) !== endpointOf(report))) return null
  if (own.state === 'active')
    return act('decommission', hidden, `the data on the mount point of ${own.name} is given up`)
  const op = own.state === 'retired' ? 'readmit' : 'recommission'
  return act(op, own, `the volume of machine ${own.name} is mounted again`)
}

function act(
  op: 'readmit' | 'recommission' | 'decommission',
  { id, name }: MachineRecord,
  reason: string,
): FleetCommandOf<'act'> {
  const result = { effects: [reason], warnings: [], gid: null }
  return { op: 'act', action: { op, name }, actor: name, machines: [id], reason, result }
}
