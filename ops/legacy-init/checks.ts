// What `add` and `replace` refuse, in deployments with and without agents.

import { GROUP_SERVERS_MAX } from '../../server/base/limits.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import type { DeploymentFolder } from './folder.ts'
import { type Machine, machinesOf, type Plan } from './plan.ts'

/** Returns a group's number of replicas; 0 if there is no such group. */
export type GroupSize = (gid: number) => number

export function refuseKnown(folder: DeploymentFolder, plan: Plan, names: readonly string[]): void {
  const known = machinesOf(plan).find(({ name }) => names.includes(name))
  if (known !== undefined) throw new Refusal(`${known.name} is a machine of this cluster already`)
  folder.refuseExisting(names)
}

/** Refuses unless each of the groups exists, and can take `count` more replicas. */
export function checkGrowth(gids: readonly number[], count: number, sizeOf: GroupSize): void {
  for (const gid of gids) {
    if (sizeOf(gid) === 0) throw new Refusal(`there is no group ${gid}`)
    if (sizeOf(gid) + count > GROUP_SERVERS_MAX) {
      throw new Refusal(`group ${gid} would have more than ${GROUP_SERVERS_MAX} replicas`)
    }
  }
}

/** Refuses unless each group of the machine keeps its majority without it. */
export function checkMajorities({ name, gids }: Machine, sizeOf: GroupSize): void {
  const gid = gids.find(one => sizeOf(one) === 1 || sizeOf(one) === 2)
  if (gid === undefined) return
  throw new Refusal(
    `group ${gid} has no majority without ${name}: add the new machine, then remove this one`,
  )
}
