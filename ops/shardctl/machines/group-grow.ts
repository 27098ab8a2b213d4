// `shardctl group grow`: tells the controller whether small groups are to get three replicas.

import { CODE, type Session, wholeNumber } from '../session.ts'
import { managedFleet, showResult } from './fleet.ts'

export async function growGroups(
  session: Session,
  groups: readonly string[],
  flags: { readonly undo?: boolean },
): Promise<number> {
  const gids = groups.map(text => wholeNumber(text, 'GID', 0))
  await managedFleet(session, { instead: 'members add GID URL' })
  const action = { op: 'grow', gids, isOn: flags.undo !== true } as const
  showResult(session, await session.shardmasters.changeMachines(action))
  return CODE.ok
}
