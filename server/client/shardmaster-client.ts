// The shardmasters from outside: changes with at-most-once, queries, plans, and the stream of new
// configurations. Any shardmaster answers for all; a dead one costs one attempt.

import { isRecord } from '../base/json.ts'
import { REQUEST_TIMEOUT_MS } from '../base/limits.ts'
import type { PendingHandoff } from '../shardmaster/holdings.ts'
import type { Change } from '../shardmaster/operation.ts'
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
} from './arguments.ts'
import { type AccessOptions, accessOf } from './client-access.ts'
import {
  type ConfigView,
  decodeConfig,
  decodeHandoffs,
  decodeMembers,
  decodePlan,
  type PlanView,
  withPins,
} from './config-decode.ts'
import { type Answer, Connections, type Exchange, failure } from './connections.ts'
import { Numbering, sessionHeaders } from './numbering.ts'
import { errorOf, notUnderstood, readProblem, type ShardglassError } from './problem.ts'
import { RecoveryCalls } from './recovery-calls.ts'
import { type Attempt, type CallOptions, CallTime, moreTelling, untilDone } from './retry.ts'
import { Whereabouts } from './shardmaster-discovery.ts'
import { TokenCalls } from './token-calls.ts'
import { decodeUpgrade, type UpgradeState } from './upgrade-state.ts'
import { type ConfigWatchOptions, watchConfigs } from './watch.ts'

export type ShardmasterClientOptions = AccessOptions & {
  /** Base URLs of all shardmasters, or of some. */
  readonly shardmasters: readonly string[]
  /** Default for calls without one of their own, in ms. */
  readonly timeoutMs?: number
  /** One attempt at one shardmaster, in ms: a silent one must not use up the call's time. */
  readonly attemptTimeoutMs?: number
  /** Other nodes, which are asked where the shardmasters are if none of the above responds. */
  readonly endpoints?: readonly string[]
  /** W3C traceparent: all that this client asks for belongs to that trace. */
  readonly traceParent?: string
}

export type ChangeOptions = CallOptions & {
  /** Kept in the configuration itself. */
  readonly reason?: string
  /** Refused (`condition-failed`) unless this is the latest configuration's number. */
  readonly ifConfig?: number
}

const ATTEMPT_TIMEOUT_MS = 2_500
const UPGRADE_PATH = '/v1/upgrade'
const BALANCE_OPTIONS = new Map([...CALL_OPTIONS, ['pin', isBoolean]])
const WATCH_OPTIONS = new Map([['onStalled', isFunction]])
const BALANCE_PATH = '/v1/config/balance'
const MEMBERS_PATH = '/v1/members'
/** The first release does not know them. */
const NEW_PATHS = [UPGRADE_PATH, BALANCE_PATH, MEMBERS_PATH]
const FIND_TIMEOUT_MS = 500
const FIND_NODES_MAX = 9
/** Worth another try elsewhere or later: no leader, too much to do, an answer too late. */
const RETRIED = new Set([408, 429, 500, 502, 503, 504])

export class ShardmasterClient {
  readonly recovery = new RecoveryCalls((request, options, decode) =>
    this.call(request, options, decode),
  )
  readonly tokens = new TokenCalls((request, options, decode) =>
    this.call(request, options, decode),
  )
  /** Why attempts have been failing, also those of calls that still go on; null once a shardmaster responds. */
  outage: ShardglassError | null = null
  private readonly options: ShardmasterClientOptions
  /** Of all requests. */
  private readonly headers: Readonly<Record<string, string>>
  private readonly connections: Connections
  private readonly numbering = new Numbering()
  private readonly places: Whereabouts

  constructor(options: ShardmasterClientOptions) {
    checkOptions(options, new Map([...CLIENT_OPTIONS, ['endpoints', isUrls]]))
    const { shardmasters = [], endpoints = [], traceParent } = options
    if (shardmasters.length === 0) throw new ArgumentError('no shardmaster was given')
    const { token, settings } = accessOf(options, [...shardmasters, ...endpoints])
    this.options = { ...options, shardmasters: [...shardmasters] }
    this.connections = new Connections({ perNode: 4, ...settings })
    this.places = new Whereabouts(this.options.shardmasters)
    this.places.nodes = endpoints
    const trace = traceParent === undefined ? {} : { traceparent: traceParent }
    this.headers = { ...trace, authorization: `Bearer ${token}` }
  }

