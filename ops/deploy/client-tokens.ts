// The client tokens' part of an eviction. Whoever had the peer token could add a token under any
// name, author and date. So every token is revoked, except new ones and those that are vouched for.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import * as z from 'zod'
import type { ShardmasterClient } from '../../server/client/clerk.ts'
import type { ListedToken } from '../../server/client/shardmaster/token-calls.ts'
import { readTokens } from '../../server/credentials/tokens-file.ts'
import { hashToken, newToken } from '../../server/http/gate/auth.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { poll } from '../../server/process/poll.ts'
import { FILES } from '../agent/folder.ts'
import { FILE_TOKENS_PATH, type FileTokens } from '../agent/token-files.ts'
import type { Machine, Plan } from '../provision/plan.ts'
import { adminAccess, callAgent, onEvery, RELOAD_WAIT_MS, untilToken } from './agents.ts'
import { type DeploymentFolder, TOKENS } from './folder.ts'

/** Allows for an election, since the evicted machine may have led the shardmasters. */
export const PATIENT = { timeoutMs: 60_000 }
/** As many as the client has connections. Each waits 2 s for the evicted machine to confirm. */
const REVOCATIONS_AT_ONCE = 4

/** Refuses unless each name can only mean the token that the operator knows by it. */
export function checkKept(tokens: readonly ListedToken[], names: readonly string[]): void {
  for (const name of names) {
    const [token, ...namesakes] = tokens.filter(one => one.name === name)
    const refuse = (why: string): never => {
      throw new Refusal(`the token ${name} cannot be kept: ${why}`)
    }
    if (namesakes.length > 0) refuse('several have had that name, and one may be forged')
    if (token?.state !== 'valid') refuse('there is no valid token of that name')
    if (token?.role === 'admin') refuse('whoever has seen an admin token can read the new secrets')
  }
}

/** The names of the valid tokens that are not `kept`. Admins come first: they can create more. */
export function doomedNames(
  tokens: readonly ListedToken[],
  kept: readonly string[],
): readonly string[] {
  const doomed = tokens.filter(({ name, state }) => state === 'valid' && !kept.includes(name))
  const admins = doomed.filter(({ role }) => role === 'admin')
  return [...new Set([...admins, ...doomed].map(({ name }) => name))]
}

/**
 * Replaces the tokens in the admin folder, except the `kept` ones, and returns the new names. They
 * go into the tokens files, like the first ones, so that they work in a cluster that is founded again.
 */
export async function replaceOwnTokens(
  folder: DeploymentFolder,
  plan: Plan,
  machines: readonly Machine[],
  kept: readonly string[],
): Promise<readonly string[]> {
  const staying = readTokens(join(folder.admin, FILES.tokens)).filter(one =>
    kept.includes(one.name),
  )
  const isKept = (file: string): boolean => {
    const hash = hashToken(folder.read(file)?.trim() ?? '')
    return staying.some(one => one.hash === hash)
  }
  // A revoked name stays revoked in every tokens file.
  const suffix = randomBytes(4).toString('hex')
  const fresh = TOKENS.filter(({ file }) => !isKept(file)).map(one => {
    return { ...one, name: `${one.name}-${suffix}`, token: newToken() }
  })
  const body: FileTokens = {
    add: fresh.map(({ name, role, token }) => ({ name, role, hash: hashToken(token) })),
  }
  const access = adminAccess(folder)
  await onEvery(machines, 'add the new admin token', async machine => {
    await callAgent(machine, access, { path: FILE_TOKENS_PATH, body, schema: z.object({}) })
    for (const { token } of fresh.filter(({ role }) => role === 'admin'))
      await untilToken(machine, { ...access, token }, 'known')
  })
  folder.replaceShared(
    plan,
    FILES.tokens,
    `${JSON.stringify([...staying, ...body.add], null, 2)}\n`,
  )
  for (const { file, token } of fresh) folder.write(file, `${token}\n`)
  return fresh.map(({ name }) => name)
}

/**
 * Revokes every valid token but those named in `own` and `kept`, and returns the names. Resolves
 * once the agents of `machines` refuse them, since an agent hands the peer token to any admin.
 */
export async function revokeOthers(
  client: ShardmasterClient,
  machines: readonly Pick<Machine, 'name'>[],
  { own, kept }: { readonly own: readonly string[]; readonly kept: readonly string[] },
): Promise<readonly string[]> {
  const tokens = await client.tokens.list(PATIENT)
  checkKept(tokens, kept)
  const twice = own.find(name => tokens.filter(one => one.name === name).length > 1)
  if (twice !== undefined) throw new Refusal(`somebody has added a second token named ${twice}`)
  const names = doomedNames(tokens, [...own, ...kept])
  // The shardmaster that responds may not have been told of the new admin token yet.
  const revoke = (name: string) => client.tokens.revoke(name, { ...PATIENT, force: true })
  for (let at = 0; at < names.length; at += REVOCATIONS_AT_ONCE)
    await Promise.all(names.slice(at, at + REVOCATIONS_AT_ONCE).map(revoke))
  const [first] = names
  if (first === undefined) return names
  const findLate = async () => {
    // A repeated revocation waits for confirmations of the whole list.
    const { confirmed } = await revoke(first)
    return machines.find(({ name }) => !confirmed.includes(`agent ${name}`))
  }
  const late = await poll(findLate, one => !one, { intervalMs: 0, timeoutMs: RELOAD_WAIT_MS })
  if (late) throw new Refusal(`the agent of ${late.name} has not confirmed the revocations`)
  return names
}
