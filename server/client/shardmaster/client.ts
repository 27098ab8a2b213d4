// The client for the shardmasters: at-most-once changes, queries, plans, and the stream of new
// configurations. Any shardmaster serves any request, so a dead one costs only one attempt.

import { isRecord, jsonOf } from '../../base/json.ts'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import { rejectionCode } from '../../base/released-texts.ts'
import type { PendingHandoff } from '../../shardmaster/config/schema.ts'
import { FLEET_HISTORY_DEFAULT } from '../../shardmaster/fleet/limits.ts'
import { type ActionResult, actionResult, type FleetAction } from '../../shardmaster/fleet/step.ts'
import { type FleetView, fleetView, GROUP_IDS_HEADER } from '../../shardmaster/fleet/view.ts'
import type { Change } from '../../shardmaster/operation.ts'
import {
  ArgumentError,
  CALL_OPTIONS,
  CLIENT_OPTIONS,
  checkArgument,
  checkOptions,
  isBoolean,
  isCount,
  isFunction,
  isObject,
  isSignal,
  isText,
  isTexts,
  isUrls,
  isWhole,
  NO_OPTIONS,
} from '../arguments.ts'
import { Numbering, sessionHeaders } from '../calls/numbering.ts'
import {
  type Attempt,
  type CallOptions,
  CallTime,
  moreInformative,
  untilDone,
} from '../calls/retry.ts'
import { timeHeaders } from '../calls/time-headers.ts'
import { ACT_HEADER, newActTag } from '../connection/act-tag.ts'
import { type AccessOptions, accessOf } from '../connection/client-access.ts'
import { type Answer, Connections, type Exchange, failure } from '../connection/connections.ts'
import type { Evidence } from '../connection/liveness.ts'
import { errorOf, notUnderstood, readProblem, type ShardglassError } from '../problem.ts'
import { Relays } from '../relay/relays.ts'
import { traceHeaders } from '../trace/callers.ts'
import { type TraceFinder, traceFinder } from '../trace/context.ts'
import {
  type ConfigView,
  decodeConfig,
  decodeHandoffs,
  decodeMembers,
  decodeOrNull,
  decodePlan,
  type PlanView,
} from './config-decode.ts'
import { type ConfigWatchOptions, watchConfigs } from './config-watch.ts'
import { ShardmasterDiscovery } from './discovery.ts'
import { RecoveryCalls } from './recovery-calls.ts'
import { type LongCall, TokenCalls } from './token-calls.ts'
import { decodeUpgrade, type UpgradeState } from './upgrade-state.ts'

export type ShardmasterClientOptions = AccessOptions & {
  /** Base URLs of some or all shardmasters. May be empty if there are `endpoints`. */
  readonly shardmasters: readonly string[]
  /** Default timeout of a call across all its attempts, in ms. */
  readonly timeoutMs?: number
  /** Gives up an attempt after this many ms. By default, only if its shardmaster proves dead. */
  readonly attemptTimeoutMs?: number
  /** Other nodes, which are asked for the shardmasters' addresses if no shardmaster responds. */
  readonly endpoints?: readonly string[]
  /** A W3C traceparent for all requests, except those of calls that have their own. */
  readonly traceParent?: string
}

export type ChangeOptions = CallOptions & {
  /** Why the change is made. Stored in the resulting configuration. */
  readonly reason?: string
  /** Fail with `condition-failed` unless this is the number of the latest configuration. */
  readonly ifConfig?: number
}

/** An option within Shardglass: called after each failed attempt, with the number of shardmasters. */
export const ON_MISS = Symbol('onMiss')
type InternalOptions = CallOptions &
  LongCall & { readonly [ON_MISS]?: (shardmasters: number) => void }

