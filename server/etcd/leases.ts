// etcd's Lease service.

import type { ByteString } from '../base/bytes.ts'
import { LEASE_SECONDS_MAX } from '../base/limits.ts'
import { ERRORS } from './errors.ts'
import { deletionEnded, run, type Scope } from './scope.ts'
import type { MessageOf, Sent } from './wire/descriptor.ts'
import type {
  GRANT_REQUEST,
  HEADER_RESPONSE,
  LEASE_ID,
  LEASE_RESPONSE,
  LEASES_RESPONSE,
  TIME_TO_LIVE_REQUEST,
  TIME_TO_LIVE_RESPONSE,
} from './wire/messages.ts'

type Response<Descriptor> = Promise<Sent<MessageOf<Descriptor>>>
type LeaseId = MessageOf<typeof LEASE_ID>

/** etcd's default, to which it raises a shorter TTL. */
const SECONDS_MIN = 2

export async function grant(
  scope: Scope,
  request: MessageOf<typeof GRANT_REQUEST>,
): Response<typeof LEASE_RESPONSE> {
  if (request.TTL > LEASE_SECONDS_MAX) throw ERRORS.leaseTooLong
  // An id below 2^53 survives clients that keep it in a double.
  const lease = request.ID || BigInt(scope.client.environment.randomId())
  const seconds = Math.max(SECONDS_MIN, request.TTL)
  const { revision } = await run(scope, { type: 'grant', lease, seconds }, 'lease')
  return { header: { revision }, ID: lease, TTL: seconds }
}

export async function revoke(scope: Scope, { ID }: LeaseId): Response<typeof HEADER_RESPONSE> {
  const { revision, isDeleting } = await run(scope, { type: 'revoke', lease: ID }, 'done')
  if (!isDeleting) return { header: { revision } }
  await deletionEnded(scope, revision).catch(() => Promise.reject(ERRORS.timeout))
  return { header: { revision: revision + 1 } }
}

/** An unknown lease gets a TTL of 0. */
export async function keepAlive(scope: Scope, { ID }: LeaseId): Response<typeof LEASE_RESPONSE> {
  const { revision, seconds } = await run(scope, { type: 'renew', lease: ID }, 'lease')
  return { header: { revision }, ID, TTL: seconds }
}

export async function timeToLive(
  scope: Scope,
  request: MessageOf<typeof TIME_TO_LIVE_REQUEST>,
): Response<typeof TIME_TO_LIVE_RESPONSE> {
  const { ID } = request
  const keys: ByteString[] = []
  for (let keysFrom = request.keys ? '' : null; ; ) {
    const page = await run(scope, { type: 'lease', lease: ID, keysFrom }, 'lease')
    const header = { revision: page.revision }
    if (page.seconds === 0) return { header, ID, TTL: -1 }
    keys.push(...page.keys)
    keysFrom = page.next
    if (keysFrom === null)
      return {
        header,
        ID,
        TTL: Math.floor(page.remainingMs / 1000),
        grantedTTL: page.seconds,
        keys,
      }
  }
}

export async function listLeases(scope: Scope): Response<typeof LEASES_RESPONSE> {
  const leases: LeaseId[] = []
  for (let from: bigint | null = null; ; ) {
    const page = await run(scope, { type: 'leases', from }, 'leases')
    for (const ID of page.leases) leases.push({ ID })
    if (page.next === null) return { header: { revision: page.revision }, leases }
    from = page.next as bigint
  }
}
