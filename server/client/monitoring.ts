// What nodes and their observers agree on, so that watching many replicas takes few requests.

import { anyText } from '../base/lenient-schema.ts'
import { described, mapping, measured, object, opaque, uint, type ValueOf } from '../base/schema.ts'

/** On a hosted replica's status: `HOST/RUN`, two ids that last until the respective restart. */
export const HOST_HEADER = 'shardglass-host'
/** On a scrape: the metric families to print, separated by commas. */
export const FAMILIES_HEADER = 'shardglass-families'
export const HOST_READS_PATH = '/v1/host/reads'

/** Whether a host serves this request target in a batch. None of them streams or waits for a change. */
export function isHostRead(target: string): boolean {
  return /^\/(?:metrics|v1\/(?:status|links|clients\?[\w=&]+|kv\?key=[\w%.!~*'()-]+))$/.test(target)
}

const result = object({
  status: uint,
  /** Empty for a key that exists: a probe needs no value. */
  body: anyText,
  /** How long this result waited for the slowest of its batch. */
  heldMs: measured,
})
export type HostReadResult = ValueOf<typeof result>

export const hostReadResults = object({
  results: described(opaque(mapping(/^/, result)), 'by run: status, body and heldMs'),
})
