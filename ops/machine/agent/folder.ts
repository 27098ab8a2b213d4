// The files of a machine's folder, which is the --data of `shardglass serve`.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { describe, Refusal } from '../../../server/process/lifecycle.ts'
import { readTextFile } from '../../../server/process/text-file.ts'
import { parseBaseUrl } from '../../../server/shardmaster/config/base-url.ts'
import { GROUP_PORTS, portOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { SERVICES } from '../../../server/shardmaster/fleet/registry.ts'

/** Paths relative to the folder. */
export const FILES = {
  machine: 'machine.json',
  tokens: 'tokens.json',
  peerToken: 'peer.token',
  secretRecord: 'secret-record.json',
  tlsCert: 'tls/node.crt',
  tlsKey: 'tls/node.key',
  tlsCa: 'tls/ca.crt',
  data: 'data',
  state: 'data/agent.json',
  founding: 'data/founding.json',
  services: 'data/services.json',
} as const

const BASE_PORT_MAX = 65_535 - portOf({ basePort: 0 }, 'dashboard')

const url = z.string().refine(text => parseBaseUrl(text) !== null, 'must be a base URL')
/** By replica id, with '' for an unused id. */
const urlsById = z.array(z.union([z.literal(''), url]))

export const MACHINE_FILE = z.strictObject({
  format: z.literal(1),
  cluster: z.string().min(1),
  name: z.string().min(1),
  host: z
    .string()
    .refine(
      host => parseBaseUrl(urlAt({ host, basePort: 1 }, 'agent')) !== null,
      'must be a host name or an IP address, without brackets or a port',
    ),
  basePort: z.int().min(1).max(BASE_PORT_MAX),
  zone: z.string(),
  /** The address to listen on. Null: the host if it is an IP address, else all addresses. */
  bind: z.string().min(1).nullable(),
  shards: z.int().min(1),
  isFilled: z.boolean(),
  /** Base URLs of shardmasters to ask, in any order. */
  seeds: z.array(url).min(1),
})

export const FIRST_START_FILE = z.strictObject({
  replicas: z.array(
    z.strictObject({
      gid: z.int().min(0).max(GROUP_PORTS),
      replica: z.int().min(0),
      founders: urlsById,
    }),
  ),
  services: z.array(z.enum(SERVICES)),
  replaces: z.string().nullable(),
  shardmasters: urlsById,
})

export type MachineFile = z.infer<typeof MACHINE_FILE>
export type FirstStartFile = z.infer<typeof FIRST_START_FILE>

/** Whether the folder has a machine's name and address yet. */
export function isManaged(folder: string): boolean {
  return existsSync(join(folder, FILES.machine))
}

export function readMachineFile(folder: string): MachineFile {
  return readJsonFile(join(folder, FILES.machine), MACHINE_FILE)
}

/** Throws a Refusal that names the file and the cause. */
export function readJsonFile<T>(file: string, schema: z.ZodType<T>): T {
  try {
    return schema.parse(JSON.parse(readTextFile(file)))
  } catch (error) {
    const cause = error instanceof z.ZodError ? z.prettifyError(error) : describe(error)
    throw new Refusal(`cannot read ${file}: ${cause.replace(/\s+/g, ' ')}`)
  }
}
