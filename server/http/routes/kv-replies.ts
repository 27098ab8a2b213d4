// Interprets the replies of shardkv replicas: as HTTP responses, as results in a batch, and as
// retry decisions for the gateway. Also caches each shard's location headers.

import { unreachable } from '../../base/assert.ts'
import { type ByteString, textOf } from '../../base/bytes.ts'
import { OPERATIONS } from '../../base/operations.ts'
import type { NodeStatus } from '../../base/status.ts'
import type { Numbering } from '../../client/calls/numbering.ts'
import { FORWARDING_ADMISSION } from '../../node/admission/shardkv-policy.ts'
import { missingDataText } from '../../shardkv/config/missing-data.ts'
import type { KeyRequest, ShardkvRequest } from '../../shardkv/kv/operation.ts'
import type { ShardkvMachine } from '../../shardkv/machine.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import { isRun, type KeyReply, type RunReply } from '../../shardkv/wire/reply.ts'
import { gidsOf } from '../../shardmaster/changes/change.ts'
import { type Config, shardOf } from '../../shardmaster/config/config.ts'
import { type Exchange, type HeaderBlock, type HttpResponse, headerBlock } from '../exchange.ts'
import { conditionalRead, isNever } from '../gate/headers.ts'
import {
  type Outcome,
  type Problem,
  problem,
  type RejectionDetails,
  rejectionProblem,
} from '../gate/problem.ts'
import type { GatewayOptions } from '../gateway/context.ts'
import { createForwarder, type Gateway } from '../gateway/gateway.ts'
import { AGAIN, FINAL, MAY_HAVE_RUN, type RetryDecision } from '../gateway/retry-decision.ts'
import type { Traffic } from '../traffic.ts'

export type ShardkvGateway = Gateway<ShardkvRequest, ShardkvReply>
const PARTLY: RetryDecision = { type: 'partly' }

export type KvRoutesOptions = {
  readonly gateway: ShardkvGateway
  /** Assigns request ids to writes that arrive without one. */
  readonly numbering: Numbering
  /** Returns a key's location according to this replica's configuration. */
  readonly describe: (key: ByteString) => KeyLocation
  readonly traffic: Traffic
  readonly cluster: () => ClusterLayout
  readonly status: () => NodeStatus
  /** The `Shardglass-Retry-Ms` of the request whose lists are read with these options. */
  readonly retryMs?: number | undefined
}

/** The cluster's shards and groups, as far as this replica knows. */
export type ClusterLayout = {
  readonly shards: number
  readonly gids: readonly number[]
  /** How keys are assigned to shards; default `hash`. */
  readonly partitioner?: Config['partitioner'] | undefined
  /** shard → gid, as far as this replica knows. */
  readonly owners?: readonly number[]
  /**
   * Returns a shard's previous owner, which may have left the cluster and still serve the shard.
   */
  readonly sourceOf?: (shard: number) => number | null
  /**
   * Rises with each recovery and restore; default 0. Versions from different epochs cannot be
   * compared, so a new epoch resets all watches and cursors.
   */
  readonly epoch?: number
  /** Tells this cluster from others of the same name. */
  readonly identity?: Config['identity']
}

/** A key's shard and owner, as far as this replica knows. */
export type KeyLocation = {
  readonly config: number
  readonly shard: number
  readonly group: number
  /** Base URLs of that group's replicas; the position is the replica id. */
  readonly servers: readonly string[]
  /** `config`, `shard` and `group` as response headers. */
  readonly headers: readonly string[]
  /** The precomputed headers of a response without a value. */
  readonly withoutValue: HeaderBlock
  /** The precomputed headers of a response with a value. */
  readonly withValue: HeaderBlock
}

const VALUE_HEADERS = [
  ...['Content-Type', 'application/octet-stream'],
  ...['X-Content-Type-Options', 'nosniff'],
  ...['Content-Disposition', 'attachment'],
]

type ShardOwner = Pick<KeyLocation, 'config' | 'shard' | 'group' | 'servers'>

export function keyLocation(location: ShardOwner): KeyLocation {
  const { config, shard, group } = location
  const headers = [
    ...['Shardglass-Config', String(config)],
    ...['Shardglass-Shard', String(shard)],
    ...['Shardglass-Group', String(group)],
  ]
  const withoutValue = headerBlock([...headers, 'Cache-Control', 'no-store'])
  const withValue = headerBlock([...withoutValue.list, ...VALUE_HEADERS])
  return { ...location, headers, withoutValue, withValue }
}

const NOWHERE = keyLocation({ config: 0, shard: 0, group: 0, servers: [] })

