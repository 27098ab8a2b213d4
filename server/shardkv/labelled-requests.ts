// How a request's session label (replica/session-label.ts) gets into the log, or is left out for
// replicas that do not know labels.

import type { ByteString } from '../base/bytes.ts'
import type { ShardkvRequest } from './operation.ts'

/** What identifies the sessions that a request uses. */
export type Labelled = {
  /** With its label. */
  readonly client: string
  readonly keys: readonly ByteString[]
}

/** Null for a request without a label. */
export function labelledOf(request: ShardkvRequest): Labelled | null {
  if (request.type !== 'write' && request.type !== 'writes' && request.type !== 'atomic')
    return null
  const { client, label } = request.type === 'writes' ? request : request.session
  if (label === undefined) return null
  if (request.type === 'write') return { client: client + label, keys: [request.key] }
  const items = request.type === 'writes' ? request.writes : request.items
  return { client: client + label, keys: items.map(({ key }) => key) }
}

/** The request without its `label` field, and under the name `client` if one is given. */
export function unlabelled(request: ShardkvRequest, client?: string): ShardkvRequest {
  if (request.type === 'writes') {
    const { label: _, ...rest } = request
    return { ...rest, client: client ?? rest.client }
  }
  if (request.type !== 'write' && request.type !== 'atomic') return request
  const { label: _, ...session } = request.session
  return { ...request, session: { ...session, client: client ?? session.client } }
}