const UPGRADE_PATH = '/v1/upgrade'
const BALANCE_OPTIONS = new Map([...CALL_OPTIONS, ['pin', isBoolean]])
const WATCH_OPTIONS = new Map([['onStalled', isFunction]])
const BALANCE_PATH = '/v1/config/balance'
const MACHINES_PATH = '/v1/machines'
const MACHINES_OPTIONS = new Map([...CALL_OPTIONS, ['isStale', isBoolean]])
const ACTION_OPTIONS = new Map([...CALL_OPTIONS, ['isPreview', isBoolean]])
const MEMBERS_PATH = '/v1/members'
const FIND_NODES_MAX = 9
const CONNECTIONS = 4
/** Statuses worth a retry elsewhere or later: they mean no leader, overload, or a timeout. */
const RETRIED = new Set([408, 429, 500, 502, 503, 504])

/**
 * A client for administering a cluster: reads and changes the configuration, which assigns shards
 * to groups. Calls retry until their timeout, and each change is applied at most once. A change
 * resolves once it is decided; shards then move in the background.
 */
export class ShardmasterClient {
  /** The calls that repair a cluster after data was lost. They need the admin role. */
  readonly recovery = new RecoveryCalls((request, options, decode) =>
    this.call(request, options, decode),
  )
  /** Lists, creates and revokes tokens. Needs the admin role. */
  readonly tokens = new TokenCalls((request, options, decode) =>
    this.call(request, options, decode),
  )
  /**
   * The error with which recent attempts have failed, even if their calls are still retrying. Null
   * once a shardmaster responds.
   */
  outage: ShardglassError | null = null
  private readonly options: ShardmasterClientOptions
  /** The headers that are sent with every request. */
  private readonly headers: Readonly<Record<string, string>>
  private readonly traceOf: TraceFinder
  private readonly connections: Connections
  private readonly numbering = new Numbering()
  private readonly places: ShardmasterDiscovery

  /** `shared` is for a program whose other requests use the same relays or connections. */
  constructor(options: ShardmasterClientOptions, shared?: Relays | Connections) {
    checkOptions(options, new Map([...CLIENT_OPTIONS, ['endpoints', isUrls]]))
    const { shardmasters = [], endpoints = [], traceParent } = options
    if (shardmasters.length + endpoints.length === 0)
      throw new ArgumentError('no shardmaster was given')
    const { token, settings } = accessOf(options, [...shardmasters, ...endpoints])
    this.options = { ...options, shardmasters: [...shardmasters] }
    const relays = shared ?? new Relays([...shardmasters, ...endpoints])
    this.connections =
      relays instanceof Connections
        ? relays.share(CONNECTIONS)
        : new Connections({ perNode: CONNECTIONS, relays, ...settings })
    this.places = new ShardmasterDiscovery(this.options.shardmasters)
    this.places.nodes = endpoints
    this.traceOf = traceFinder(traceParent)
    const trace = traceParent === undefined ? {} : { traceparent: traceParent }
    this.headers = { ...trace, authorization: `Bearer ${token}` }
  }

  /** Adds a group and rebalances. `servers`: the base URLs of its replicas, by replica id. */
  join(
    gid: number,
    servers: readonly string[],
    options: ChangeOptions = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.change({ op: 'join', gid, servers }, options)
  }

  /** Removes a group, and assigns its shards to the remaining groups. */
  leave(gid: number, options: ChangeOptions = NO_OPTIONS): Promise<ConfigView> {
    return this.change({ op: 'leave', gid }, options)
  }

  /** Assigns one shard to a group. */
  move(shard: number, gid: number, options: ChangeOptions = NO_OPTIONS): Promise<ConfigView> {
    return this.change({ op: 'move', shard, gid }, options)
  }

  /**
   * Moves several shards in one configuration. `pin: true` keeps later joins and leaves from moving
   * them again, and `pin: false` unpins them.
   */
  moves(
    moves: readonly { readonly shard: number; readonly gid: number }[],
    { pin = null, ...options }: ChangeOptions & { readonly pin?: boolean | null } = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.change({ op: 'moves', moves, pin }, options)
  }

  /** Sets the base URLs of a group's replicas, by replica id. Gid 0 means the shardmasters. */
  address(
    gid: number,
    servers: readonly string[],
    options: ChangeOptions = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.change({ op: 'address', gid, servers }, options)
  }

