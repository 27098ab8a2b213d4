// The etcd front of a cluster that runs in this process.

import { Clerk } from '../../../server/client/clerk.ts'
import { AS_PEER } from '../../../server/client/keyspaces/link.ts'
import { type FrontOptions, startFront } from '../../../server/etcd/front.ts'
import { openFrontLink } from '../../../server/network/front/channels.ts'
import type { ClusterAccess } from './testing.ts'

export type DevFront = { readonly url: string; stop(): Promise<void> }
type Options = Pick<FrontOptions, 'log'> &
  Partial<Pick<FrontOptions, 'tokens' | 'tls' | 'acts'>> & { readonly port: number }

/** Listens on loopback. By default it serves the keyspace `default`, without credentials. */
export async function openFront(
  { shardmasters, peerToken }: Pick<ClusterAccess, 'shardmasters'> & { readonly peerToken: string },
  { port, tokens = 'open', tls = null, ...more }: Options,
): Promise<DevFront> {
  const clerk = new Clerk({ ...AS_PEER, shardmasters, token: peerToken })
  const link = openFrontLink(clerk, () => [peerToken])
  const urls: string[] = []
  const address = { host: '127.0.0.1', port }
  const members = (): readonly string[] => urls
  const front = await startFront({ address, tls, link, tokens, members, ...more })
  const url = `${tls === null ? 'http' : 'https'}://${address.host}:${front.port}`
  urls.push(url)
  const close = (): Promise<void> => {
    link.close()
    return clerk.close()
  }
  return { url, stop: () => front.stop().finally(close) }
}
