// The methods of etcd's protocol: their paths in gRPC and in the JSON gateway, their messages, and
// what serves or refuses them.

import type { CallContext } from '../client/keyspaces/keyspace-client.ts'
import { hasCode } from '../client/problem.ts'
import type { Ending } from '../http/clients/endings.ts'
import { authenticate, grantOf } from './access.ts'
import { CONCURRENCY_METHODS } from './concurrency/methods.ts'
import { ERRORS, ownError } from './errors.ts'
import { TERM } from './front-state.ts'
import { HEALTH_METHODS } from './health.ts'
import { compact, deleteRange, put, range, txn } from './kv.ts'
import { grant, keepAlive, listLeases, revoke, timeToLive } from './leases.ts'
import { membersFor } from './members.ts'
import {
  type Method,
  type Rpc,
  refused,
  requiredGrant,
  scoped,
  scopeOf,
  stream,
  unary,
  watcherRoomOf,
} from './method.ts'
import {
  anyToken,
  mayChange,
  mayCompact,
  mayRead,
  mayRunTxn,
  onlyUnrestricted,
} from './permissions.ts'
import { type Scope, statusOf, sweepEnded } from './scope.ts'
import { SNAPSHOT_METHOD } from './snapshot/method.ts'
import { LEADERLESS_MS, type Outlet, Sequence, type StreamHandler } from './stream.ts'
import { WatchStream } from './watch/watch-stream.ts'
import type { MessageOf, Sent } from './wire/descriptor.ts'
import * as wire from './wire/messages.ts'

const NOSPACE = 1
const ACTIVATE = 1
const DEACTIVATE = 2

function openWatch(
  rpc: Rpc,
  outlet: Outlet<Sent<wire.WatchResponse>>,
): StreamHandler<wire.WatchRequest> {
  const { front, needsLeader, claim } = rpc
  const granted = requiredGrant(rpc)
  const keyspace = { client: front.clientOf(granted, needsLeader), feed: front.feedOf(granted) }
  const { statuses, toError } = front
  const shared = { room: watcherRoomOf(rpc), claim, rights: granted.rights, statuses, toError }
  const onFailure = (cause: Ending): void => front.usage.onFailure(rpc, 'Watch', cause)
  return new WatchStream({ ...keyspace, ...shared, outlet, needsLeader, onFailure })
}

function openKeepAlive(
  rpc: Rpc,
  outlet: Outlet<Sent<MessageOf<typeof wire.LEASE_RESPONSE>>>,
): StreamHandler<MessageOf<typeof wire.LEASE_ID>> {
  const { front, needsLeader } = rpc
  const { trace } = rpc.context
  const client = front.clientOf(requiredGrant(rpc), needsLeader)
  const toError = (error: unknown) => {
    const known = front.toError(error)
    return needsLeader && known === ERRORS.timeout ? ERRORS.noLeader : known
  }
  const sequence = new Sequence(outlet, toError, rpc.claim)
  const context: CallContext = {
    isCancelled: sequence.isCancelled,
    trace,
    withoutLeader: 'failSoon',
  }
  return {
    onRequest(request) {
      const deadlineAt = client.environment.nowMs() + LEADERLESS_MS
      const scope = { client, context: needsLeader ? { deadlineAt, ...context } : context }
      sequence.add(
        () => keepAlive(scope, request),
        response => outlet.send(response),
      )
    },
    onRequestsEnd: () =>
      sequence.add(
        async () => null,
        () => outlet.end(null),
      ),
    close() {
      sequence.isClosed = true
    },
  }
}

/** Needs no credentials, as in etcd. Without them it tells only the version. */
async function status(rpc: Rpc): Promise<Sent<MessageOf<typeof wire.STATUS_RESPONSE>>> {
  const { front } = rpc
  const common = { version: front.version, leader: front.memberId, raftTerm: TERM }
  if (grantOf(front.options.tokens, rpc) === null) return common
  const own = await front.statuses.read(scopeOf(rpc)).catch(error => {
    if (hasCode(error, 'no-leader') && !rpc.needsLeader) return null
    throw error
  })
  if (own === null) return { ...common, leader: 0n, errors: [ERRORS.noLeader.message] }
  const { revision, bytes, quota } = own
  return {
    ...common,
    header: { revision },
    dbSize: bytes,
    dbSizeInUse: bytes,
    raftIndex: revision,
    raftAppliedIndex: revision,
    errors: bytes >= quota ? [`memberID:${front.memberId} alarm:NOSPACE `] : [],
  }
}

/** A full quota is the one alarm. It clears by itself, so disarming it only waits for the sweep. */
async function alarm(
  rpc: Rpc,
  { action }: MessageOf<typeof wire.ALARM_REQUEST>,
): Promise<Sent<MessageOf<typeof wire.ALARM_RESPONSE>>> {
  const scope = scopeOf(rpc)
  if (action === ACTIVATE) throw ownError('unimplemented', 'an alarm cannot be raised by hand')
  const waits = action === DEACTIVATE
  const { revision, bytes, quota } = await (waits ? sweepEnded : statusOf)(scope)
  const alarms = bytes >= quota && !waits ? [{ memberID: rpc.front.memberId, alarm: NOSPACE }] : []
  return { header: { revision }, alarms }
}

async function defragment(scope: Scope): Promise<Sent<MessageOf<typeof wire.HEADER_RESPONSE>>> {
  const { revision } = await sweepEnded(scope)
  return { header: { revision } }
}

const { EMPTY, HEADER_RESPONSE } = wire
const leasePaths = (name: string): readonly string[] => [`lease/${name}`, `kv/lease/${name}`]

