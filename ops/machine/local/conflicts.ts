// Detects what blocks the start of a local cluster: an instance that is already running, or other
// programs on its ports. The error suggests a command that can be pasted as is.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isLocked } from '../../../server/node/identity-lock.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { type LocalCluster, localCluster } from './defaults.ts'
import { takenPorts } from './ports.ts'

const BASE_PORT_STEP = 1_000
const BASE_PORT_MAX = 65_000
const BASE_PORT_MIN = 4_100

/** Throws a Refusal if the folder's cluster is running or its ports are in use. */
export async function refuseIfTaken(cluster: LocalCluster, command: string): Promise<void> {
  const { folder, nodes, services } = cluster
  const runs = await Promise.all(nodes.map(({ name }) => isLocked(join(folder, name))))
  if (runs.includes(true)) {
    const another = await alternativeCommand(cluster, command, true)
    throw new Refusal(
      `the cluster in ${folder}/ is already running. To start a second one: ${another}`,
    )
  }
  const taken = await takenPorts([...nodes, ...services])
  if (taken.length === 0) return
  const names = taken.map(({ name, port }) => `${name} ${port}`).join(', ')
  // Existing data is tied to its ports, so other ports need another folder.
  const hasData = nodes.some(({ name }) => existsSync(join(folder, name)))
  const another = await alternativeCommand(cluster, command, hasData)
  throw new Refusal(`these ports are in use: ${names}. To use free ports: ${another}`)
}

/** A command that starts a cluster on free ports, optionally in a new folder. */
async function alternativeCommand(cluster: LocalCluster, command: string, needsNewFolder: boolean) {
  for (let base = cluster.basePort + BASE_PORT_STEP; ; base += BASE_PORT_STEP) {
    if (base > BASE_PORT_MAX) base = BASE_PORT_MIN
    const { nodes, services, front } = localCluster({ SHARDGLASS_BASE_PORT: String(base) })
    if ((await takenPorts([...nodes, ...services, front])).length > 0) continue
    const folder = needsNewFolder ? `SHARDGLASS_DATA=data-${base} ` : ''
    return `SHARDGLASS_BASE_PORT=${base} ${folder}${command}`
  }
}
