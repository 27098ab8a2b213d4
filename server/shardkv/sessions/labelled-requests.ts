// Converts a request with a session label (replica/session-label.ts): the label becomes part of the
// client's name in the log.

import type { ShardkvRequest } from '../kv/operation.ts'

/** The client's name with its label; null for a request without a label. */
export function labelledOf(request: ShardkvRequest): string | null {
  if (request.type !== 'write' && request.type !== 'writes' && request.type !== 'atomic')
    return null
  const { client, label } = request.type === 'writes' ? request : request.session
  return label === undefined ? null : client + label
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
