// The etcd front of a cluster that runs in this process.

import { Clerk } from '../../../server/client/clerk.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import { type FrontOptions, startFront } from '../../../server/etcd/front.ts'
import type { ClusterAccess } from './testing.ts'

export type DevFront = { readonly url: string; stop(): Promise<void> }
type Options = Pick<FrontOptions, 'log'> &
  Partial<Pick<FrontOptions, 'tokens' | 'tls'>> & { readonly port: number }

/** Listens on loopback. By default it serves the keyspace `default`, without credentials. */
export async function openFront(
  { shardmasters, token }: Pick<ClusterAccess, 'shardmasters' | 'token'>,
  { port, log, tokens = 'open', tls = null }: Options,
): Promise<DevFront> {
  const clerk = new Clerk({ shardmasters, token })
  const urls: string[] = []
  const address = { host: '127.0.0.1', port }
  const members = (): readonly string[] => urls
  const front = await startFront({ address, tls, link: linkOf(clerk), tokens, members, log })
  const url = `${tls === null ? 'http' : 'https'}://${address.host}:${front.port}`
  urls.push(url)
  return { url, stop: () => front.stop().finally(() => clerk.close()) }
}
