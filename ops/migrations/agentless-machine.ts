// Reads a machine of release 0.3.0, which has no agent: its Procfile has the flags of each process.
// Its agent starts the same replicas with the same addresses, and the cluster then admits it.

import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { join } from 'node:path'
import * as z from 'zod'
import { hostPort } from '../../server/process/flag-values.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { readTextFile } from '../../server/process/text-file.ts'
import { portOf } from '../../server/shardmaster/fleet/ports.ts'
import { SERVICES } from '../../server/shardmaster/fleet/registry.ts'
import { replicaName } from '../machine/agent/directories.ts'
import {
  FILES,
  FIRST_START_FILE,
  type FirstStartFile,
  type MachineFile,
  readJsonFile,
  readMachineFile,
} from '../machine/agent/folder.ts'
import { parseHost } from '../machine/provision/flag-kinds.ts'

type Line = { readonly name: string; readonly flag: (name: string) => string | undefined }

const IDENTITY = z.object({ cluster: z.string(), replica: z.int() })
/** What a replica with --join has saved: base URLs by gid and replica id. */
const MEMBERS = z.object({ groups: z.record(z.string(), z.array(z.string())) })
/** A machine without a shardmaster does not know the number, which only a new cluster needs. */
const SHARDS = 64

export function readAgentlessMachine(folder: string): {
  readonly machine: MachineFile
  readonly firstStart: FirstStartFile
} {
  // `shardglass convert` has prepared the folder, and its agent has never run.
  const prepared = join(folder, 'first-start.json')
  if (existsSync(prepared))
    return {
      machine: readMachineFile(folder),
      firstStart: readJsonFile(prepared, FIRST_START_FILE),
    }
  const lines = linesOf(readTextFile(join(folder, 'Procfile')))
  const nodes = lines.filter(({ name }) => /^(?:shardmaster|kv\d+)$/.test(name))
  const replicas = nodes.map(line => replicaOf(folder, line))
  const [first] = replicas
  if (first === undefined) {
    throw new Refusal(
      `${folder} has replicas, but neither ${FILES.state} nor a Procfile that runs them: put back the missing one`,
    )
  }
  const { cluster, host, basePort, bind, shardmasters } = first
  const shards = Number(nodes.find(line => line.flag('shards'))?.flag('shards') ?? SHARDS)
  const seeds = shardmasters.filter(Boolean)
  const place = { name: host, host, basePort, zone: '', bind }
  return {
    machine: { format: 1, cluster, ...place, shards, isFilled: true, seeds },
    firstStart: {
      replicas: replicas.map(({ gid, replica, founders }) => ({ gid, replica, founders })),
      services: SERVICES.filter(service => lines.some(({ name }) => name === service)),
      replaces: null,
      shardmasters,
    },
  }
}

function linesOf(procfile: string): readonly Line[] {
  return [...procfile.matchAll(/^([\w-]+):(.*)/gm)].map(([, name = '', command = '']) => ({
    name,
    flag: flag => new RegExp(`\\s--${flag}[ =]+['"]?([^\\s'"]+)`).exec(command)?.[1],
  }))
}

function replicaOf(folder: string, { name, flag }: Line) {
  const gid = Number(flag('gid') ?? 0)
  const directory = join(folder, FILES.data, replicaName(gid))
  const identityFile = join(directory, 'identity.json')
  if (!existsSync(identityFile)) {
    throw new Refusal(
      `the Procfile runs ${name}, but ${directory} has no data: move it there, or delete the line if it has never run`,
    )
  }
  const peers = flag('peers')
  const groups = peers
    ? { 0: urlsById(flag('shardmasters') ?? peers), [gid]: urlsById(peers) }
    : readJsonFile(join(directory, 'members.json'), MEMBERS).groups
  const { hostname, port } = new URL(flag('advertise') ?? '')
  const host = parseHost(hostname) ?? hostname
  const listens = hostPort.safeParse(flag('listen')).data?.host ?? host
  const isDefault = listens === host || (listens === '0.0.0.0' && !isIP(host))
  return {
    ...readJsonFile(identityFile, IDENTITY),
    gid,
    host,
    basePort: Number(port) - portOf({ basePort: 0 }, gid),
    bind: isDefault ? null : listens,
    founders: groups[gid] ?? [],
    shardmasters: groups[0] ?? [],
  }
}

/** Parses `0=URL,2=URL`. An unused id gets ''. */
function urlsById(list: string): string[] {
  const urls: string[] = []
  for (const [, id, url = ''] of list.matchAll(/(\d+)=([^,]+)/g)) urls[Number(id)] = url
  return Array.from(urls, url => url ?? '')
}
