// Reads the status of given addresses, some of which may be API ports and so no nodes themselves.

import { callJson } from '../../../server/client/connection/call-node.ts'
import { decodeMembers } from '../../../server/client/shardmaster/config-decode.ts'
import { type NodeView, nodeViews } from '../cluster-view.ts'

/** A machine may first wait for shardmasters that are frozen. */
const MEMBERS_MS = 5_000

/** Like `nodeViews`, but an API port stands for the replicas that it lists, which needs no quorum. */
export async function viewsBehind(
  urls: readonly string[],
  token: string,
): Promise<readonly NodeView[]> {
  const views = await nodeViews(urls, token)
  const lists = await Promise.all(
    views.map(({ url, error }) => (error === 'http-404' ? listedAt(url, token) : [])),
  )
  const added = [...new Set(lists.flat())].filter(url => !urls.includes(url))
  return [...(await nodeViews(added, token)), ...views.filter((_, at) => lists[at]?.length === 0)]
}

/** The replicas that a node or an API port lists; none if it does not respond. */
export async function listedAt(url: string, token: string): Promise<readonly string[]> {
  const call = { path: '/v1/members', token, timeoutMs: MEMBERS_MS }
  const { value: groups } = await callJson(url, call, decodeMembers)
  return Object.values(groups ?? {})
    .flat()
    .filter(Boolean)
}
