// The calls by which an import reads etcd, and the failures that it handles. They are apart from the
// connection, so that the simulation runs the import without the gRPC library.

import * as wire from '../../../server/etcd/wire/messages.ts'

export const RANGE = ['KV/Range', wire.RANGE_REQUEST, wire.RANGE_RESPONSE] as const
export const LEASES = ['Lease/LeaseLeases', wire.EMPTY, wire.LEASES_RESPONSE] as const
export const TIME_TO_LIVE = [
  'Lease/LeaseTimeToLive',
  wire.TIME_TO_LIVE_REQUEST,
  wire.TIME_TO_LIVE_RESPONSE,
] as const

/** The copy cannot continue at its revision, and needs another pass at the current one. */
export class Setback extends Error {
  override readonly name = 'Setback'
}

/** A response exceeds what the connection accepts. */
export class TooLarge extends Error {
  override readonly name = 'TooLarge'
}

export function compacted(): Setback {
  return new Setback('etcd has compacted the revision that was being read')
}
