// etcd's Snapshot call: a stream that sends the file as fast as its client reads.

import { randomUUID } from 'node:crypto'
import { withFields } from '../../http/acts/catalog.ts'
import type { Origin } from '../../http/acts/recorder.ts'
import { BEGUN, DONE, REFUSED } from '../../process/act-line.ts'
import { EVERYTHING } from '../../shardkv/keyspaces/rows.ts'
import { CODES, ERRORS, type EtcdError, ownError } from '../errors.ts'
import { type Method, type Rpc, requiredGrant, scopeOf, stream } from '../method.ts'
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
  const isDenied = keyspace.rights?.allows('read', EVERYTHING) === false
  const record = recorderOf(rpc, isDenied)
  if (isDenied) {
    record(`${REFUSED}forbidden`)
    throw ERRORS.denied
  }
  if (claim?.share.admits('watchers') === false) throw ERRORS.noMemory
  claim?.add(WORKING_BYTES)
  let state: 'new' | 'sending' | 'closed' = 'new'
  // The stream ends at the client's deadline. Each page has its own, which outlasts a failover.
  const own = { trace: context.trace, isCancelled: () => state === 'closed' }
  const start = (): void => {
    if (state !== 'new') return
    state = 'sending'
    record(BEGUN)
    send({ ...keyspace, claim, context: own }, outlet).then(
      () => {
        record(DONE)
        outlet.end(null)
      },
      error => {
        record('broken off')
        outlet.end(lasting(rpc.front.toError(error)))
      },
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

/** Returns a function that puts the snapshot into the audit log, with a result. */
function recorderOf(rpc: Rpc, isDenied: boolean): (result: string) => void {
  const { tokenName, keyspace } = rpc.admitted ?? requiredGrant(rpc)
  const act = { what: withFields('take a snapshot of a keyspace', keyspace) }
  const origin: Origin = {
    who: tokenName ?? '',
    address: rpc.connection.address,
    at: Date.now(),
    tag: `call ${randomUUID()}`,
    standing: isDenied ? 'refused' : 'other',
  }
  return result => void rpc.front.options.acts?.record(origin, act, result)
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
