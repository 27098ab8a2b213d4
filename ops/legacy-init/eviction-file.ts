// admin/eviction.json exists while `shardglass evict` is unfinished. It lets the command continue
// with the same CA, and keeps `renew` from sending a new key to a machine that is being locked out.

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { Refusal } from '../../server/process/lifecycle.ts'
import { readJsonFile } from '../agent/folder.ts'
import type { DeploymentFolder } from './folder.ts'

const FILE = 'admin/eviction.json'
/** `ca` is the fingerprint of the new CA, of which the `machines` were given no certificate. */
const EVICTION = z.object({ machines: z.array(z.string()), ca: z.string() })

export type Eviction = z.infer<typeof EVICTION>

export function readEviction({ path }: DeploymentFolder): Eviction | null {
  return existsSync(join(path, FILE)) ? readJsonFile(join(path, FILE), EVICTION) : null
}

export function writeEviction(folder: DeploymentFolder, eviction: Eviction): void {
  folder.write(FILE, `${JSON.stringify(eviction)}\n`)
}

export function endEviction({ path }: DeploymentFolder): void {
  rmSync(join(path, FILE), { force: true })
}

/** Refuses if an unfinished eviction has a machine that is not among `covered`. */
export function refuseDuringEviction(
  folder: DeploymentFolder,
  covered: readonly string[] = [],
): void {
  const machines = readEviction(folder)?.machines ?? []
  if (machines.every(name => covered.includes(name))) return
  throw new Refusal(
    `an eviction is unfinished: first run shardglass evict --machines ${machines.join()} --yes`,
  )
}
