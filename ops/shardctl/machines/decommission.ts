// `shardctl machine decommission`: previews the moves, gives the order, and waits for retirement.
// `shardctl machine readmit` lets the machine in again.

import { escaped } from '../../../server/process/log.ts'
import { type FleetView, isSilent } from '../../../server/shardmaster/fleet/view.ts'
import { readmissionOf } from '../../cluster-state/model/readmission.ts'
import { confirm } from '../confirmation.ts'
import { CODE, type Session, say, sayFailure, UsageError } from '../session.ts'
import { WaitTimeout } from '../wait-timeout.ts'
import {
  followController,
  machineNamed,
  managedFleet,
  showResult,
  type WaitFlags,
} from './fleet.ts'

export type DecommissionFlags = WaitFlags & { readonly yes?: boolean; readonly undo?: boolean }

export async function decommission(
  session: Session,
  text: string,
  flags: DecommissionFlags,
): Promise<number> {
  const { shardmasters, isJson } = session
  if (flags.undo && flags.wait) throw new UsageError('give --undo or --wait, not both')
  const timeout = new WaitTimeout(flags.waitSeconds)
  const machine = machineNamed(await managedFleet(session), text)
  const { name, state } = machine
  const isPreview = flags.plan === true
  if (flags.undo === true) {
    const undo = { op: 'recommission', name } as const
    const result = await shardmasters.changeMachines(undo, { isPreview })
    const effects = result.effects.map(text => (isPreview ? `after the undo: ${text}` : text))
    showResult(session, { ...result, effects })
    return CODE.ok
  }
  const action = { op: 'decommission', name } as const
  if (state === 'retired') {
    // This takes back a `readmit --empty` that no machine has used.
    if (!isPreview) await shardmasters.changeMachines(action)
    showResult(session, { effects: [retiredText(name)], warnings: [], gid: null })
    return CODE.ok
  }
  const preview = await shardmasters.changeMachines(action, { isPreview: true })
  if (isPreview || !isJson) showResult(session, preview)
  if (isPreview) return CODE.ok
  if (state === 'active') await confirm(name, flags)
  const result = await shardmasters.changeMachines(action)
  session.hasChanged = true
  if (isJson) showResult(session, result)
  else {
    const advice = isSilent(machine) ? '' : 'keep it running, and '
    say(escaped(`until ${name} is retired, ${advice}--undo takes the order back`))
  }
  return flags.wait === true ? waitForRetirement(session, name, timeout) : CODE.ok
}

export async function readmitMachine(
  session: Session,
  text: string,
  flags: { readonly empty?: boolean },
): Promise<number> {
  const fleet = await managedFleet(session)
  // A name stays barred after its record has been dropped.
  const { name } = fleet.barred?.find(one => one.name === text) ?? machineNamed(fleet, text)
  const op = flags.empty === true ? 'admit' : readmissionOf(fleet, name)
  showResult(session, await session.shardmasters.changeMachines({ op, name }))
  return CODE.ok
}

async function waitForRetirement(
  session: Session,
  name: string,
  timeout: WaitTimeout,
): Promise<number> {
  const isOver = ({ machines }: FleetView): boolean =>
    !machines.some(one => one.name === name && one.state === 'decommissioning')
  const fleet = await followController(session, timeout, isOver)
  if (fleet === null) return CODE.unavailable
  if (fleet.machines.some(one => one.name === name && one.state === 'active')) {
    const detail = `${name} is active again: the order was undone`
    sayFailure({ code: 'conflict', detail }, session.isJson)
    return CODE.refused
  }
  if (!session.isJson) say(escaped(retiredText(name)))
  return CODE.ok
}

function retiredText(name: string): string {
  return `${name} is retired, and can be switched off`
}
