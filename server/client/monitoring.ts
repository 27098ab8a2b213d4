// What nodes and their observers agree on, so that watching many replicas takes few requests.

/** On a hosted replica's status: `HOST/RUN`, two ids that last until the respective restart. */
export const HOST_HEADER = 'shardglass-host'
/** On a scrape: the metric families to print, separated by commas. Earlier releases ignore it. */
export const FAMILIES_HEADER = 'shardglass-families'
export const HOST_READS_PATH = '/v1/host/reads'

/** Whether a host serves this request target in a batch. None of them streams or waits for a change. */
export function isHostRead(target: string): boolean {
  return /^\/(?:metrics|v1\/status|v1\/links|v1\/kv\?key=[\w%.!~*'()-]+)$/.test(target)
}

export type HostReadResult = {
  readonly status: number
  /** Empty for a key that exists: a probe needs no value. */
  readonly body: string
  /** How long this result waited for the slowest of its batch. */
  readonly heldMs: number
}
