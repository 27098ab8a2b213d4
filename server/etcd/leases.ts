// etcd's Lease service.

import type { ByteString } from '../base/bytes.ts'
import { LEASE_SECONDS_MAX } from '../base/limits.ts'
import type { KeyspaceClient } from '../client/keyspaces/keyspace-client.ts'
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
export const SECONDS_MIN = 2

const lastIds = new WeakMap<KeyspaceClient, number>()

/**
 * Ids count up from a random one, so that leases which fall due in the same ms are listed in the
 * order of their grants. An id below 2^53 survives clients that keep it in a double.
 */
function nextId(client: KeyspaceClient): bigint {
  const id = ((lastIds.get(client) ?? client.environment.randomId()) % Number.MAX_SAFE_INTEGER) + 1
  lastIds.set(client, id)
  return BigInt(id)
}

export async function grant(
  scope: Scope,
  request: MessageOf<typeof GRANT_REQUEST>,
): Response<typeof LEASE_RESPONSE> {
  if (request.TTL > LEASE_SECONDS_MAX) throw ERRORS.leaseTooLong
  const lease = request.ID || nextId(scope.client)
  const seconds = Math.max(SECONDS_MIN, request.TTL)
  const { revision } = await run(scope, { type: 'grant', lease, seconds }, 'lease')
  return { header: { revision }, ID: lease, TTL: seconds }
}

export async function revoke(scope: Scope, { ID }: LeaseId): Response<typeof HEADER_RESPONSE> {
  const { revision, isDeleting } = await run(scope, { type: 'revoke', lease: ID }, 'done')
  if (!isDeleting) return { header: { revision } }
  const ended = await deletionEnded(scope, revision).catch(() => Promise.reject(ERRORS.timeout))
  // The slices may have passed only keys that a tombstone had deleted, and then issue no revision.
  return { header: { revision: Math.min(revision + 1, ended.revision) } }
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
  for (let keysFrom = request.keys ? '' : null; ;) {
    const page = await run(scope, { type: 'lease', lease: ID, keysFrom }, 'lease')
    const header = { revision: page.revision }
    if (page.seconds === 0) return { header, ID, TTL: -1 }
    if (page.keys.some(key => scope.rights?.allowsKey('read', key) === false)) throw ERRORS.denied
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

/** As in etcd, the lease that ends first comes first. */
export async function listLeases(scope: Scope): Response<typeof LEASES_RESPONSE> {
  const leases: (LeaseId & { readonly dueAt: number })[] = []
  for (let from: bigint | null = null; ;) {
    const page = await run(scope, { type: 'leases', from }, 'leases')
    for (const [at, ID] of page.leases.entries()) leases.push({ ID, dueAt: page.dueAt[at] ?? 0 })
    if (page.next === null) {
      leases.sort((a, b) => a.dueAt - b.dueAt)
      return { header: { revision: page.revision }, leases }
    }
    from = page.next as bigint
  }
}
