// Replaces a deployment's peer token while it runs. admin/next-peer.token lets an interrupted
// rotation be continued.

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as z from 'zod'
import {
  PEER_TOKEN_POLL_MS,
  RETIRED_SUFFIX,
  readPeerTokens,
  retiredText,
} from '../../server/credentials/peer-tokens.ts'
import { createOnce } from '../../server/credentials/secrets.ts'
import { newToken } from '../../server/http/gate/auth.ts'
import { SETTINGS, SETTINGS_PATH } from '../agent/credentials.ts'
import { FILES } from '../agent/folder.ts'
import { PEER_TOKEN_PATH, type PeerTokenStep } from '../agent/token-files.ts'
import { callAgent } from '../deploy/agents.ts'
import { onEvery, type Phase, rotate } from '../deploy/rotation.ts'
import { adminAccess, required, untilToken } from './agents.ts'
import type { DeploymentFolder } from './folder.ts'
import type { Machine, Plan } from './plan.ts'

const NEXT_TOKEN = 'next-peer.token'
const PURPOSES = { add: 'add the new', switch: 'switch to the new', drop: 'drop the old' }

/** Refuses unless every agent responds, and can replace tokens. Changes nothing. */
export async function checkAgents(
  folder: DeploymentFolder,
  machines: readonly Machine[],
): Promise<void> {
  const check = async (machine: Machine): Promise<void> => {
    const call = { path: SETTINGS_PATH, schema: SETTINGS }
    const { retiredPeerTokens } = await callAgent(machine, adminAccess(folder), call)
    if (retiredPeerTokens === undefined) throw new Error('it runs a release before 0.5.0')
  }
  await onEvery(machines, required('use the agent', check))
}

export function isPeerTokenPending({ admin }: DeploymentFolder): boolean {
  return existsSync(join(admin, NEXT_TOKEN))
}

/** Sends the token to `machines`, and writes it into the folders of all machines of the plan. */
export async function replacePeerToken(
  folder: DeploymentFolder,
  plan: Plan,
  machines: readonly Machine[],
): Promise<void> {
  await checkAgents(folder, machines)
  const access = adminAccess(folder)
  const [ownFile, nextFile] = [join(folder.admin, FILES.peerToken), join(folder.admin, NEXT_TOKEN)]
  const token = createOnce(nextFile, newToken)
  const old = readPeerTokens(ownFile).filter(one => one !== token)
  const deliver = async (machine: Machine, step: Phase): Promise<void> => {
    const body: PeerTokenStep = { step, token }
    await callAgent(machine, access, { path: PEER_TOKEN_PATH, body, schema: z.object({}) })
    if (step === 'add') await untilToken(machine, { ...access, token }, 'known')
    if (step !== 'drop') return
    for (const one of old) await untilToken(machine, { ...access, token: one }, 'unknown')
  }
  const retire = async (): Promise<void> => {
    folder.replaceShared(plan, FILES.peerToken + RETIRED_SUFFIX, retiredText(ownFile, old))
    folder.replaceShared(plan, FILES.peerToken, `${token}\n`)
    // No process shows which token it sends. One that is later still is refused until it has reloaded.
    await sleep(2 * PEER_TOKEN_POLL_MS)
  }
  await rotate(machines, phase => ({
    ...(phase === 'drop' && { write: retire }),
    deliver: required(`${PURPOSES[phase]} peer token`, machine => deliver(machine, phase)),
  }))
  rmSync(nextFile)
}
