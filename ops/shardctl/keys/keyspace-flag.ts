// `--keyspace`, with which a command on keys works on a keyspace in place of the native keys.

import { Option } from 'commander'
import type { Clerk } from '../../../server/client/clerk.ts'
import { catalogOf, clientOf } from '../keyspaces/catalog.ts'
import type { Session } from '../session.ts'

export type KeyspaceFlag = { readonly keyspace?: string | undefined }

/** What these commands need of a Clerk. */
export type Keys = Pick<
  Clerk,
  'get' | 'put' | 'delete' | 'deletePrefix' | 'count' | 'list' | 'watch' | 'batch'
>

/** `native` names the command's options that a keyspace lacks. */
export function keyspaceOption(...native: string[]): Option {
  const help = 'use the keys of this keyspace; needs the role admin'
  return new Option('--keyspace <name>', help).conflicts(native)
}

export async function keysOf(session: Session, { keyspace }: KeyspaceFlag): Promise<Keys> {
  if (keyspace === undefined) return session.clerk
  const client = clientOf(session, await catalogOf(session).find(keyspace))
  // Loaded on use, so that other commands start without etcd's messages.
  const { KeyspaceKeys } = await import('../keyspaces/keys.ts')
  return new KeyspaceKeys(client, session.timeoutMs)
}
