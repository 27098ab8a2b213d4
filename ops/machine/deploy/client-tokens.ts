// The client tokens' part of a rotation after a theft. Whoever had the peer token could add a token under any
// name, author and date. So every token is revoked, except new ones and those that are vouched for.

import type { ShardmasterClient } from '../../../server/client/clerk.ts'
import type { ListedToken } from '../../../server/client/shardmaster/token-calls.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { poll } from '../../../server/process/poll.ts'
import { RELOAD_WAIT_MS } from './agents.ts'

/** Allows for an election, since the stolen machine may have led the shardmasters. */
export const PATIENT = { timeoutMs: 60_000 }
/** As many as the client has connections. Each waits 2 s for the stolen machine to confirm. */
const REVOCATIONS_AT_ONCE = 4

/** Refuses unless each name can only mean the token that the operator knows by it. */
function checkKept(tokens: readonly ListedToken[], names: readonly string[]): void {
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
 * Revokes every valid token but those named in `own` and `kept`, and returns the names. Resolves
 * once the agents of `machines` refuse them.
 */
export async function revokeOthers(
  client: ShardmasterClient,
  machines: readonly { readonly name: string }[],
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
