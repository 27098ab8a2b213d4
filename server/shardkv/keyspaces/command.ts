// The log commands of keyspaces. Their times are the group's (kv/group-time.ts), as the leader
// measured them.

import * as form from './form.ts'
import type { Renewal } from './renewals.ts'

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
      /** When the leases' grace period began. It is negative if that was before the group's time. */
      readonly servedSince: number
      /** The revision up to which a new sweep may go. */
      readonly sweepTo: number
      /** Set if a disk of the group is tight, and the keyspace has history that can give way. */
      readonly isDiskTight?: boolean | undefined
      /** Their times are the shard's. */
      readonly renewals?: readonly Renewal[] | undefined
    }

const { uint } = form

/** Only from cluster version 7 on is a time negative. It then follows a number that no time reaches. */
const NEGATIVE = Number.MAX_SAFE_INTEGER
const signedTime: form.Form<number> = {
  write(writer, time) {
    if (time < 0) writer.uint(NEGATIVE)
    writer.uint(Math.abs(time))
  },
  read(reader) {
    const time = reader.uint()
    return time === NEGATIVE ? -reader.uint() : time
  },
}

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
  keyspaceUpkeep: {
    id: uint,
    time: uint,
    servedSince: signedTime,
    sweepTo: uint,
    isDiskTight: form.added(0, form.flag),
    renewals: form.added(1, form.list(form.struct<Renewal>({ lease: form.int64, at: uint }))),
  },
})
