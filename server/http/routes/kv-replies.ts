// Interprets the replies of shardkv replicas: as HTTP responses, as results in a batch, and as
// retry decisions for the gateway. Also caches each shard's location headers.

import { unreachable } from '../../base/assert.ts'
import type { NodeStatus } from '../../base/backend.ts'
import { type ByteString, textOf } from '../../base/bytes.ts'
import { OPERATIONS } from '../../base/operations.ts'
import type { Numbering } from '../../client/numbering.ts'
import { missingDataText } from '../../shardkv/config/missing-data.ts'
import type { KeyRequest, ShardkvRequest } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import { isRun, type KeyReply, type RunReply } from '../../shardkv/wire/reply.ts'
import { gidsOf } from '../../shardmaster/change.ts'
import { type Config, shardOf } from '../../shardmaster/config.ts'
import { type Answer, type Exchange, type HeaderBlock, headerBlock } from '../exchange.ts'
import { isNever, judgedRead } from '../gate/headers.ts'
import {
  type Outcome,
  type Problem,
  problem,
  type RefusalWords,
  refusalProblem,
} from '../gate/problem.ts'
import { createForwarder, type Gateway, type GatewayOptions } from '../gateway/gateway.ts'
import { AGAIN, FINAL, type Judgement, PERHAPS_RUN } from '../gateway/retry-decision.ts'
import type { Traffic } from '../traffic.ts'

export type ShardkvGateway = Gateway<ShardkvRequest, ShardkvReply>
const PARTLY: Judgement = { type: 'partly' }

export type KvRoutesOptions = {
  readonly gateway: ShardkvGateway
  /** Assigns request ids to writes that arrive without one. */
  readonly numbering: Numbering
  /** Returns a key's location according to this replica's configuration. */
  readonly describe: (key: ByteString) => KeyPlace
  readonly traffic: Traffic
  readonly cluster: () => ClusterPlaces
  readonly status: () => NodeStatus
}

/** The cluster's shards and groups, as far as this replica knows. */
export type ClusterPlaces = {
  readonly shards: number
  readonly gids: readonly number[]
  /** shard → gid, as far as this replica knows. */
  readonly owners?: readonly number[]
  /**
   * Returns a shard's previous owner, which may have left the cluster and still serve the shard.
   */
  readonly sourceOf?: (shard: number) => number | null
  /**
   * Versions of different epochs cannot be compared: a change resets all watches and cursors.
   * Default 0.
   */
  readonly epoch?: number
  readonly identity?: Config['identity']
}

/** A key's shard and owner, as far as this replica knows. */
export type KeyPlace = {
  readonly config: number
  readonly shard: number
  readonly group: number
  /** Base URLs of that group's replicas; the position is the replica id. */
  readonly servers: readonly string[]
  /** `config`, `shard` and `group` as response headers. */
  readonly headers: readonly string[]
  /** The fixed headers of a response without a value (`written`) and with one (`valued`). */
  readonly written: HeaderBlock
  readonly valued: HeaderBlock
}

const VALUE_HEADERS = [
  ...['Content-Type', 'application/octet-stream'],
  ...['X-Content-Type-Options', 'nosniff'],
  ...['Content-Disposition', 'attachment'],
]

type Place = Pick<KeyPlace, 'config' | 'shard' | 'group' | 'servers'>

export function keyPlace(place: Place): KeyPlace {
  const { config, shard, group } = place
  const headers = [
    ...['Shardglass-Config', String(config)],
    ...['Shardglass-Shard', String(shard)],
    ...['Shardglass-Group', String(group)],
  ]
  const written = headerBlock([...headers, 'Cache-Control', 'no-store'])
  const valued = headerBlock([...written.list, ...VALUE_HEADERS])
  return { ...place, headers, written, valued }
}

const NOWHERE = keyPlace({ config: 0, shard: 0, group: 0, servers: [] })

/** Caches each shard's location per configuration, since every request needs one. */
export class KeyPlaces {
  private readonly config: () => Config | null
  private latest: Config | null = null
  private places: (KeyPlace | undefined)[] = []

  /** `config` returns the newest adopted configuration, or null before the first. */
  constructor(config: () => Config | null) {
    this.config = config
  }

  cluster(): ClusterPlaces {
    const { shards, groups, epoch = 0, identity } = this.config() ?? { shards: [], groups: {} }
    return { shards: shards.length, gids: gidsOf(groups), owners: shards, epoch, identity }
  }

  of(key: ByteString): KeyPlace {
    const config = this.config()
    if (config === null) return NOWHERE
    if (config !== this.latest) this.places = []
    this.latest = config
    const shard = shardOf(key, config.partitioner, config.shards.length)
    let place = this.places[shard]
    if (place === undefined) {
      const group = config.shards[shard] ?? 0
      const servers = config.groups[String(group)] ?? []
      place = keyPlace({ config: config.num, shard, group, servers })
      this.places[shard] = place
    }
    return place
  }
}

/** The request details needed to turn a reply into a problem. */
export type ProblemContext = {
  readonly isRead: boolean
  readonly place: KeyPlace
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
    case 'diskFull':
    case 'overloaded':
    case 'unknown':
      return true
    case 'wrongGroup':
    case 'notLeader':
      // A client that does its own routing follows the redirect.
      return !isDirect
    default:
      return false
  }
}

