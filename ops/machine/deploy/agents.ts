// Calls the agents and the shardmasters of a deployment, as its admin.

import type * as z from 'zod'
import { ShardglassError, type ShardmasterClient } from '../../../server/client/clerk.ts'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import type { Relays } from '../../../server/client/relay/relays.ts'
import { readSecret } from '../../../server/credentials/secrets.ts'
import { describe, Refusal } from '../../../server/process/lifecycle.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { MachineAddress } from '../../../server/shardmaster/fleet/registry.ts'
import { readCertificates, toPem } from '../../../server/tls/certificates.ts'

/** What a command takes and prints. */
export type Lines = readonly string[]

/** An admin token, and the trusted CAs in PEM format. `relays` lead to agents behind one address. */
export type Access = { readonly token: string; readonly ca: string; readonly relays?: Relays }

export type Place = Pick<MachineAddress, 'host' | 'basePort'>

export const TIMEOUT_MS = 10_000
/**
 * Processes reload at once when their agent asks them to, and else within 10 s. The rest is for a
 * busy machine, where the archive gets the CPU last.
 */
export const RELOAD_WAIT_MS = 90_000

export function readAccess(files: { readonly tokenFile: string; readonly tlsCa: string }): Access {
  return { token: readSecret(files.tokenFile), ca: toPem(readCertificates(files.tlsCa)) }
}

export function machineNamed<Machine extends MachineAddress>(
  machines: readonly Machine[],
  name: string,
): Machine {
  const found = machines.find(one => one.name === name)
  if (found !== undefined) return found
  throw new Refusal(`there is no machine ${name}, only ${machines.map(one => one.name).join(', ')}`)
}

/** A GET, or with `body` a PUT. Rejects with the cause. */
export async function callAgent<T>(
  machine: Place,
  { token, ca, relays }: Access,
  { path, body, schema }: { path: string; body?: object; schema: z.ZodType<T> },
): Promise<T> {
  const connections = new Connections({ perNode: 1, tls: { ca }, ...(relays && { relays }) })
  const method = body === undefined ? 'GET' : 'PUT'
  const call = { method, path, token, json: body, timeoutMs: TIMEOUT_MS, connections } as const
  const url = urlAt(machine, 'agent')
  const { value, error } = await callJson(url, call, schema)
  await connections.close()
  if (error === null) return value
  if (error.status === null) throw new Error(error.reason)
  const isForeign = error.status === 200 || error.code === `http-${error.status}`
  throw new Error(
    `${url} responds with ${error.status}: ${isForeign ? 'not an agent' : error.reason}`,
  )
}

/** Runs `work`, and closes the client. A failure becomes "cannot `purpose`: cause". */
export async function withClient<Result>(
  client: ShardmasterClient,
  purpose: string,
  work: (client: ShardmasterClient) => Promise<Result>,
): Promise<Result> {
  try {
    return await work(client)
  } catch (error) {
    if (error instanceof Refusal) throw error
    // The client's message already includes its causes.
    const cause = error instanceof ShardglassError ? error.message : describe(error)
    throw new Refusal(`cannot ${purpose}: ${cause}`)
  } finally {
    await client.close()
  }
}
