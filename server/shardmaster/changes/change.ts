// Computes the next configuration from the latest one and a change (join, leave, move, …). The
// logged command carries all inputs, so every replica gets the same result. At cluster version 0
// sessions store the texts of rejections, so those texts must not change.

import { assert, unreachable } from '../../base/assert.ts'
import type { Rules } from '../../base/rules.ts'
import { parseBaseUrl } from '../config/base-url.ts'
import { type Cause, type Config, placesOf, type ShardMove } from '../config/config.ts'
import { nextEpoch } from '../config/epoch.ts'
import { problemOfSeats, seatsAfter, seatsOf } from '../config/seats.ts'
import type { AnyChange } from '../operation.ts'
import { isRecoveryChange } from '../recovery/change.ts'
import { applyRecovery, problemOfRecovery } from '../recovery/recovery.ts'
import {
  isRestoring,
  RESTORE_IN_PROGRESS,
  type RestoreChange,
  restoreStep,
} from '../recovery/restore.ts'
import { type CancelChange, type Cancelled, placementAfter } from './cancel.ts'
import { countMoves, rebalance } from './rebalance.ts'

export type RefusalKind = 'unknown-group' | 'conflict' | 'bad-request'

/** The rejection of a change that cannot be made. */
export type Refusal = {
  readonly type: 'refused'
  readonly kind: RefusalKind
  readonly detail: string
}

export type ChangeResult =
  | { readonly type: 'config'; readonly config: Config }
  /** The latest configuration already satisfies the change. */
  | { readonly type: 'unchanged'; readonly config: Config }
  | Refusal

/** What a change depends on besides the latest configuration. */
export type ChangeInputs = {
  readonly actor: string
  readonly reason: string
  /** Logged wall time, in ms since 1970. */
  readonly at: number
  /** The servers with which this gid last joined, even if it has left; null if it never joined. */
  readonly formerServers: (gid: number) => readonly string[] | null
  /** Whether all shards are at their owners, according to the groups' reports to the leader. */
  readonly isSettled: boolean
  /**
   * The number of keys in the cluster, according to the groups' reports; null if unknown. The last
   * group may not leave while there are keys, because nobody could read them.
   */
  readonly lastLeaveKeys: number | null
  /** The limits and features of the cluster version in effect. */
  readonly rules: Rules
}

/** Applies a change to `latest`. Returns the next configuration, `unchanged` or a rejection. */
export function applyChange(latest: Config, change: AnyChange, inputs: ChangeInputs): ChangeResult {
  const problem = problemOf(change, latest.shards.length, inputs.rules)
  if (problem !== null) return refuse('bad-request', problem)
  const tooEarly = whyNoSeats(change, inputs.rules)
  if (tooEarly !== null) return refuse('conflict', tooEarly)
  const movesShards = ['join', 'leave', 'move', 'moves'].includes(change.op)
  if (movesShards && isRestoring(latest)) return refuse('conflict', RESTORE_IN_PROGRESS)
  if (isRecoveryChange(change)) return applyRecovery(latest, change, inputs)
  switch (change.op) {
    case 'join':
      return join(latest, change, inputs)
    case 'leave':
      return leave(latest, change, inputs)
    case 'move':
      return move(latest, change, inputs)
    case 'moves':
      return moveMany(latest, change, inputs)
    case 'address':
      return readdress(latest, change, inputs)
    case 'restore':
      return restore(latest, change, inputs)
    case 'cancel':
      return requestCancel(latest, change, inputs)
    default:
      return unreachable(change)
  }
}

/** Why a change is invalid regardless of the current groups; null if it is valid. */
export function problemOf(change: AnyChange, shardCount: number, rules: Rules): string | null {
  if (isRecoveryChange(change)) return problemOfRecovery(change, shardCount)
  if (change.op === 'restore') return null
  if (change.op === 'moves') return problemOfMoves(change.moves, shardCount, rules)
  if (change.op === 'move') return problemOfMove(change, shardCount, rules)
  if (change.op === 'cancel') return problemOfCancel(change, shardCount, rules)
  const { gidMax } = rules
  const least = change.op === 'address' ? 0 : 1
  if (!isWhole(change.gid, least, gidMax)) {
    return `gid must be a whole number from ${least} to ${gidMax}`
  }
  return change.op === 'leave' ? null : problemOfServers(change, rules)
}