/**
 * Marks a stored result, which may no longer describe the key. Without an Idempotency-Key only this
 * node can have repeated the write, within the same request.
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
export function kvAnswer(
  exchange: Exchange,
  reply: KeyReply | null,
  isDefinite: boolean,
  context: ReplyContext,
): Answer | Problem {
  const { request, place } = context
  const trace = withReplayHeader(exchange, reply?.isReplayed, context.trace)
  if (reply === null || reply.type !== 'ok') {
    const found = replyProblem(reply, isDefinite, context)
    const isWeak = reply?.type === 'conditionFailed' && request.type === 'write'
    const shown = isWeak && isNever(request.condition) ? { ...found, detail: WEAK } : found
    return placed(shown, place, trace)
  }
  const { slot, version, value, staleMicros, ttlMs } = reply
  const { group, written: common, valued } = place
  const headers = ['Shardglass-Slot', String(slot), ...trace]
  if (request.type === 'write' && request.write.op === 'delete') {
    return { status: 204, common, headers, body: null, slot, group }
  }
  const etag = `"${version}"`
  headers.push('ETag', etag)
  if (request.type === 'write') {
    if (OPERATIONS[request.write.op].returns === 'nothing')
      return { status: 204, common, headers, body: null, slot, group }
    return { status: 200, common: valued, headers, body: value, slot, group }
  }
  if (staleMicros !== undefined) {
    headers.push('Shardglass-Stale-Ms', String(Math.ceil(staleMicros / 1000)))
  }
  if (ttlMs !== undefined) headers.push('Shardglass-TTL', String(ttlMs / 1000))
  const answer = { status: 200, common: valued, headers, body: value }
  const other = { type: 'conditionFailed', version, slot } as const
  const judged = judgedRead(exchange, answer, etag)
  return judged ?? placed(replyProblem(other, true, context), place, trace)
}

/** Adds the location and trace headers to a problem. */
function placed(found: Problem, place: KeyPlace, trace: readonly string[]): Problem {
  return { ...found, headers: [...found.headers, ...place.headers, ...trace] }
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
  const { isRead, isDirect, place } = context
  if (reply === null) {
    if (isRead) return problem('timeout', 'no replica responded in time')
    return refusalProblem({ type: 'silence' }, isDefinite, WORDS)
  }
  if (isRun(reply)) return outcomeProblem(reply)
  switch (reply.type) {
    case 'wrongGroup': {
      if (!isDirect) return refusalProblem({ type: 'notLeader' }, isDefinite, WORDS)
      const { config, gid, servers } = reply
      const members = { config, gid, servers, leader: null }
      return problem('wrong-group', `group ${gid} serves this key`, { outcome, members })
    }
    case 'notLeader': {
      const { leader } = reply
      if (leader === null || !isDirect) return refusalProblem(reply, isDefinite, WORDS)
      const { config, group, servers } = place
      const members = { config, gid: group, servers, leader }
      return problem('wrong-group', `replica ${leader} leads this group`, { outcome, members })
    }
    case 'diskFull':
      return problem('disk-full', DISK_FULL, { outcome })
    case 'restoring':
      return problem('restoring', RESTORING, { outcome })
    case 'keyHeld':
      return problem('key-locked', KEY_LOCKED, { outcome })
    case 'olderRules':
      if (reply.isPending === true) return problem('not-ready', CATCHING_UP, { outcome })
      return problem('conflict', OLDER_RULES, { outcome })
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
      return refusalProblem(reply, isDefinite, WORDS)
  }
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
const DISK_FULL = "the group's disks are full: delete keys, move shards away or add space"
export const RESTORING = 'a backup is being restored: retry when that has finished'
const NOT_NUMBER = 'the value or the sum is not a whole number up to 2^53 - 1: nothing was added'
const GIVEN_UP =
  'its keys were locked for too long, or a disk was full: retry with a new Idempotency-Key'
const CATCHING_UP = 'the group is still adopting the cluster version: retry the request'
const OLDER_RULES = 'this operation needs a newer cluster version: see shardctl upgrade'

const WORDS: RefusalWords = {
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
    judge: judgeShardkvReply,
    outcomeOf: reply => (reply.type === 'each' ? (reply.replies[0] ?? reply) : reply).type,
    mayChange: ({ type }) =>
      type === 'write' || type === 'writes' || type === 'atomic' || type === 'restore',
  })
}

function judgeShardkvReply(reply: ShardkvReply): Judgement {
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
    case 'overloaded':
      return AGAIN
    case 'unknown':
      return PERHAPS_RUN
    case 'each':
      return judgeEach(reply.replies)
    default:
      return unreachable(reply)
  }
}

/** A sub-batch is retried as a whole only if all its operations were rejected alike. */
function judgeEach(replies: readonly KeyReply[]): Judgement {
  const [first] = replies
  if (first === undefined) return FINAL
  const judgement = judgeShardkvReply(first)
  if (judgement.type === 'final') {
    return replies.every(reply => judgeShardkvReply(reply).type === 'final') ? FINAL : PARTLY
  }
  return replies.every(reply => isLike(first, reply)) ? judgement : PARTLY
}

function isLike(one: KeyReply, other: KeyReply): boolean {
  if (one.type !== other.type) return false
  return one.type !== 'wrongGroup' || other.type !== 'wrongGroup' || one.gid === other.gid
}
