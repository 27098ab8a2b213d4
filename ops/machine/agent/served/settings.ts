// Reads the flags of `shardglass serve`, and checks the variables that its children will inherit.
// A child would find a mistake only once it is assigned, perhaps after a rollout has moved on.

import { memoryLimit } from '../../../../server/process/cgroup.ts'
import {
  checkFlags,
  readFlags,
  variableName,
  variableNames,
} from '../../../../server/process/flags.ts'
import { shardkvOptions, shardmasterOptions } from '../../../../server/runtime/options.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { archiveOptions } from '../../../archive/archive-options.ts'
import { PROCESS_VARIABLES } from '../../local/variables.ts'
import type { MachineFile } from '../folder.ts'
import { HOSTS_VARIABLE, hostCount } from '../host-count.ts'
import { argumentsOf, type Program, replicaProgram, serviceProgram } from '../programs.ts'
import { SERVE_FLAGS, type ServeOptions } from './serve-flags.ts'

/** Kubernetes sets NAME_PORT to such a value for each Service in the namespace. */
const SERVICE_LINK = /^(?:tcp|udp|sctp):\/\//

/** The variables of clients, of a starter, and of Kubernetes' Services. */
const FOREIGN =
  /^SHARDGLASS_(?:URL|ENDPOINTS|CONTEXT|TOKEN|TOKEN_FILE|STARTER|SUPERVISOR)$|_SERVICE_|_PORT(?:_|$)/

/** Throws a Refusal that names the mistake. Leaves in `process.env` what the children need. */
export function takeSettings(argv: readonly string[]): ServeOptions {
  const { env } = process
  if (SERVICE_LINK.test(env.SHARDGLASS_BASE_PORT ?? '')) delete env.SHARDGLASS_BASE_PORT
  const given = readFlags('shardglass serve', SERVE_FLAGS, argv)
  const options = checkFlags(SERVE_FLAGS, given)
  for (const [name, { text }] of given) {
    // A node has a --join of its own, with another meaning. The log flags apply to all processes,
    // --advertise to the dashboard, and --etcd-version to the front.
    if (name in SERVE_FLAGS && !['advertise', 'etcdVersion'].includes(name))
      delete env[variableName(name)]
    else env[variableName(name)] = text
  }
  checkChildren()
  for (const name of unknownVariables())
    console.error(`shardglass serve: warning: ${name} is not a setting of these processes`)
  return options
}

function unknownVariables(): readonly string[] {
  const known = new Set([...PROCESS_VARIABLES, ...variableNames(SERVE_FLAGS), HOSTS_VARIABLE])
  const given = Object.keys(process.env).filter(name => name.startsWith('SHARDGLASS_'))
  return given.filter(name => !known.has(name) && !FOREIGN.test(name))
}

/** Parses the flags of each program, as it would get them on any machine. */
function checkChildren(): void {
  const place = { name: 'any', host: 'localhost', basePort: 1, zone: '', bind: null }
  const seeds = [urlAt(place, 0)]
  const machine: MachineFile = {
    ...{ format: 1, cluster: 'any', shards: 1, isFilled: true, seeds },
    ...place,
  }
  const surroundings = { machine, id: '0'.repeat(16), shardmasters: seeds, groups: {} }
  const flagsOf = (program: Program): readonly string[] => argumentsOf(program).slice(1)
  const replica = { replica: 0, peers: seeds, isLearner: false }
  shardmasterOptions(flagsOf(replicaProgram(surroundings, { ...replica, gid: 0 })))
  shardkvOptions(flagsOf(replicaProgram(surroundings, { ...replica, gid: 1 })))
  archiveOptions(flagsOf(serviceProgram(surroundings, 'archive')))
  hostCount(process.env[HOSTS_VARIABLE])
  memoryLimit()
}
