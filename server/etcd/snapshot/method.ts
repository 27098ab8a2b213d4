// etcd's Snapshot call: a stream that sends the file as fast as its client reads.

import { EVERYTHING } from '../../shardkv/keyspaces/rows.ts'
import { CODES, ERRORS, type EtcdError, ownError } from '../errors.ts'
import { type Method, type Rpc, scopeOf, stream } from '../method.ts'
import type { Scope } from '../scope.ts'
import type { Outlet, StreamHandler } from '../stream.ts'
import type { MessageOf, Sent } from '../wire/descriptor.ts'
import { EMPTY, SNAPSHOT_RESPONSE } from '../wire/messages.ts'
import { snapshotOf } from './snapshot.ts'

type Responses = Outlet<Sent<MessageOf<typeof SNAPSHOT_RESPONSE>>>

/** Two pages of keys, and the nodes that are made of one. */
const WORKING_BYTES = 8 * 1024 * 1024

export const SNAPSHOT_METHOD: Method = stream(
  'Maintenance/Snapshot',
  'maintenance/snapshot',
  [EMPTY, SNAPSHOT_RESPONSE],
  openSnapshot,
)

/** The gateway's empty body is an empty request. */
function openSnapshot(rpc: Rpc, outlet: Responses): StreamHandler<unknown> {
  const { claim, context, ...keyspace } = scopeOf(rpc)
  if (keyspace.rights?.allows('read', EVERYTHING) === false) throw ERRORS.denied
  if (claim?.share.admits('watchers') === false) throw ERRORS.noMemory
  claim?.add(WORKING_BYTES)
  let state: 'new' | 'sending' | 'closed' = 'new'
  // The stream ends at the client's deadline. Each page has its own, which outlasts a failover.
  const own = { trace: context.trace, isCancelled: () => state === 'closed' }
  const start = (): void => {
    if (state !== 'new') return
    state = 'sending'
    send({ ...keyspace, claim, context: own }, outlet).then(
      () => outlet.end(null),
      error => outlet.end(lasting(rpc.front.toError(error))),
    )
  }
  return {
    onRequest: start,
    onRequestsEnd: start,
    close() {
      state = 'closed'
    },
  }
}

/** After `Unavailable`, etcdctl tries again without end, and a backup job would hang. */
function lasting(error: EtcdError): EtcdError {
  if (error.code !== CODES.unavailable) return error
  return ownError('failedPrecondition', `the snapshot has failed (${error.message})`)
}

async function send(scope: Scope, outlet: Responses): Promise<void> {
  for await (const { revision, blob, remaining } of snapshotOf(scope)) {
    outlet.send({ header: { revision }, remaining_bytes: remaining, blob })
    await outlet.drained()
  }
}