function problemOfMove(
  { shard, gid }: ShardMove,
  shardCount: number,
  { gidMax }: Rules,
): string | null {
  if (!isWhole(gid, 1, gidMax)) return `gid must be a whole number from 1 to ${gidMax}`
  if (isWhole(shard, 0, shardCount - 1)) return null
  return `shard must be a whole number from 0 to ${shardCount - 1}`
}

function problemOfMoves(
  moves: readonly ShardMove[],
  shardCount: number,
  rules: Rules,
): string | null {
  if (moves.length === 0) return 'moves must name at least one shard'
  const named = new Set<number>()
  for (const one of moves) {
    const problem = problemOfMove(one, shardCount, rules)
    if (problem !== null) return problem
    if (named.has(one.shard)) return `shard ${one.shard} is named twice`
    named.add(one.shard)
  }
  return null
}

function problemOfCancel(
  { gid, shards, force }: CancelChange,
  shardCount: number,
  { gidMax }: Rules,
): string | null {
  if (!isWhole(gid, 0, gidMax)) return `gid must be a whole number from 0 to ${gidMax}`
  if (force && gid === 0) return 'a forced cancellation must name the destination group'
  if (shards.every(shard => isWhole(shard, 0, shardCount - 1))) return null
  return `shards must be whole numbers from 0 to ${shardCount - 1}`
}

/** The gids of a configuration's groups, ascending. */
export function gidsOf(groups: Config['groups']): number[] {
  return Object.keys(groups)
    .map(Number)
    .sort((left, right) => left - right)
}

/** Whether a group is part of a configuration. */
export function isPresent(config: Config, gid: number): boolean {
  return Object.hasOwn(config.groups, String(gid))
}

function join(
  latest: Config,
  { gid, servers, seats: given = [] }: Extract<AnyChange, { op: 'join' }>,
  inputs: ChangeInputs,
): ChangeResult {
  const name = String(gid)
  const urls = servers.map(server => parseBaseUrl(server)?.url ?? '')
  const present = latest.groups[name]
  if (present !== undefined) {
    if (isSameList(present, urls)) return { type: 'unchanged', config: latest }
    return refuse('conflict', `group ${gid} has joined already, with other servers`)
  }
  const former = inputs.formerServers(gid)
  const { [name]: formerUrls = [], ...addresses } = latest.addresses ?? {}
  const isBack = isSameList(formerUrls.filter(hasAddress), urls)
  const isSame = isBack || (former !== null && isSameList(former, urls))
  const refusal = former === null ? null : whyNoRejoin(gid, isSame, inputs)
  if (refusal !== null) return refuse('conflict', refusal)
  const { groupsMax } = inputs.rules
  if (Object.keys(latest.groups).length >= groupsMax) {
    return refuse('conflict', `there are ${groupsMax} groups, which is the most`)
  }
  const cause: Cause = { op: 'join', gid, servers: urls, ...attribution(inputs) }
  // A group that rejoins with its former servers keeps its replica ids.
  const places = isBack ? formerUrls : urls
  const named = places.map(url => given[urls.indexOf(url)] ?? '')
  const fields = { cause, at: inputs.at, seats: seatsAfter(latest, gid, places, named) }
  const changes = isBack
    ? { groups: { ...latest.groups, [name]: fillGaps(formerUrls, urls) } }
    : { groups: { ...latest.groups, [name]: urls }, addresses }
  return { type: 'config', config: rebalanced(latest, { ...fields, ...changes }) }
}

/** Why a group that has left may not join again; null if it may. */
function whyNoRejoin(
  gid: number,
  isSame: boolean,
  { rules, isSettled }: ChangeInputs,
): string | null {
  if (!rules.movesMany) {
    return `group ${gid} has joined and left: gids are never reused`
  }
  if (isSame || isSettled) return null
  return `group ${gid} was here with other servers, and shards may still be on their way from them: try again when none is`
}

