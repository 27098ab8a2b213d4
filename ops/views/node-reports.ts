// Reads one JSON report from each of several nodes, for figures that are summed over a cluster.

import type * as z from 'zod'
import { callNode, jsonOf, type NodeCall } from '../../server/client/connection/call-node.ts'
import { failure } from '../../server/client/connection/connections.ts'
import { readProblem } from '../../server/client/problem.ts'

export type Coverage = {
  /** How many nodes reported. */
  readonly nodes: number
  /** Nodes that did not report; their figures are missing from the totals. */
  readonly missing: readonly { readonly url: string; readonly error: string }[]
}

/** Never rejects. `lacking` says what a release without the route does not do. */
export async function readReports<Report extends object>(
  urls: readonly string[],
  call: NodeCall,
  schema: z.ZodType<Report>,
  lacking: string,
): Promise<Coverage & { readonly reports: readonly Report[] }> {
  const read = async (url: string): Promise<Report | string> => {
    const response = await callNode(url, call)
    if (response.type === 'failed') return failure(response, false, url).detail
    if (response.status === 404) return `it runs a release that does not ${lacking}`
    if (response.status !== 200) return readProblem(response.status, response.body).detail
    return schema.safeParse(jsonOf(response.body)).data ?? 'its response is invalid'
  }
  const results = await Promise.all(urls.map(async url => ({ url, found: await read(url) })))
  const reports = results.flatMap(({ found }) => (typeof found === 'string' ? [] : [found]))
  const missing = results.flatMap(({ url, found }) =>
    typeof found === 'string' ? [{ url, error: found }] : [],
  )
  return { reports, nodes: reports.length, missing }
}