/** The source of base URLs that are newer than the adopted configuration. */
type NewerMembers = Pick<ShardkvMachine, 'membersConfig' | 'serversOf'>

/** Caches each shard's location per configuration, since every request needs one. */
export class KeyLocations {
  private readonly config: () => Config | null
  private readonly members: NewerMembers | undefined
  private latest: Config | null = null
  private latestMembers: Config | null = null
  private locations: (KeyLocation | undefined)[] = []

  /** `config` returns the newest adopted configuration, or null before the first. */
  constructor(config: () => Config | null, members?: NewerMembers) {
    this.config = config
    this.members = members
  }

  cluster(): ClusterLayout {
    const {
      shards,
      groups,
      epoch = 0,
      identity,
      partitioner,
    } = this.config() ?? { shards: [], groups: {} }
    return {
      shards: shards.length,
      gids: gidsOf(groups),
      owners: shards,
      epoch,
      identity,
      partitioner,
    }
  }

  of(key: ByteString): KeyLocation {
    const config = this.config()
    if (config === null) return NOWHERE
    const members = this.members?.membersConfig() ?? null
    if (config !== this.latest || members !== this.latestMembers) this.locations = []
    this.latestMembers = members
    this.latest = config
    const shard = shardOf(key, config.partitioner, config.shards.length)
    let location = this.locations[shard]
    if (location === undefined) {
      const group = config.shards[shard] ?? 0
      const servers = this.members?.serversOf(group) ?? config.groups[String(group)] ?? []
      location = keyLocation({ config: config.num, shard, group, servers })
      this.locations[shard] = location
    }
    return location
  }
}

/** The request details needed to turn a reply into a problem. */
export type ProblemContext = {
  readonly isRead: boolean
  readonly location: KeyLocation
  /** The client does its own routing, so redirect it. */
  readonly isDirect: boolean
}

/** The request details needed to turn any reply into a response. */
type ReplyContext = ProblemContext & {
  readonly request: KeyRequest
  /** The response's trace headers. */
  readonly trace: readonly string[]
}

/** Counts an operation in the traffic statistics, if the reply shows that it ran. */
export function countRun(
  traffic: Traffic,
  isRead: boolean,
  reply: KeyReply | null,
  shard: number,
): void {
  if (reply === null || !isRun(reply)) return
  traffic.ran(shard, isRead, reply.staleMicros !== undefined)
}

/** Whether the cluster failed to serve the request. Client errors and absent keys do not count. */
export function isFailed(reply: KeyReply | null, isDirect: boolean): boolean {
  switch (reply?.type) {
    case undefined:
    case 'shardMoving':
    case 'shardLost':
    case 'noGroup':
    case 'overloaded':
    case 'unknown':
      return true
    case 'diskFull':
      return reply.quota === undefined
    case 'wrongGroup':
    case 'notLeader':
      // A client that does its own routing follows the redirect.
      return !isDirect
    default:
      return false
  }
}

/**
 * Adds `Idempotent-Replayed` if the reply is the stored result of an earlier attempt, which may no
 * longer describe the key. Without an Idempotency-Key the header is omitted: only this node can
 * have repeated the write, within the same request.
 */
export function withReplayHeader(
  exchange: Exchange,
  isReplayed: boolean | undefined,
  headers: readonly string[],
): readonly string[] {
  if (isReplayed !== true || exchange.header('idempotency-key') === undefined) return headers
  return [...headers, 'Idempotent-Replayed', 'true']
}

/** Builds the response to a single-key request, including the key's location headers. */
export function kvResponse(
  exchange: Exchange,
  reply: KeyReply | null,
  isDefinite: boolean,
  context: ReplyContext,
): HttpResponse | Problem {
  const { request, location } = context
  const trace = withReplayHeader(exchange, reply?.isReplayed, context.trace)
  if (reply === null || reply.type !== 'ok') {
    const failure = replyProblem(reply, isDefinite, context)
    const isWeak = reply?.type === 'conditionFailed' && request.type === 'write'
    const reported = isWeak && isNever(request.condition) ? { ...failure, detail: WEAK } : failure
    return withLocation(reported, location, trace)
  }
  const { slot, version, value, staleMicros, ttlMs } = reply
  const { group, withoutValue: common, withValue } = location
  const headers = ['Shardglass-Slot', String(slot), ...trace]
  if (request.type === 'write' && request.write.op === 'delete') {
    return { status: 204, common, headers, body: null, slot, group }
  }
  const etag = `"${version}"`
  headers.push('ETag', etag)
  if (ttlMs !== undefined) headers.push('Shardglass-TTL', String(ttlMs / 1000))
  if (request.type === 'write') {
    if (OPERATIONS[request.write.op].returns === 'nothing')
      return { status: 204, common, headers, body: null, slot, group }
    return { status: 200, common: withValue, headers, body: value, slot, group }
  }
  if (staleMicros !== undefined) {
    headers.push('Shardglass-Stale-Ms', String(Math.ceil(staleMicros / 1000)))
  }
  const response = { status: 200, common: withValue, headers, body: value }
  const other = { type: 'conditionFailed', version, slot } as const
  const conditional = conditionalRead(exchange, response, etag)
  return conditional ?? withLocation(replyProblem(other, true, context), location, trace)
}