  join(
    gid: number,
    servers: readonly string[],
    options: ChangeOptions = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.change({ op: 'join', gid, servers }, options)
  }

  leave(gid: number, options: ChangeOptions = NO_OPTIONS): Promise<ConfigView> {
    return this.change({ op: 'leave', gid }, options)
  }

  move(shard: number, gid: number, options: ChangeOptions = NO_OPTIONS): Promise<ConfigView> {
    return this.change({ op: 'move', shard, gid }, options)
  }

  /** Several at once. `pin`: later joins and leaves leave them there (false: no more). */
  moves(
    moves: readonly { readonly shard: number; readonly gid: number }[],
    { pin = null, ...options }: ChangeOptions & { readonly pin?: boolean | null } = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.change({ op: 'moves', moves, pin }, options)
  }

  /** The group's replicas are at these addresses from now on, in the order of their ids; 0: the shardmasters. */
  address(
    gid: number,
    servers: readonly string[],
    options: ChangeOptions = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.change({ op: 'address', gid, servers }, options)
  }

  /**
   * Moves that even out requests a second, or bytes. Apply its `change` with `ifConfig: plan.base`. With `pin`, that
   * change also pins the moved shards and those that need a group of their own.
   */
  async planBalance(
    by: 'load' | 'bytes' = 'load',
    options: CallOptions & { readonly pin?: boolean } = NO_OPTIONS,
  ): Promise<PlanView> {
    checkOptions(options, BALANCE_OPTIONS)
    const path = `${BALANCE_PATH}?by=${encodeURIComponent(by)}`
    const plan = await this.call({ method: 'GET', path, headers: {} }, options, decodePlan)
    return options.pin === true ? withPins(plan) : plan
  }

  /** Resolves to the configuration that holds the change: a new one, or the latest if it did. */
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

  /** What the change would do; nothing is changed. Apply it with `ifConfig: plan.base`. */
  async plan(change: Change, options: ChangeOptions = NO_OPTIONS): Promise<PlanView> {
    const request = changeRequest(change, options)
    return this.call({ ...request, path: `${request.path}?dryRun=true` }, options, decodePlan)
  }

  /** Configuration `num`; −1 or a number above the latest: the latest, linearizable. */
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

  /** Shards that are not at their owner yet, as the groups last reported them. */
  async handoffs(options: CallOptions = NO_OPTIONS): Promise<readonly PendingHandoff[]> {
    checkOptions(options, CALL_OPTIONS)
    return this.call(
      { method: 'GET', path: '/v1/config/handoffs', headers: {} },
      options,
      decodeHandoffs,
    )
  }

  /** Which rules the cluster goes by, and what newer ones wait for. */
  async upgrade(options: CallOptions = NO_OPTIONS): Promise<UpgradeState> {
    checkOptions(options, CALL_OPTIONS)
    return this.call({ method: 'GET', path: UPGRADE_PATH, headers: {} }, options, decodeUpgrade)
  }

  /** The newest rules begin now, without waiting for these replicas (`GROUP/REPLICA`). */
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