  /**
   * Plans moves that even out the request rate or the stored bytes. Apply the plan's `change` with
   * `ifConfig: plan.base`. With `pin`, that change also pins the moved shards and those that need a
   * group of their own.
   */
  async planBalance(
    by: 'load' | 'bytes' = 'load',
    options: CallOptions & { readonly pin?: boolean } = NO_OPTIONS,
  ): Promise<PlanView> {
    checkOptions(options, BALANCE_OPTIONS)
    const path = `${BALANCE_PATH}?by=${encodeURIComponent(by)}${options.pin ? '&pin=true' : ''}`
    return this.call({ method: 'GET', path, headers: {} }, options, decodePlan)
  }

  /** Applies any change. Resolves to the new configuration, or to the latest if nothing changed. */
  async change(change: Change, options: ChangeOptions = NO_OPTIONS): Promise<ConfigView> {
    const request = changeRequest(change, options)
    const numbers = this.numbering.take(1)
    try {
      const headers = { ...request.headers, ...sessionHeaders(numbers, numbers.first) }
      return this.followed(await this.call({ ...request, headers }, options, decodeConfig))
    } finally {
      this.numbering.release(numbers)
    }
  }

  /**
   * Previews a change without applying it. To apply it as previewed, pass `ifConfig: plan.base`.
   */
  async plan(change: Change, options: ChangeOptions = NO_OPTIONS): Promise<PlanView> {
    const request = changeRequest(change, options)
    return this.call({ ...request, path: `${request.path}?dryRun=true` }, options, decodePlan)
  }

  /**
   * Reads configuration `num`. For −1 or a number above the latest, reads the latest linearizably.
   */
  async query(num = -1, options: CallOptions = NO_OPTIONS): Promise<ConfigView> {
    checkArgument('a configuration', num, isWhole)
    checkOptions(options, CALL_OPTIONS)
    const path = num < 0 ? '/v1/config' : `/v1/config/${num}`
    return this.followed(
      await this.call({ method: 'GET', path, headers: {} }, options, decodeConfig),
    )
  }

  /** The newest `limit` configurations, newest first. */
  async history(limit = 20, options: CallOptions = NO_OPTIONS): Promise<readonly ConfigView[]> {
    checkArgument('limit', limit, isWhole)
    checkOptions(options, CALL_OPTIONS)
    const path = `/v1/config/history?limit=${limit}`
    return this.call({ method: 'GET', path, headers: {} }, options, decodeHistory)
  }

  /** The shards that have not reached their owner yet, as the groups last reported them. */
  async handoffs(options: CallOptions = NO_OPTIONS): Promise<readonly PendingHandoff[]> {
    checkOptions(options, CALL_OPTIONS)
    return this.call(
      { method: 'GET', path: '/v1/config/handoffs', headers: {} },
      options,
      decodeHandoffs,
    )
  }

  /** The cluster version in effect (`rules`), and which replicas an upgrade is waiting for. */
  async upgrade(options: CallOptions = NO_OPTIONS): Promise<UpgradeState> {
    checkOptions(options, CALL_OPTIONS)
    return this.call({ method: 'GET', path: UPGRADE_PATH, headers: {} }, options, decodeUpgrade)
  }

