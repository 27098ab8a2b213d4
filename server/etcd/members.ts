// The fronts as etcd's members. Clients replace their endpoints with this list, so each URL must be
// one that the client can reach, and must select the same keyspace as the one it has used.

import { createHash } from 'node:crypto'
import { isHost } from '../http/gate/target.ts'
import { type Caller, hostOf } from './access.ts'

export type Member = {
  readonly ID: bigint
  readonly name: string
  readonly clientURLs: readonly string[]
}

/** A positive number of 63 bits that depends on the text alone. */
export function idOf(text: string): bigint {
  return createHash('sha256').update(text).digest().readBigUInt64BE() >> 1n
}

/**
 * `fronts` are base URLs. A client that came by an alias gets the aliases of its kind, and one that
 * came through a proxy only that.
 */
export function membersFor(
  caller: Caller,
  fronts: readonly string[],
  ownId: bigint,
  siblingsOf = (host: string): readonly string[] => [host],
): readonly Member[] {
  const { connection, authority } = caller
  const host = hostOf(caller)
  const namedPort = /:(\d+)$/.exec(authority)?.[1]
  const port = namedPort ?? String(connection.localPort)
  // Such is a proxy's own name for its upstream, which no client can resolve.
  const isUnusable = !isHost(host) || (namedPort === undefined && connection.serverName === null)
  const urls = fronts.map(front => new URL(front))
  const prefixes = ['', host.slice(0, host.indexOf('.') + 1)]
  const prefix = prefixes.find(one =>
    urls.some(url => one + url.hostname === host && url.port === port),
  )
  if (prefix !== undefined || (urls.length > 0 && (host === '' || isUnusable))) {
    return urls.map(url => ({
      ID: idOf(url.origin),
      name: url.host,
      clientURLs: [`${url.protocol}//${prefix ?? ''}${url.host}`],
    }))
  }
  // An alias does not tell which machine it leads to, so all must listen on the client's port.
  const hosts = urls.every(url => url.port === port) ? siblingsOf(host) : [host]
  return hosts.map(one => {
    const name = `${one}:${port}`
    const url = `${connection.isSecure ? 'https' : 'http'}://${name}`
    return { ID: one === host ? ownId : idOf(url), name, clientURLs: [url] }
  })
}
