// `shardctl group add`: the cluster chooses machines, starts the replicas, and joins the group.

import { CODE, type Session, say, wholeNumber } from '../session.ts'
import { waitUntilSettled } from '../shards/config.ts'
import { WaitTimeout } from '../wait-timeout.ts'
import { followController, managedFleet, showResult, type WaitFlags } from './fleet.ts'

export type GroupFlags = WaitFlags & { readonly replicas?: string }

export async function addGroup(
  session: Session,
  text: string | undefined,
  flags: GroupFlags,
): Promise<number> {
  const { shardmasters } = session
  const timeout = new WaitTimeout(flags.waitSeconds)
  const wanted = {
    op: 'addGroup',
    gid: text === undefined ? null : wholeNumber(text, 'GID', 1),
    size: flags.replicas === undefined ? null : wholeNumber(flags.replicas, '--replicas', 1),
  } as const
  const { machines } = await managedFleet(session, { instead: 'join GID URL...' })
  const entries = machines.flatMap(({ replicas }) => replicas)
  const isRepeated = entries.some(({ gid, order }) => gid === wanted.gid && order === 'run')
  const preview = isRepeated
    ? { effects: [`group ${wanted.gid} exists already`], warnings: [], gid: wanted.gid }
    : await shardmasters.changeMachines(wanted, { isPreview: true })
  if (flags.plan === true) {
    showResult(session, preview)
    return CODE.ok
  }
  // The change names the group, so that a retry cannot add a second one.
  const { gid } = preview
  const result = await shardmasters.changeMachines({ ...wanted, gid })
  session.hasChanged = true
  showResult(session, result)
  if (flags.wait !== true) return CODE.ok
  const hasJoined = async () => String(gid) in (await shardmasters.query()).groups
  if ((await followController(session, timeout, hasJoined)) === null) return CODE.unavailable
  const config = await shardmasters.query()
  if (!(await waitUntilSettled(session, { before: config, config, timeout })))
    return CODE.unavailable
  if (!session.isJson) say(`group ${gid} has joined, and its shards have arrived`)
  return CODE.ok
}