  /** Every configuration after `after`, in order without gaps, until an abort or `close`. */
  async *watch(
    after: number,
    signal: AbortSignal,
    options: ConfigWatchOptions = NO_OPTIONS,
  ): AsyncGenerator<ConfigView> {
    checkOptions(options, WATCH_OPTIONS)
    checkArgument('after', after, isWhole)
    checkArgument('signal', signal, isSignal)
    const { connections, headers } = this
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

  /** Base URLs of all replicas, by gid and replica id; 0: the shardmasters. */
  async members(options: CallOptions = NO_OPTIONS): Promise<ConfigView['groups']> {
    checkOptions(options, CALL_OPTIONS)
    const request = { method: 'GET', path: MEMBERS_PATH, headers: {} } as const
    const groups = await this.call(request, options, decodeMembers)
    this.places.onMembers(groups)
    return groups
  }

  /** All have moved while nobody asked them: some of these nodes may know where to. */
  async findBy(nodes: readonly string[]): Promise<boolean> {
    const request = { method: 'GET', path: MEMBERS_PATH, headers: this.headers } as const
    const limits = { timeoutMs: FIND_TIMEOUT_MS }
    const before = this.places.shardmasters
    await Promise.all(
      nodes.slice(0, FIND_NODES_MAX).map(async node => {
        const answer = await this.connections.exchange(node, request, limits)
        const isKnown = answer.type !== 'failed' && answer.status === 200
        const found = isKnown ? decodeMembers(parsed(answer.body)) : null
        if (found !== null) this.places.goTo(found['0'] ?? [])
      }),
    )
    return this.places.shardmasters.some(url => !before.includes(url))
  }

  /** Adds addresses of shardmasters that the caller has learned of. */
  alsoTry(shardmasters: readonly string[]): void {
    this.places.goTo([...this.places.shardmasters, ...shardmasters])
  }

  private followed(config: ConfigView): ConfigView {
    this.places.onConfig(config)
    return config
  }

  async close(): Promise<void> {
    await this.connections.close()
  }

  private async call<T>(
    request: Exchange,
    options: CallOptions & { readonly attemptMs?: number },
    decode: (value: unknown) => T | null,
  ): Promise<T> {
    const isWrite = request.method !== 'GET' && !request.path.includes('dryRun=true')
    const headers = { ...request.headers, ...this.headers }
    const timeoutMs = options.timeoutMs ?? this.options.timeoutMs ?? REQUEST_TIMEOUT_MS
    const attemptMs = options.attemptMs ?? this.options.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS
    const time = new CallTime(timeoutMs, options.signal)
    const tlsFailures = new Set<string>()
    return untilDone(time, async () => {
      const { places } = this
      const base = places.present
      const limits = { timeoutMs: Math.min(time.leftMs(), attemptMs), signal: options.signal }
      const answer = await this.connections.exchange(base, { ...request, headers }, limits)
      const isNew = NEW_PATHS.some(path => request.path.startsWith(path))
      const step = judge(answer, { isWrite, isNew, base, decode })
      if (step.type === 'again') this.outage = moreTelling(this.outage, step.error, time)
      else if (answer.type === 'answer') this.outage = null
      if (step.type !== 'again') places.onAnswered()
      else if (places.onMissed(performance.now())) void this.findBy(places.nodes)
      if (step.type !== 'again' || step.error.code !== 'tls') return step
      // Waiting does not help if all fail like this and no other node can name newer addresses.
      tlsFailures.add(base)
      const isHopeless =
        places.nodes.length === 0 && places.shardmasters.every(url => tlsFailures.has(url))
      return isHopeless ? { type: 'failed', error: step.error } : step
    })
  }
}

/** `isNew`: shardmasters of the first release do not know the request, and others may. */
function judge<T>(
  answer: Answer,
  context: {
    isWrite: boolean
    isNew: boolean
    base: string
    decode: (value: unknown) => T | null
  },
): Attempt<T> {
  const { isWrite, isNew, base, decode } = context
  if (answer.type === 'failed') {
    const error = failure(answer, isWrite, base)
    return { type: answer.reason === 'aborted' ? 'failed' : 'again', error }
  }
  const { status } = answer
  if (status === 200) {
    const value = decode(parsed(answer.body))
    if (value !== null) return { type: 'done', value }
    return { type: 'failed', error: notUnderstood(base, status, isWrite) }
  }
  const error = errorOf(readProblem(status, answer.body), status, isWrite)
  if (status === 421) return { type: 'again', error, isFree: true }
  if (status === 404 && isNew) return { type: 'again', error }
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

/** Members of each change; ranges are the shardmasters' to judge. */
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

function parsed(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString('utf8'))
  } catch {
    return null // judged as not understood
  }
}

/** 'join', 'leave' or 'move' */
function listed(names: readonly string[]): string {
  const quoted = names.map(name => `'${name}'`)
  return `${quoted.slice(0, -1).join(', ')} or ${quoted.at(-1)}`
}
