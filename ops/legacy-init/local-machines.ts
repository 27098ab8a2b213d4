// The machines that `shardglass start --machines` made up to release 0.5.0, as folders of `init`.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type LocalMachines, MACHINES_FOLDER } from '../deploy/local-machines.ts'
import { DeploymentFolder } from './folder.ts'
import { machinesOf } from './plan.ts'

/** Null if the local cluster's folder has none. */
export function initMachines(data: string): LocalMachines | null {
  const path = join(data, MACHINES_FOLDER)
  if (!existsSync(join(path, 'admin/cluster.json'))) return null
  const plan = new DeploymentFolder(path).readPlan()
  return {
    path,
    basePort: plan.basePort,
    machines: machinesOf(plan),
    argumentsOf: ({ name }) => ['run', join(path, name)],
    areFounders: true,
  }
}
