// The log commands of keyspaces. Their times are the group's (kv/group-time.ts), as the leader
// measured them.

import * as form from './form.ts'

export type KeyspaceCommand =
  /** Runs a batch of calls, at most once. */
  | {
      readonly type: 'keyspaceCalls'
      readonly id: number
      readonly time: number
      readonly client: string
      readonly number: number
      readonly acked: number
      readonly fingerprint: number
      readonly calls: Uint8Array
    }
  /** Does a slice of the work that no client waits in a batch for: upkeep.ts. */
  | {
      readonly type: 'keyspaceUpkeep'
      readonly id: number
      readonly time: number
      /** Since when the leader has served the keyspace. */
      readonly servedSince: number
      /** The revision up to which a new sweep may go. */
      readonly sweepTo: number
    }

const { uint } = form

export const keyspaceCommandForm = form.union<KeyspaceCommand>({
  keyspaceCalls: {
    id: uint,
    time: uint,
    client: form.byteString(Number.POSITIVE_INFINITY),
    number: uint,
    acked: uint,
    fingerprint: uint,
    calls: form.bytes,
  },
  keyspaceUpkeep: { id: uint, time: uint, servedSince: uint, sweepTo: uint },
})