  /** Activates the newest cluster version without waiting for these replicas (`GROUP/REPLICA`). */
  async finishUpgrade(
    without: readonly string[] = [],
    options: CallOptions = NO_OPTIONS,
  ): Promise<UpgradeState> {
    checkArgument('without', without, isTexts)
    checkOptions(options, CALL_OPTIONS)
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'POST', path: `${UPGRADE_PATH}/finish`, headers } as const
    return this.call({ ...request, body: JSON.stringify({ without }) }, options, decodeUpgrade)
  }

  /**
   * The machines that run under agents, the controller's work, and the newest `historyLimit` steps.
   * A cluster without agents has no machines. With `isStale`, shardmasters without a leader respond
   * too, and know of no contact.
   */
  async machines(
    historyLimit = FLEET_HISTORY_DEFAULT,
    options: CallOptions & { readonly isStale?: boolean } = NO_OPTIONS,
  ): Promise<FleetView> {
    checkArgument('historyLimit', historyLimit, isCount)
    checkOptions(options, MACHINES_OPTIONS)
    const path = `${MACHINES_PATH}?history=${historyLimit}${options.isStale ? '&stale=true' : ''}`
    return this.call(
      { method: 'GET', path, headers: { [GROUP_IDS_HEADER]: 'all' } },
      options,
      value => decodeOrNull(fleetView, value),
    )
  }

  /**
   * Pauses or resumes the controller, drains or decommissions a machine, or adds a group. With
   * `isPreview`, only says what would happen.
   */
  async changeMachines(
    action: FleetAction,
    options: CallOptions & { readonly isPreview?: boolean } = NO_OPTIONS,
  ): Promise<ActionResult> {
    if (!isObject(action)) throw new ArgumentError('an action is an object with an op')
    checkOptions(options, ACTION_OPTIONS)
    const path = options.isPreview === true ? `${MACHINES_PATH}?preview=true` : MACHINES_PATH
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'POST', path, headers, body: JSON.stringify(action) } as const
    return this.call(request, options, value => decodeOrNull(actionResult, value))
  }

  /** Yields every configuration after number `after` in order, until an abort or `close`. */
  async *watch(
    after: number,
    signal: AbortSignal,
    options: ConfigWatchOptions = NO_OPTIONS,
  ): AsyncGenerator<ConfigView> {
    checkOptions(options, WATCH_OPTIONS)
    checkArgument('after', after, isWhole)
    checkArgument('signal', signal, isSignal)
    const { connections, headers } = this
    if (this.places.shardmasters.length === 0) await this.members({ signal })
    const shardmasters = () => this.places.shardmasters
    for await (const config of watchConfigs({
      connections,
      shardmasters,
      headers,
      after,
      signal,
      ...options,
    })) {
      yield this.followed(config)
    }
  }

  /** Base URLs of all replicas, by gid and replica id. Gid 0 means the shardmasters. */
  async members(options: CallOptions = NO_OPTIONS): Promise<ConfigView['groups']> {
    checkOptions(options, CALL_OPTIONS)
    const request = { method: 'GET', path: MEMBERS_PATH, headers: {} } as const
    const groups = await this.call(request, options, decodeMembers)
    this.places.onMembers(groups)
    return groups
  }

  /** Asks these nodes for the shardmasters' addresses. Resolves to whether any address is new. */
  async findBy(nodes: readonly string[]): Promise<boolean> {
    const request = { method: 'GET', path: MEMBERS_PATH, headers: this.headers } as const
    const limits = { timeoutMs: REQUEST_TIMEOUT_MS, evidence: { others: () => nodes } }
    const before = this.places.shardmasters
    await Promise.all(
      nodes.slice(0, FIND_NODES_MAX).map(async node => {
        const answer = await this.connections.exchange(node, request, limits)
        const isKnown = answer.type !== 'failed' && answer.status === 200
        const found = isKnown ? decodeMembers(jsonOf(answer.body)) : null
        if (found !== null) this.places.setAddresses(found['0'] ?? [])
      }),
    )
    return this.places.shardmasters.some(url => !before.includes(url))
  }

  /** The base URLs of the shardmasters that this client was given, or has learned. */
  get addresses(): readonly string[] {
    return this.places.shardmasters
  }

  /** Adds addresses of shardmasters that the caller has learned of. */
  alsoTry(shardmasters: readonly string[]): void {
    this.places.setAddresses([...this.places.shardmasters, ...shardmasters])
  }

  /** Passes a received configuration to the address discovery, and returns it. */
  private followed(config: ConfigView): ConfigView {
    this.places.onConfig(config)
    return config
  }

  /** Closes all connections. Calls in flight fail. */
  async close(): Promise<void> {
    await this.connections.close()
  }

  /** Asks the next of the `endpoints` for the shardmasters, while none is known. */
  private async findFirst(time: CallTime): Promise<Attempt<unknown>> {
    const base = this.places.nextNode()
    const request = { method: 'GET', path: MEMBERS_PATH, headers: this.headers } as const
    const answer = await this.exchange(base, request, time, () => request)
    const decode = (value: unknown): readonly string[] | null => {
      const urls = decodeMembers(value)?.['0']?.filter(Boolean) ?? []
      return urls.length > 0 ? urls : null
    }
    const step = interpret(answer, { isWrite: false, isLearned: true, base, decode })
    if (step.type === 'done') this.places.setAddresses(step.value)
    return step
  }

  private exchange(
    base: string,
    request: Exchange,
    time: CallTime,
    copy: NonNullable<Evidence['copy']>,
    isLong = false,
  ): Promise<Answer> {
    const { attemptTimeoutMs = Number.POSITIVE_INFINITY } = this.options
    const timeoutMs = isLong ? time.leftMs() : Math.min(time.leftMs(), attemptTimeoutMs)
    const timed = (one: Exchange | null) =>
      one && { ...one, headers: { ...one.headers, ...timeHeaders(timeoutMs) } }
    const others = () => this.places.othersThan(base)
    const copyTo = () => this.places.shardmasters.find(url => url !== base)
    const evidence = { others, copy: () => timed(copy()), copyTo }
    const limits = { timeoutMs, evidence, signal: time.signal }
    return this.connections.exchange(base, timed(request) ?? request, limits)
  }

  private async call<T>(
    request: Exchange,
    options: InternalOptions,
    decode: (value: unknown) => T | null,
  ): Promise<T> {
    const isWrite = request.method !== 'GET' && !/(dryRun|preview)=true/.test(request.path)
    const headers = { ...request.headers, ...this.headers, ...traceHeaders(this.traceOf(options)) }
    const timeoutMs = options.timeoutMs ?? this.options.timeoutMs ?? REQUEST_TIMEOUT_MS
    const time = new CallTime(timeoutMs, options.signal)
    const tlsFailures = new Set<string>()
    const sent = {
      ...request,
      headers: isWrite ? { ...headers, [ACT_HEADER]: newActTag() } : headers,
    }
    const copy = (): Exchange | null => {
      if (isWrite && headers['idempotency-key'] === undefined) return null
      time.mayHaveRun ||= isWrite
      return sent
    }
    return untilDone(time, async () => {
      const { places } = this
      if (places.shardmasters.length === 0) {
        const step = await this.findFirst(time)
        if (step.type !== 'done') return step
      }
      const base = places.current
      const answer = await this.exchange(base, sent, time, copy, options.isLong)
      const isLearned = places.isLearned(base)
      const step = interpret(answer, { isWrite, isLearned, base, decode })
      if (step.type === 'again') this.outage = moreInformative(this.outage, step.error, time)
      else if (answer.type === 'answer') this.outage = null
      if (step.type !== 'again') {
        places.onAnswered()
        return step
      }
      const wasSilent = answer.type === 'failed' && answer.reason === 'timeout'
      if (places.onMissed(base, wasSilent)) void this.findBy(places.nodes)
      if (step.error.code === 'tls') tlsFailures.add(base)
      // Fail at once if TLS fails at every shardmaster and no other node can name newer addresses.
      const isHopeless =
        places.nodes.length === 0 && places.shardmasters.every(url => tlsFailures.has(url))
      if (isHopeless) return { type: 'failed', error: step.error }
      options[ON_MISS]?.(places.shardmasters.length)
      return step
    })
  }
}

