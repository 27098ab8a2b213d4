// Node statuses for tests that care about a few fields only.

import { decodeStatus } from '../../../ops/cluster-state/node-status.ts'

/** A body of `/v1/status`. */
export function statusJson(fields: object): string {
  const node = { kind: 'shardkv', cluster: 'c', gid: 1, replica: 0, role: 'follower' }
  return JSON.stringify({ ...node, isReady: false, slots: {}, log: {}, ...fields })
}

export function statusWith(fields: object) {
  return decodeStatus(JSON.parse(statusJson(fields)))
}
