// The calls by which an import reads etcd, and the failures that it handles. They are apart from the
// connection, so that the simulation runs the import without the gRPC library.

import type { ByteString } from '../../../server/base/bytes.ts'
import type { Sent } from '../../../server/etcd/wire/descriptor.ts'
import * as wire from '../../../server/etcd/wire/messages.ts'
import { RestoreError } from '../restore/target.ts'
import type { Pages } from './differences.ts'
import { pagesOf, type ReadPage } from './etcd-pages.ts'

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

/** The user lacks a permission. */
export class Denied extends RestoreError {}

/** With the revision 0, each page is the current one. */
export function keysOf(
  etcd: {
    call(method: typeof RANGE, request: Sent<wire.RangeRequest>): Promise<wire.RangeResponse>
  },
  prefix: ByteString,
  revision: number,
): Pages {
  const read: ReadPage = request =>
    etcd.call(RANGE, { ...request, revision }).catch((error: unknown) => {
      if (error instanceof TooLarge && request.limit > 1) return null
      throw error
    })
  return pagesOf(read, prefix)
}

export function compacted(): Setback {
  return new Setback('etcd has compacted the revision that was being read')
}