/**
 * Turns an answer into a value, a retry or a failure. `isNew` means that shardmasters of the first
 * release lack the route, so a 404 is retried elsewhere. So is an unknown route at a learned address,
 * which may lead to a node that is no shardmaster.
 */
function interpret<T>(
  answer: Answer,
  context: {
    isWrite: boolean
    isLearned?: boolean
    base: string
    decode: (value: unknown) => T | null
  },
): Attempt<T> {
  const { isWrite, base, decode } = context
  if (answer.type === 'failed') {
    const error = failure(answer, isWrite, base)
    return { type: answer.reason === 'aborted' ? 'failed' : 'again', error }
  }
  const { status } = answer
  if (status === 200) {
    const value = decode(jsonOf(answer.body))
    if (value !== null) return { type: 'done', value }
    return { type: 'failed', error: notUnderstood(base, status, isWrite) }
  }
  const error = errorOf(readProblem(status, answer.body), status, isWrite)
  if (status === 421) return { type: 'again', error, isImmediate: true }
  const isStranger = context.isLearned === true && rejectionCode(error.detail) === 'no-route'
  if (status === 404 && isStranger) return { type: 'again', error }
  return RETRIED.has(status) ? { type: 'again', error } : { type: 'failed', error }
}

const CHANGE_OPTIONS = new Map([...CALL_OPTIONS, ['reason', isText], ['ifConfig', isCount]])

