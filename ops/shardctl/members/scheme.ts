// `shardctl members scheme https`: changes only the scheme of every replica's address.

import { placesOf } from '../../../server/client/clerk.ts'
import { ANY_PLAIN, setPlainRule } from '../../../server/client/connection/connect.ts'
import { nodeViews } from '../../cluster-state/cluster-view.ts'
import { CODE, type Session, sayFailure, show, UsageError } from '../session.ts'

/** Changes the addresses with one configuration per group. Safe to repeat after a failure. */
export async function changeScheme(session: Session, scheme: string): Promise<number> {
  if (scheme !== 'http' && scheme !== 'https') {
    throw new UsageError(`the scheme must be https or http, not "${scheme}"`)
  }
  const { shardmasters } = session
  let config = await shardmasters.query()
  const members = await shardmasters.members()
  const groups = [0, ...Object.keys(config.groups).map(Number)].map(gid => {
    const urls = placesOf(config, gid) ?? members[gid] ?? []
    return { gid, urls: urls.map(url => url && withScheme(url, scheme)) }
  })
  const all = groups.flatMap(({ urls }) => urls).filter(Boolean)
  // Probe over plain HTTP: a probe upgraded to TLS could succeed where the new addresses fail.
  if (scheme === 'http') setPlainRule(ANY_PLAIN)
  const silent = (await nodeViews(all, session.token)).filter(({ status }) => status === null)
  if (silent.length > 0) {
    const causes = silent.map(({ url, error, cause }) => `${url}: ${cause ?? error}`).join('; ')
    const detail = `every replica must respond over ${scheme} first: ${causes}`
    sayFailure({ code: 'conflict', detail }, session.isJson)
    return CODE.refused
  }
  for (const { gid, urls } of groups) {
    const options = { ifConfig: config.num, reason: `change to ${scheme}` }
    config = await shardmasters.address(gid, urls, options)
    session.hasChanged = true
  }
  show(session, config, `all ${all.length} replicas use ${scheme} in configuration ${config.num}`)
  return CODE.ok
}

/** Replaces a URL's scheme. The port stays the same, even if it was the old scheme's default. */
function withScheme(url: string, scheme: string): string {
  const { protocol, hostname, port, pathname } = new URL(url)
  const kept = port || (protocol === 'https:' ? '443' : '80')
  return `${scheme}://${hostname}:${kept}${pathname.replace(/\/$/, '')}`
}