/** Adds the location and trace headers to a problem. */
function withLocation(failure: Problem, location: KeyLocation, trace: readonly string[]): Problem {
  return { ...failure, headers: [...failure.headers, ...location.headers, ...trace] }
}

const WEAK =
  'a write cannot use a weak ETag (W/, added by compressing proxies): send the version alone'

/** Maps an unsuccessful reply to a problem. Null means that the deadline passed without a reply. */
export function replyProblem(
  reply: Exclude<KeyReply, { type: 'ok' }> | null,
  isDefinite: boolean,
  context: ProblemContext,
): Problem {
  const outcome: Outcome = isDefinite ? 'not_applied' : 'unknown'
  const { isRead, isDirect, location } = context
  if (reply === null) {
    if (isRead) return problem('timeout', 'no replica responded in time')
    return rejectionProblem({ type: 'silence' }, isDefinite, DETAILS)
  }
  if (isRun(reply)) return outcomeProblem(reply)
  switch (reply.type) {
    case 'wrongGroup': {
      if (!isDirect) return rejectionProblem({ type: 'notLeader' }, isDefinite, DETAILS)
      const { config, gid, servers } = reply
      const members = { config, gid, servers, leader: null }
      return problem('wrong-group', `group ${gid} serves this key`, { outcome, members })
    }
    case 'notLeader': {
      const { leader } = reply
      if (leader === null || !isDirect) return rejectionProblem(reply, isDefinite, DETAILS)
      const { config, group, servers } = location
      const members = { config, gid: group, servers, leader }
      return problem('wrong-group', `replica ${leader} leads this group`, { outcome, members })
    }
    case 'overloaded':
      if (reply.retryAfterMs === undefined) return rejectionProblem(reply, isDefinite, DETAILS)
      return shedProblem(reply.retryAfterMs, outcome)
    case 'diskFull':
      if (reply.quota !== undefined) return problem('quota-full', reply.quota, { outcome })
      return problem('disk-full', DISK_FULL, { outcome })
    case 'restoring':
      return problem('restoring', RESTORING, { outcome })
    case 'keyHeld':
      return problem('key-locked', KEY_LOCKED, { outcome })
    case 'olderRules':
      if (reply.isPending === true) return problem('not-ready', CATCHING_UP, { outcome })
      return problem('conflict', OLDER_VERSION, { outcome })
    case 'shardLost':
      return problem('shard-lost', lostDetail(reply.shard), { outcome })
    case 'shardMoving':
      return problem('shard-moving', 'the shard is moving: retry the request', { outcome })
    case 'noGroup':
      if (reply.missing !== undefined) {
        return problem('no-group', missingDataText(reply.missing, reply.config === 0), { outcome })
      }
      return problem('no-group', `no group has joined as of config ${reply.config}`, { outcome })
    default:
      return rejectionProblem(reply, isDefinite, DETAILS)
  }
}

/** The problem for a request that admission refused. */
export function shedProblem(retryAfterMs: number, outcome: Outcome = 'not_applied'): Problem {
  const detail = 'the group has more requests than it can serve before this deadline'
  return problem('overloaded', detail, { outcome, members: { retryAfterMs } })
}

/** The problem for an operation that ran but changed nothing. */
function outcomeProblem(reply: Exclude<RunReply, { type: 'ok' }>): Problem {
  switch (reply.type) {
    case 'noSuchKey': {
      const members = { version: 0 }
      return problem('no-such-key', 'the key is absent', { outcome: 'not_applied', members })
    }
    case 'conditionFailed': {
      const { version } = reply
      const headers = version === 0 ? [] : ['ETag', `"${version}"`]
      const detail = version === 0 ? 'the key is absent' : 'the key has a different version'
      const members = { version }
      return problem('condition-failed', detail, { outcome: 'not_applied', members, headers })
    }
    case 'notNumber':
      return problem('conflict', NOT_NUMBER, { outcome: 'not_applied' })
    case 'checkFailed': {
      const { version } = reply
      const detail = version === 0 ? 'a key is absent' : 'a key has a different version'
      const members = { key: textOf(reply.key), version }
      return problem('condition-failed', detail, { outcome: 'not_applied', members })
    }
    case 'givenUp':
      return problem('given-up', GIVEN_UP, { outcome: 'not_applied' })
    default:
      return unreachable(reply)
  }
}

