// A group of one replica without a log: a map with versions and sessions, run at once. It keeps the
// promises of a replica towards HTTP (at most once, conditions, refusals) and can be told to refuse.

import type { Backend, PeerCaller, Unreachable } from '../../../server/base/backend.ts'
import { type ByteString, fnv1aBytes } from '../../../server/base/bytes.ts'
import { RULES } from '../../../server/base/rules.ts'
import type { NodeStatus } from '../../../server/base/status.ts'
import { OpenSession } from '../../../server/replica/session.ts'
import {
  type AtomicRequest,
  bytesOf,
  fingerprintOf,
  type KeyRequest,
  type ListRequest,
  type ShardkvRequest,
  splitByKey,
  ttlOf,
  type WriteRequest,
} from '../../../server/shardkv/kv/operation.ts'
import { addedTo } from '../../../server/shardkv/kv/value.ts'
import {
  type KeyReply,
  RUN_REPLIES,
  type RunReply,
  type ShardkvReply,
} from '../../../server/shardkv/wire/reply.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'

type Held = { readonly value: Uint8Array; readonly version: number; readonly ttlMs?: number }

const NOTHING = new Uint8Array(0)

/** What is answered instead of running the request; `silence` never answers. */
export type Script = (request: KeyRequest) => KeyReply | 'silence' | 'run' | 'run silently'

export class KvBackend implements Backend<ShardkvRequest, ShardkvReply> {
  readonly data = new Map<ByteString, Held>()
  readonly seen: KeyRequest[] = []
  /** As they came: many at once are one. */
  readonly asked: ShardkvRequest['type'][] = []
  readonly sessions = new Map<string, OpenSession<RunReply>>()
  runs = 0
  script: Script = () => 'run'
  isReady = true
  private version = 0
  private slot = 0
  private readonly leaderListeners: ((leader: number) => void)[] = []

  onLeader(listener: (leader: number) => void): void {
    this.leaderListeners.push(listener)
  }

  announceLeader(leader: number): void {
    for (const listener of this.leaderListeners) listener(leader)
  }

  submit(request: ShardkvRequest, done: (reply: ShardkvReply) => void): void {
    this.asked.push(request.type)
    if (request.type === 'changes') {
      // Reports the shards' positions, but never a change.
      const served = Array.from({ length: 16 }, (_, shard) => ({ shard, version: this.version }))
      if (!request.isPatient) done({ type: 'changes', served, changes: [] })
      return
    }
    if (request.type === 'backup') return done({ type: 'backup', result: { type: 'gap' } })
    if (request.type === 'restore' || request.type === 'keyspace')
      return done({ type: 'olderRules' })
    if (request.type === 'list') return done(this.list(request))
    if (request.type === 'atomic') return done(this.change(request))
    if (request.type !== 'gets' && request.type !== 'writes') {
      const reply = this.replyTo(request)
      if (reply !== null) done(reply)
      return
    }
    const replies = splitByKey(request).map(each => this.replyTo(each))
    const told = replies.filter(reply => reply !== null)
    if (told.length === replies.length) done({ type: 'each', replies: told })
  }

  /** Null for silence. */
  private replyTo(request: KeyRequest): KeyReply | null {
    this.seen.push(request)
    const scripted = this.script(request)
    if (scripted === 'silence') return null
    if (typeof scripted === 'object') return scripted
    const reply = this.runOne(request)
    return scripted === 'run' ? reply : null
  }

  /** Of group 1 alone, which has all shards. */
  private list({ from, to, limit, hasValues, first, end }: ListRequest): ShardkvReply {
    const shards = Array.from({ length: end - first }, (_, index) => first + index)
    const keys = [...this.data.keys()].filter(key => key >= from && (to === '' || key < to)).sort()
    const entries = keys.slice(0, limit).map(key => {
      const { version = 0, value = NOTHING } = this.data.get(key) ?? {}
      return { key, version, value: hasValues ? value : NOTHING }
    })
    return { type: 'listed', shards, givers: [], entries, isWhole: keys.length <= limit }
  }

  run(request: ShardkvRequest): ShardkvReply {
    if (request.type === 'changes') return { type: 'changes', served: [], changes: [] }
    if (request.type === 'list') return this.list(request)
    if (request.type === 'atomic') return this.change(request)
    if (request.type !== 'gets' && request.type !== 'writes') return this.runOne(request)
    return { type: 'each', replies: splitByKey(request).map(each => this.runOne(each)) }
  }

  private change({ items, session }: AtomicRequest): KeyReply {
    const { slot } = this
    for (const { key, condition } of items) {
      const current = this.data.get(key)
      const version = current?.version ?? 0
      const isMet =
        condition.type === 'ifVersion'
          ? condition.version === version
          : condition.type !== 'ifAbsent' || current === undefined
      if (!isMet) return { type: 'checkFailed', key, version, slot }
    }
    for (const { key, write } of items) {
      if (write !== null) this.write({ type: 'write', key, write, condition: NONE, session })
    }
    return { type: 'ok', version: 0, value: EMPTY, slot }
  }

