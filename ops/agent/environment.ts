// A machine's `.env`, which applies to the agent and to all its children.

import { join } from 'node:path'
import { SERVICES } from '../../server/shardmaster/fleet/registry.ts'
import { readEnvFile } from '../local/env-file.ts'
import { flagOf, PROCESS_VARIABLES } from '../local/variables.ts'
import type { MachineEnv } from '../provision/machine-env.ts'
import { FILES, type MachineFile } from './folder.ts'
import { HOSTS_VARIABLE } from './host-count.ts'
import { argumentsOf, replicaProgram, serviceProgram } from './programs.ts'

export function readAgentEnv(folder: string, machine: MachineFile): MachineEnv {
  const known = new Set([...PROCESS_VARIABLES, HOSTS_VARIABLE])
  const { settings, warnings } = readEnvFile(join(folder, FILES.env), known)
  const surroundings = { machine, id: '', shardmasters: [], groups: {} }
  const programs = [
    ...[0, 1].map(gid =>
      replicaProgram(surroundings, { gid, replica: 0, peers: [], isLearner: true }),
    ),
    ...SERVICES.map(service => serviceProgram(surroundings, service)),
  ]
  const overridden = settings.flatMap(({ name, place }) => {
    const flag = flagOf(name)
    // The variable gives the dashboard's public URL.
    if (flag === '--advertise') return []
    const names = programs.filter(one => argumentsOf(one).includes(flag)).map(one => one.command)
    if (!PROCESS_VARIABLES.has(name) || names.length === 0) return []
    const hint = flag === '--data' ? '; mount the disk at data/ instead' : ''
    return [`${place}: ${name} has no effect on ${names.join(', ')}: ${flag} overrides it${hint}`]
  })
  const variables = Object.fromEntries(settings.map(({ name, value }) => [name, value]))
  return { variables, warnings: [...warnings, ...overridden] }
}