export const METHODS: readonly Method[] = [
  unary(
    'KV/Range',
    ['kv/range'],
    [wire.RANGE_REQUEST, wire.RANGE_RESPONSE],
    mayRead,
    (rpc, request) => range(scopeOf(rpc), request, rpc.front.counts),
  ),
  unary('KV/Put', ['kv/put'], [wire.PUT_REQUEST, wire.PUT_RESPONSE], mayChange, scoped(put)),
  unary(
    'KV/DeleteRange',
    ['kv/deleterange'],
    [wire.DELETE_REQUEST, wire.DELETE_RESPONSE],
    mayChange,
    scoped(deleteRange),
  ),
  unary('KV/Txn', ['kv/txn'], [wire.TXN_REQUEST, wire.TXN_RESPONSE], mayRunTxn, scoped(txn)),
  unary(
    'KV/Compact',
    ['kv/compaction'],
    [wire.COMPACT_REQUEST, HEADER_RESPONSE],
    mayCompact,
    scoped(compact),
  ),
  stream('Watch/Watch', 'watch', [wire.WATCH_REQUEST, wire.WATCH_RESPONSE], openWatch),
  unary(
    'Lease/LeaseGrant',
    ['lease/grant'],
    [wire.GRANT_REQUEST, wire.LEASE_RESPONSE],
    anyToken,
    scoped(grant),
  ),
  unary(
    'Lease/LeaseRevoke',
    leasePaths('revoke'),
    [wire.LEASE_ID, HEADER_RESPONSE],
    anyToken,
    scoped(revoke),
  ),
  stream(
    'Lease/LeaseKeepAlive',
    'lease/keepalive',
    [wire.LEASE_ID, wire.LEASE_RESPONSE],
    openKeepAlive,
  ),
  unary(
    'Lease/LeaseTimeToLive',
    leasePaths('timetolive'),
    [wire.TIME_TO_LIVE_REQUEST, wire.TIME_TO_LIVE_RESPONSE],
    anyToken,
    scoped(timeToLive),
  ),
  unary(
    'Lease/LeaseLeases',
    leasePaths('leases'),
    [EMPTY, wire.LEASES_RESPONSE],
    anyToken,
    scoped(listLeases),
  ),
  // Patroni asks for the members before it authenticates.
  unary(
    'Cluster/MemberList',
    ['cluster/member/list'],
    [EMPTY, wire.MEMBERS_RESPONSE],
    anyToken,
    async rpc => {
      const { options, memberId } = rpc.front
      return { members: membersFor(rpc, options.members(), memberId, options.siblingsOf) }
    },
  ),
  unary(
    'Maintenance/Status',
    ['maintenance/status'],
    [EMPTY, wire.STATUS_RESPONSE],
    anyToken,
    status,
  ),
  unary(
    'Maintenance/Alarm',
    ['maintenance/alarm'],
    [wire.ALARM_REQUEST, wire.ALARM_RESPONSE],
    anyToken,
    alarm,
  ),
  unary(
    'Maintenance/Defragment',
    ['maintenance/defragment'],
    [EMPTY, HEADER_RESPONSE],
    onlyUnrestricted,
    scoped(defragment),
  ),
  unary(
    'Auth/Authenticate',
    ['auth/authenticate'],
    [wire.AUTHENTICATE_REQUEST, wire.AUTHENTICATE_RESPONSE],
    anyToken,
    async (rpc, { name, password }) => {
      rpc.offered = password
      return { token: authenticate(rpc.front.options.tokens, name, password) }
    },
  ),
  unary(
    'Auth/AuthStatus',
    ['auth/status'],
    [EMPTY, wire.AUTH_STATUS_RESPONSE],
    onlyUnrestricted,
    async ({ front }) => ({
      enabled: front.options.tokens !== 'open',
    }),
  ),
  SNAPSHOT_METHOD,
  ...refused(
    'etcdserverpb.Maintenance',
    { Hash: 'maintenance/hash', HashKV: 'maintenance/hashkv' },
    'the replicas compare their data by themselves, and shardctl health reports a difference',
  ),
  ...refused(
    'etcdserverpb.Maintenance',
    { MoveLeader: 'maintenance/transfer-leadership' },
    'use shardctl drain',
  ),
  ...refused(
    'etcdserverpb.Maintenance',
    { Downgrade: 'maintenance/downgrade' },
    'see shardctl upgrade',
  ),
  ...refused(
    'etcdserverpb.Cluster',
    {
      MemberAdd: 'cluster/member/add',
      MemberRemove: 'cluster/member/remove',
      MemberUpdate: 'cluster/member/update',
      MemberPromote: 'cluster/member/promote',
    },
    'use shardctl machine',
  ),
  ...refused(
    'etcdserverpb.Auth',
    {
      AuthEnable: 'auth/enable',
      AuthDisable: 'auth/disable',
      UserAdd: 'auth/user/add',
      UserGet: 'auth/user/get',
      UserList: 'auth/user/list',
      UserDelete: 'auth/user/delete',
      UserChangePassword: 'auth/user/changepw',
      UserGrantRole: 'auth/user/grant',
      UserRevokeRole: 'auth/user/revoke',
      RoleAdd: 'auth/role/add',
      RoleGet: 'auth/role/get',
      RoleList: 'auth/role/list',
      RoleDelete: 'auth/role/delete',
      RoleGrantPermission: 'auth/role/grant',
      RoleRevokePermission: 'auth/role/revoke',
    },
    'give each program a keyspace, and use shardctl keyspace credentials',
  ),
  ...CONCURRENCY_METHODS,
  ...HEALTH_METHODS,
]