function lostDetail(shard: number): string {
  return `the data of shard ${shard} was lost: an operator must restore it from a backup, or run shardctl reopen ${shard}`
}

export const KEY_LOCKED = 'a transaction has not released its lock yet: retry the request'
const DISK_FULL =
  "the group's disks are full, or nearly so: delete keys, move shards away or add space"
export const RESTORING = 'a backup is being restored: retry when that has finished'
const NOT_NUMBER = 'the value or the sum is not a whole number up to 2^53 - 1: nothing was added'
const GIVEN_UP =
  'its keys were locked for too long, or a disk was full: retry with a new Idempotency-Key'
const CATCHING_UP = 'the group is still adopting the cluster version: retry the request'
const OLDER_VERSION = 'this operation needs a newer cluster version: see shardctl upgrade'

const DETAILS: RejectionDetails = {
  unreached: 'no leader of the group that serves this key could be reached',
  repeat: 'retry with the same Idempotency-Key',
  mismatch: 'this Idempotency-Key was already used for a different request',
  expired: 'it may have been applied before; a retry cannot tell: read the key',
  lost: 'the leadership was lost while the request was in progress',
}

export function createGateway(
  options: GatewayOptions<ShardkvRequest, ShardkvReply>,
): ShardkvGateway {
  return createForwarder(options, {
    decide: decideShardkvRetry,
    admission: FORWARDING_ADMISSION,
    outcomeOf: reply => (reply.type === 'each' ? (reply.replies[0] ?? reply) : reply).type,
    mayChange,
  })
}

function mayChange(request: ShardkvRequest): boolean {
  const { type } = request
  if (type === 'keyspace') return request.session !== undefined
  return type === 'write' || type === 'writes' || type === 'atomic' || type === 'restore'
}

export function decideShardkvRetry(reply: ShardkvReply): RetryDecision {
  switch (reply.type) {
    case 'ok':
    case 'noSuchKey':
    case 'conditionFailed':
    case 'requestMismatch':
    case 'sessionExpired':
    case 'notNumber':
    case 'checkFailed':
    case 'givenUp':
    case 'listed':
    case 'changes':
    case 'restoreStatus':
    case 'backup':
    case 'snapshot':
      return FINAL
    case 'restoring':
      return { type: 'rejected' }
    case 'olderRules':
      return reply.isPending === true ? AGAIN : { type: 'rejected' }
    case 'diskFull':
      return { type: 'rejected' }
    case 'shardLost':
      return { type: 'rejected' }
    case 'notLeader':
      return { type: 'leader', leader: reply.leader }
    case 'wrongGroup': {
      const { config, gid, servers, isComing = false, source } = reply
      return servers.length === 0
        ? AGAIN
        : { type: 'group', config, gid, servers, isComing, source }
    }
    case 'noGroup':
      if (reply.missing !== undefined) return { type: 'rejected' }
      return { type: 'nowhere', config: reply.config }
    case 'shardMoving':
    case 'keyHeld':
      return AGAIN
    case 'overloaded': {
      const { retryAfterMs } = reply
      return retryAfterMs === undefined ? AGAIN : { type: 'shed', retryAfterMs }
    }
    case 'unknown':
      return MAY_HAVE_RUN
    case 'each':
      return decideEach(reply.replies)
    default:
      return unreachable(reply)
  }
}

/** A sub-batch is retried as a whole only if all its operations were rejected alike. */
function decideEach(replies: readonly KeyReply[]): RetryDecision {
  const [first] = replies
  if (first === undefined) return FINAL
  const decision = decideShardkvRetry(first)
  if (decision.type === 'final') {
    return replies.every(reply => decideShardkvRetry(reply).type === 'final') ? FINAL : PARTLY
  }
  return replies.every(reply => isLike(first, reply)) ? decision : PARTLY
}

function isLike(one: KeyReply, other: KeyReply): boolean {
  if (one.type !== other.type) return false
  return one.type !== 'wrongGroup' || other.type !== 'wrongGroup' || one.gid === other.gid
}