function leave(
  latest: Config,
  { gid }: Extract<AnyChange, { op: 'leave' }>,
  inputs: ChangeInputs,
): ChangeResult {
  if (!isPresent(latest, gid)) {
    if (inputs.formerServers(gid) !== null) return { type: 'unchanged', config: latest }
    return refuse('unknown-group', `no group ${gid} has ever joined`)
  }
  const { [String(gid)]: _left, ...groups } = latest.groups
  const gids = gidsOf(groups)
  const keys = inputs.lastLeaveKeys ?? 0
  if (gids.length === 0 && keys > 0) {
    return refuse(
      'conflict',
      `group ${gid} is the last one and holds ${keys} keys: let another group join first, ` +
        'or delete the keys; nothing could be read or written without a group',
    )
  }
  const cause: Cause = { op: 'leave', gid, ...attribution(inputs) }
  // The group keeps its seats, since it may need a repair before it has handed off its shards.
  const seats = inputs.rules.separatesMembers ? (latest.seats ?? {}) : seatsAfter(latest, gid, [])
  return { type: 'config', config: rebalanced(latest, { groups, seats, cause, at: inputs.at }) }
}

/**
 * The next configuration, with the shards rebalanced over the given groups. Pinned shards stay
 * where they are, unless their group has left, which unpins them.
 */
function rebalanced(
  latest: Config,
  fields: Pick<Config, 'groups' | 'addresses' | 'seats' | 'cause' | 'at'>,
): Config {
  const pinned = pinnedOf(latest).filter(shard => {
    return Object.hasOwn(fields.groups, String(latest.shards[shard]))
  })
  const shards = rebalance(latest.shards, gidsOf(fields.groups), pinned)
  return nextConfig(latest, { ...fields, shards, pinned })
}

/** Assigns one shard to a group, without rebalancing. The next join or leave rebalances. */
function move(
  latest: Config,
  { shard, gid }: Extract<AnyChange, { op: 'move' }>,
  inputs: ChangeInputs,
): ChangeResult {
  if (!isPresent(latest, gid)) return refuse('unknown-group', `there is no group ${gid}`)
  if (latest.shards[shard] === gid) return { type: 'unchanged', config: latest }
  const cause: Cause = { op: 'move', shard, gid, ...attribution(inputs) }
  const shards = latest.shards.with(shard, gid)
  const { groups } = latest
  return { type: 'config', config: nextConfig(latest, { groups, shards, cause, at: inputs.at }) }
}

/** Moves these shards in one configuration, without rebalancing. */
function moveMany(
  latest: Config,
  { moves, pin }: Extract<AnyChange, { op: 'moves' }>,
  inputs: ChangeInputs,
): ChangeResult {
  if (!inputs.rules.movesMany) {
    return refuse(
      'conflict',
      'several shards move at once, and are pinned, once the upgrade is finished',
    )
  }
  const invalidMove = moves.find(({ gid }) => !isPresent(latest, gid))
  if (invalidMove !== undefined)
    return refuse('unknown-group', `there is no group ${invalidMove.gid}`)
  const shards = [...latest.shards]
  const pinned = new Set(pinnedOf(latest))
  for (const { shard, gid } of moves) {
    shards[shard] = gid
    if (pin === true) pinned.add(shard)
    if (pin === false) pinned.delete(shard)
  }
  const isSame = countMoves(latest.shards, shards) === 0 && isSameSet(pinnedOf(latest), pinned)
  if (isSame) return { type: 'unchanged', config: latest }
  const cause: Cause = { op: 'moves', moves, pin, ...attribution(inputs) }
  const { groups } = latest
  const fields = { groups, shards, cause, at: inputs.at }
  const config = nextConfig(latest, {
    ...fields,
    pinned: [...pinned].sort((one, two) => one - two),
  })
  return { type: 'config', config }
}

/**
 * Adds, removes or readdresses replicas; no shard moves. A replica's id is the index of its
 * address, so a removed replica leaves ''. A group that has left changes without joining again.
 */
