// Which machines can be let in again, and by which action of the fleet.

import type { FleetView } from '../../../server/shardmaster/fleet/view.ts'

/**
 * The action that lets in the data that the machine has now. A machine that is off gets its old
 * record back, and an empty folder then counts as a lost disk.
 */
export function readmissionOf(
  fleet: FleetView,
  name: string,
): 'admit' | 'readmit' | 'recommission' {
  const records = fleet.machines.filter(one => one.name === name)
  const applicants = fleet.applicants.filter(one => one.name === name)
  if (records.length === 0 || applicants.some(({ state }) => state === 'waiting')) return 'admit'
  const [present] = records
    .filter(({ state }) => state !== 'retired')
    .sort((one, other) => one.silentMs - other.silentMs)
  return present?.state === 'decommissioning' ? 'recommission' : 'readmit'
}

/** The names of the machines that are locked out. A name stays barred after its record is dropped. */
export function lockedOut({ machines, applicants, barred = [] }: FleetView): readonly string[] {
  const present = new Set(machines.filter(one => one.state !== 'retired').map(({ name }) => name))
  // Under one name, a retired disk may stand beside the disk that has replaced it.
  const retired = machines.filter(
    ({ id, name, state }) =>
      state === 'retired' && (!present.has(name) || applicants.some(one => one.id === id)),
  )
  return [...new Set([...retired, ...barred].map(({ name }) => name))]
}