  private runOne(request: KeyRequest): KeyReply {
    this.slot += 1
    if (request.type === 'get') return this.read(request)
    const { session: id } = request
    const fingerprint = fingerprintOf(request)
    const sessionKey = `${id.client} ${shardOf(request.key, 'hash', 16)}`
    const session = this.sessions.get(sessionKey) ?? new OpenSession(null, RUN_REPLIES)
    const found = session.lookUp(id, fingerprint)
    if (found.type === 'mismatch') return { type: 'requestMismatch' }
    if (found.type === 'expired') return { type: 'sessionExpired' }
    if (found.type === 'repeated') return found.reply
    const reply = this.write(request)
    session.remember({ ...id, fingerprint }, { reply, at: 0 }, RULES[0].session)
    this.sessions.set(sessionKey, session)
    return reply
  }

  status(): NodeStatus {
    return { ...STATUS, isReady: this.isReady }
  }

  private read(request: Extract<KeyRequest, { type: 'get' }>): KeyReply {
    const held = this.data.get(request.key)
    if (held === undefined) return { type: 'noSuchKey', slot: this.slot }
    const reply = { type: 'ok', ...held, slot: this.slot } as const
    return request.consistency === 'stale' ? { ...reply, staleMicros: 1_500 } : reply
  }

  private write({ key, write, condition }: WriteRequest): RunReply {
    const { slot } = this
    const held = this.data.get(key)
    const version = held?.version ?? 0
    const holds = {
      none: true,
      ifAbsent: held === undefined,
      ifPresent: held !== undefined,
      ifVersion: condition.type === 'ifVersion' && condition.version === held?.version,
    }[condition.type]
    if (!holds) return { type: 'conditionFailed', version, slot }
    const isOfPresent = write.op === 'delete' || write.op === 'touch'
    if (isOfPresent && held === undefined) return { type: 'noSuchKey', slot }
    const given = bytesOf(write)
    const previous = held?.value ?? new Uint8Array(0)
    const sum = write.op === 'add' ? addedTo(previous, given) : 0
    if (sum === null) return { type: 'notNumber', slot }
    this.runs += 1
    this.version += 1
    const reply = { type: 'ok', version: this.version, slot } as const
    if (write.op === 'delete') {
      this.data.delete(key)
      return { ...reply, value: new Uint8Array(0) }
    }
    const made = {
      put: given,
      touch: previous,
      puthash: Buffer.from(String(fnv1aBytes(Buffer.concat([previous, given])))),
      add: Buffer.from(String(sum)),
    }[write.op]
    const ttlMs = ttlOf(write)
    const next = { value: made, version: this.version }
    this.data.set(key, ttlMs === 0 ? next : { ...next, ttlMs })
    const answered = { puthash: previous, add: made, put: EMPTY, touch: EMPTY }[write.op]
    return { ...reply, value: answered }
  }
}

const EMPTY = new Uint8Array(0)
const NONE = { type: 'none' } as const

export const STATUS: NodeStatus = {
  gid: 1,
  replica: 0,
  incarnation: 'a'.repeat(16),
  role: 'leader',
  leader: 0,
  leaderSilentMicros: 0,
  ballot: '1.0',
  formation: null,
  rules: { current: 0, newest: 0 },
  slots: { first: 1, decided: 1, applied: 1, durable: 1 },
  members: [0, 1, 2].map(replica => ({
    replica,
    incarnation: 'a',
    lagSlots: null,
    silentMicros: null,
  })),
  isReady: true,
  log: { entries: 0, bytes: 0, inFlight: 0 },
  waiting: { commands: 0, reads: 0 },
  machine: { config: 3 },
  kind: 'shardkv',
  cluster: 'test',
  version: '0.1.0',
  commit: 'unknown',
  uptimeSeconds: 1,
  storage: 'memory',
}

type Target = Parameters<PeerCaller<ShardkvRequest, ShardkvReply>['call']>[0]

/** Other replicas by name: `gid/replica`, or their URL. A call to an unknown one finds nobody. */
export class Peers implements PeerCaller<ShardkvRequest, ShardkvReply> {
  readonly nodes = new Map<string, KvBackend>()
  readonly calls: string[] = []
  /** How long a silent node is waited for, at most. */
  timeoutMsMax = 30

  call(
    target: Target,
    request: ShardkvRequest,
    timeoutMs: number,
  ): Promise<ShardkvReply | Unreachable> {
    const name = 'url' in target ? target.url : `${target.gid}/${target.replica}`
    this.calls.push(name)
    const node = this.nodes.get(name)
    if (node === undefined) return Promise.resolve({ type: 'unreachable', isDefinite: true })
    return new Promise(resolve => {
      const give = () => resolve({ type: 'unreachable', isDefinite: false })
      const timer = setTimeout(give, Math.min(timeoutMs, this.timeoutMsMax))
      node.submit(request, reply => {
        clearTimeout(timer)
        resolve(reply)
      })
    })
  }
}