function readdress(
  latest: Config,
  { gid, servers, seats: given }: Extract<AnyChange, { op: 'address' }>,
  inputs: ChangeInputs,
): ChangeResult {
  if (!inputs.rules.changesAddresses) {
    return refuse('conflict', 'addresses change once the upgrade is finished')
  }
  const isListed = isPresent(latest, gid)
  const mayHaveLeft = gid !== 0 && !isListed && inputs.rules.separatesMembers
  const former = mayHaveLeft ? inputs.formerServers(gid) : null
  if (gid !== 0 && !isListed && former === null) {
    return refuse('unknown-group', `there is no group ${gid}`)
  }
  const before = former === null ? latest : { ...latest, groups: { [gid]: former } }
  const present = placesOf(before, gid)
  const refusal = present === null ? null : whyIncomplete(gid, present.length, servers)
  if (refusal !== null) return refuse('conflict', refusal)
  const all = servers.map(server => parseBaseUrl(server)?.url ?? '')
  const urls = all.slice(0, all.findLastIndex(hasAddress) + 1)
  const name = String(gid)
  const recorded = latest.addresses?.[name]
  const seats = seatsAfter(before, gid, urls, given)
  const hasSameSeats = isSameList(seatsOf(latest, gid) ?? [], seats[name] ?? [])
  if (recorded !== undefined && isSameList(recorded, urls) && hasSameSeats)
    return { type: 'unchanged', config: latest }
  const cause: Cause = { op: 'address', gid, servers: urls, ...attribution(inputs) }
  const shown = fillGaps(urls, latest.groups[name] ?? [])
  const groups = isListed ? { ...latest.groups, [name]: shown } : latest.groups
  const addresses = { ...latest.addresses, [name]: urls }
  const fields = { groups, shards: latest.shards, addresses, seats, cause, at: inputs.at }
  return { type: 'config', config: nextConfig(latest, fields) }
}

/**
 * Why the cluster version is too old for the change; null if it is not. Also checked before the
 * change is logged, because an older shardmaster could not read the command.
 */
export function whyNotYet(change: AnyChange, rules: Rules): string | null {
  const { op } = change
  const { cancelsMoves, restores } = rules
  if (change.op === 'restore' && change.source !== undefined && !rules.hasIdentity)
    return 'naming the source of a restore needs cluster version 4: see shardctl upgrade'
  if (op === 'restore' && !restores)
    return 'restoring needs cluster version 3: see shardctl upgrade'
  if (op !== 'cancel' || cancelsMoves) return whyNoSeats(change, rules)
  return 'cancelling moves needs cluster version 3: see shardctl upgrade'
}

function whyNoSeats(change: AnyChange, { machinesMax }: Rules): string | null {
  if (machinesMax > 0 || !('seats' in change)) return null
  return 'naming the machines of replicas needs cluster version 4: see shardctl upgrade'
}

function restore(latest: Config, change: RestoreChange, inputs: ChangeInputs): ChangeResult {
  const step = whyNotYet(change, inputs.rules) ?? restoreStep(latest, change, inputs.at)
  if (typeof step === 'string') return refuse('conflict', step)
  if (change.source !== undefined && latest.identity === undefined)
    return refuse('conflict', 'only a cluster with an identity records the source of a restore')
  const { groups, shards } = latest
  const fields = { groups, shards, cause: { ...change, ...attribution(inputs) }, at: inputs.at }
  return { type: 'config', config: nextConfig({ ...latest, ...step }, fields) }
}

function requestCancel(latest: Config, change: CancelChange, inputs: ChangeInputs): ChangeResult {
  const tooEarly = whyNotYet(change, inputs.rules)
  if (tooEarly !== null) return refuse('conflict', tooEarly)
  const { gid, force } = change
  if (gid !== 0 && !isPresent(latest, gid) && inputs.formerServers(gid) === null) {
    return refuse('unknown-group', `no group ${gid} has ever joined`)
  }
  const { groups, shards, epoch = 0 } = latest
  const cause: Cause = { ...change, ...attribution(inputs) }
  // A forced cancellation raises the floor for key versions (the epoch), because the destination
  // may have served a frozen shard and issued versions in it.
  const base = force ? { ...latest, epoch: nextEpoch(epoch, inputs.at) } : latest
  return { type: 'config', config: nextConfig(base, { groups, shards, cause, at: inputs.at }) }
}

