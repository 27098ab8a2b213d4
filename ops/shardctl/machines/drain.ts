// `shardctl machine drain`: prepares a machine for a reboot. Its replicas give up leadership as
// with `shardctl drain`, and the controller leaves them alone for a stated time.

import { periodText } from '../../../server/base/duration.ts'
import { escaped } from '../../../server/process/log.ts'
import { DRAIN_MS_MAX } from '../../../server/shardmaster/fleet/limits.ts'
import {
  groupUrlAt,
  portIndexOf,
  processName,
  urlAt,
} from '../../../server/shardmaster/fleet/ports.ts'
import type { MachineView } from '../../../server/shardmaster/fleet/view.ts'
import { warn } from '../confirmation.ts'
import { drainReplicas, undrainReplicas } from '../members/drain.ts'
import {
  allReplicas,
  idOf,
  type Replica,
  type ReplicaAccess,
  withStatus,
} from '../members/replicas.ts'
import { CODE, type Session, show } from '../session.ts'
import { machineNamed, managedFleet, showResult } from './fleet.ts'
import { periodIn } from './repair.ts'

export type DrainFlags = { readonly for: string; readonly undo?: boolean }

const DRAIN_MS_MIN = 1_000

export async function drainMachine(
  session: Session,
  text: string,
  flags: DrainFlags,
): Promise<number> {
  const { shardmasters } = session
  const forMs = flags.undo ? 0 : periodIn(flags.for, '--for', DRAIN_MS_MIN, DRAIN_MS_MAX)
  const instead = `drain ${text}${flags.undo ? ' --undo' : ''}`
  const machine = machineNamed(await managedFleet(session, { instead }), text)
  const { name } = machine
  const action = { op: 'drain', name, forMs } as const
  await shardmasters.changeMachines(action, { isPreview: true })
  const { all, own } = await replicasFor(session, machine)
  if (flags.undo === true) {
    await undrainReplicas(session, own)
    showResult(session, await shardmasters.changeMachines(action))
    return CODE.ok
  }
  const reasons = await drainReplicas(session, all, own, forMs)
  const verdict = { name, replicas: own.map(idOf), mayStop: reasons.length === 0, reasons }
  if (!verdict.mayStop) {
    show(session, verdict, [`${escaped(name)} must not stop`, ...reasons].join('\n  '))
    return CODE.notMet
  }
  session.hasChanged = true
  const { warnings } = await shardmasters.changeMachines(action)
  for (const warning of warnings) warn(session, escaped(warning))
  const hold = `it leads no group, and repair leaves it alone for ${periodText(forMs)}`
  show(session, { ...verdict, forMs }, `${escaped(name)} is safe to reboot: ${hold}`)
  return CODE.ok
}

/** All replicas that a drain has to consider, and those of them that run on the machine. */
export async function replicasFor(
  session: ReplicaAccess,
  machine: MachineView,
): Promise<{ readonly all: readonly Replica[]; readonly own: readonly Replica[] }> {
  const listed = await allReplicas(session)
  const all = [...listed, ...(await withStatus(session, pendingRemovalOn(machine, listed)))]
  const own = all.filter(({ gid, url }) => url === groupUrlAt(machine, gid, [machine]))
  return { all, own }
}

/** The machine's replicas that the configuration no longer lists. They may still vote, and lead. */
function pendingRemovalOn(machine: MachineView, listed: readonly Replica[]): readonly Replica[] {
  return machine.replicas
    .filter(({ gid, replica, order }) => {
      const group = listed.filter(one => one.gid === gid)
      return order === 'run' && group.length > 0 && !group.some(one => one.replica === replica)
    })
    .map(entry => {
      const { gid, replica } = entry
      const names = { name: processName(gid, machine.name), machine: machine.name, hasAgent: true }
      return { gid, replica, url: urlAt(machine, portIndexOf(entry)), status: null, ...names }
    })
}