function isMoves(value: unknown): string | null {
  const isMove = (one: unknown) =>
    isObject(one) && isWhole(one.shard) === null && isWhole(one.gid) === null
  return Array.isArray(value) && value.every(isMove) ? null : 'an array of { shard, gid }'
}

function isShards(value: unknown): string | null {
  const isValid = Array.isArray(value) && value.every(shard => isWhole(shard) === null)
  return isValid ? null : 'an array of shard numbers'
}

function isPin(value: unknown): string | null {
  return value === null || typeof value === 'boolean' ? null : 'true, false or null'
}

/** The members of each kind of change. The shardmasters check the ranges. */
const CHANGES = {
  join: new Map([
    ['gid', isWhole],
    ['servers', isTexts],
  ]),
  cancel: new Map([
    ['gid', isWhole],
    ['shards', isShards],
    ['force', isBoolean],
  ]),
  reopen: new Map([['shards', isShards]]),
  abandon: new Map([['gid', isWhole]]),
  leave: new Map([['gid', isWhole]]),
  move: new Map([
    ['shard', isWhole],
    ['gid', isWhole],
  ]),
  moves: new Map([
    ['moves', isMoves],
    ['pin', isPin],
  ]),
  address: new Map([
    ['gid', isWhole],
    ['servers', isTexts],
  ]),
}

function isOp(op: unknown): op is Change['op'] {
  return typeof op === 'string' && Object.hasOwn(CHANGES, op)
}

function checkChange(given: unknown): void {
  const op = isObject(given) ? given.op : null
  if (!isObject(given) || !isOp(op)) {
    throw new ArgumentError(`a change is an object whose op is ${listed(Object.keys(CHANGES))}`)
  }
  const { op: _, ...members } = given
  checkOptions(members, CHANGES[op])
  for (const name of CHANGES[op].keys()) {
    if (members[name] === undefined) throw new ArgumentError(`a ${op} needs ${name}`)
  }
}

function changeRequest(change: Change, options: ChangeOptions): Exchange {
  checkChange(change)
  checkOptions(options, CHANGE_OPTIONS)
  const { op, ...fields } = change
  const reason = options.reason === undefined ? {} : { reason: options.reason }
  const condition = options.ifConfig === undefined ? null : `"config-${options.ifConfig}"`
  const headers: Record<string, string> = { 'content-type': 'application/json' }
  if (condition !== null) headers['if-match'] = condition
  const body = JSON.stringify({ ...fields, ...reason })
  return { method: 'POST', path: `/v1/config/${op}`, headers, body }
}

function decodeHistory(value: unknown): readonly ConfigView[] | null {
  const list = isRecord(value) ? value.configs : value
  if (!Array.isArray(list)) return null
  const configs: ConfigView[] = []
  for (const item of list) {
    const config = decodeConfig(item)
    if (config === null) return null
    configs.push(config)
  }
  return configs
}

/** Formats names as: 'join', 'leave' or 'move'. */
function listed(names: readonly string[]): string {
  const quoted = names.map(name => `'${name}'`)
  return `${quoted.slice(0, -1).join(', ')} or ${quoted.at(-1)}`
}