/** The configuration that records the moves which a source group has cancelled. */
export function recordCancelled(latest: Config, { gid, handoffs }: Cancelled, at: number): Config {
  const { shards, holders } = placementAfter(latest, { gid, handoffs })
  const isRequested = handoffs.some(handoff => handoff.isRequested)
  const reason = isRequested ? 'as requested' : 'superseded while the destination made no progress'
  const cause: Cause = { op: 'cancelled', gid, handoffs, actor: `group-${gid}`, reason }
  return nextConfig({ ...latest, holders }, { groups: latest.groups, shards, cause, at })
}

/**
 * Why an address list is too short for the group's replicas; null if it is complete. The check
 * keeps a replica from being removed by omission.
 */
export function whyIncomplete(
  gid: number,
  replicas: number,
  { length }: readonly string[],
): string | null {
  if (length >= replicas) return null
  return `group ${gid} has ${replicas} replicas: name the address of each, in the order of their ids, and '' for one that is to go`
}

function hasAddress(url: string): boolean {
  return url !== ''
}

/**
 * Fills the gaps of removed replicas with their former addresses. Older readers of `groups` expect
 * no '', and already cope with a dead replica.
 */
export function fillGaps(urls: readonly string[], former: readonly string[]): readonly string[] {
  return urls.map((url, id) => url || (former[id] ?? urls.find(hasAddress) ?? ''))
}

export function pinnedOf({ pinned = [] }: Pick<Config, 'pinned'>): readonly number[] {
  return pinned
}

/** The configuration after `latest`, with the given fields replaced and the rest carried over. */
function nextConfig(
  latest: Config,
  fields: Pick<Config, 'groups' | 'shards' | 'pinned' | 'addresses' | 'seats' | 'cause' | 'at'>,
): Config {
  assert(fields.shards.length === latest.shards.length, 'the number of shards never changes')
  const pinned = fields.pinned ?? pinnedOf(latest)
  // Addresses of groups that have left are kept: they still hand off shards, and may rejoin.
  const addresses = fields.addresses ?? latest.addresses ?? {}
  const seats = fields.seats ?? latest.seats ?? {}
  return {
    ...(pinned.length === 0 ? {} : { pinned }),
    ...(Object.keys(addresses).length === 0 ? {} : { addresses }),
    ...(Object.keys(seats).length === 0 ? {} : { seats }),
    num: latest.num + 1,
    shards: fields.shards,
    holders: holdersOf(fields.shards, latest.holders),
    groups: fields.groups,
    partitioner: latest.partitioner,
    cause: fields.cause,
    at: Math.max(latest.at, fields.at),
    ...(latest.restore && { restore: latest.restore }),
    ...(latest.epoch !== undefined && { epoch: latest.epoch }),
    ...(latest.abandoned && { abandoned: latest.abandoned }),
    ...(latest.identity && { identity: latest.identity }),
  }
}

/** Each shard's owner or, if it has none, its last owner. */
function holdersOf(shards: readonly number[], former: readonly number[]): readonly number[] {
  if (!shards.includes(0)) return shards
  return shards.map((gid, shard) => (gid === 0 ? (former[shard] ?? 0) : gid))
}

function attribution({ actor, reason }: ChangeInputs): { actor: string; reason: string } {
  return { actor, reason }
}

function problemOfServers(
  { op, servers, seats = [] }: Extract<AnyChange, { readonly servers: readonly string[] }>,
  rules: Rules,
): string | null {
  const given = op === 'address' ? servers.filter(hasAddress) : servers
  if (given.length < 1 || servers.length > rules.groupServersMax) {
    return `servers must be 1 to ${rules.groupServersMax} base URLs`
  }
  const endpoints = new Set<string>()
  for (const server of given) {
    const parsed = parseBaseUrl(server)
    if (parsed === null) return `not a base URL of a server: ${server.slice(0, 100)}`
    if (endpoints.has(parsed.identity)) return `named twice among the servers: ${parsed.url}`
    endpoints.add(parsed.identity)
  }
  return problemOfSeats(servers, seats)
}

function isWhole(value: number, least: number, most: number): boolean {
  return Number.isInteger(value) && value >= least && value <= most
}

function isSameList(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((text, index) => text === right[index])
}

function isSameSet(left: readonly number[], right: ReadonlySet<number>): boolean {
  return left.length === right.size && left.every(one => right.has(one))
}

function refuse(kind: RefusalKind, detail: string): Refusal {
  return { type: 'refused', kind, detail }
}
