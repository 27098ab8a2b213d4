// Reads one JSON report from each of several nodes, for figures that are summed over a cluster.

import { lenient } from '../../server/base/lenient-schema.ts'
import type { Schema } from '../../server/base/schema.ts'
import { callJson, type NodeCall } from '../../server/client/connection/call-node.ts'

export type Coverage = {
  /** How many nodes reported. */
  readonly nodes: number
  /** Nodes that did not report; their figures are missing from the totals. */
  readonly missing: readonly { readonly url: string; readonly error: string }[]
}

/** Never rejects. */
export async function readReports<Report extends object>(
  urls: readonly string[],
  call: NodeCall,
  schema: Schema<Report>,
): Promise<Coverage & { readonly reports: readonly Report[] }> {
  const read = async (url: string): Promise<Report | string> => {
    const { value, error } = await callJson(url, call, lenient(schema))
    if (error === null) return value
    return error.status === null ? error.detail : error.reason
  }
  const results = await Promise.all(urls.map(async url => ({ url, found: await read(url) })))
  const reports = results.flatMap(({ found }) => (typeof found === 'string' ? [] : [found]))
  const missing = results.flatMap(({ url, found }) =>
    typeof found === 'string' ? [{ url, error: found }] : [],
  )
  return { reports, nodes: reports.length, missing }
}
