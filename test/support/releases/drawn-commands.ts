// What clients, operators and time do to a cluster, drawn by a seed: every kind of command comes to its
// logs, with repeats, refusals and conditions, and shards of more keys and sessions than one step handles.

import { ByteWriter } from '../../../server/base/bytes.ts'
import { rowPrefix } from '../../../server/base/keyspace-rows.ts'
import type { RequestId } from '../../../server/replica/session.ts'
import type { Condition, NumberedWrite, Write } from '../../../server/shardkv/kv/operation.ts'
import { probe, writeEntry } from '../../../server/shardkv/restore/batch.ts'
import { encodeCommand } from '../../../server/shardkv/wire/command.ts'
import { encodeCommand as encodeMastersCommand } from '../../../server/shardmaster/command.ts'
import { type Config, shardOf } from '../../../server/shardmaster/config/config.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import type { Random } from '../random.ts'
import { drawFleetCommand } from './drawn-fleet.ts'
import { drawKeyspaceRequest } from './drawn-keyspaces.ts'
import type { TwinCluster } from './twin-cluster.ts'

const HOUR_MS = 3_600_000
const CLIENTS = 12
const KEYS = 60
const GROUPS_MOST = 5
const BATCH_MOST = 40
/** As the first release has them, whatever a build makes of them. */
const GID_MAX = 2 ** 31 - 1
const SERVERS_MAX = 9
const SESSION_EXPIRY_STEP = 1000
const SHARD_EXACT_KEYS = 8192
const VALUE_BYTES_MAX = 1024 * 1024
const SESSION_VALUES_MAX = 4
const BATCH_MAX = 1000
const SERVERS = [
  (name: string) => `http://${name}:4211`,
  (name: string) => `HTTPS://${name}.Example:443/`,
  (name: string) => `http://${name}.example/base/path//`,
  (name: string) => `http://[fd00::${name.length}:A]:80`,
]

type Client = { readonly name: string; number: number; acked: number }

export class DrawnCommands {
  private readonly cluster: TwinCluster
  private readonly random: Random
  private readonly clients: readonly Client[]
  private readonly operator: Client = { name: 'operator', number: 0, acked: 0 }
  private newcomers = 0

  constructor(cluster: TwinCluster, random: Random) {
    this.cluster = cluster
    this.random = random
    const names = Array.from({ length: CLIENTS }, (_, at) => `client-${at}`)
    this.clients = names.map(name => ({ name, number: 0, acked: 0 }))
  }

  /** One of all that may happen. */
  next(): void {
    const { random, cluster } = this
    const drawn = random.next()
    if (random.chance(0.2)) drawFleetCommand(cluster, random)
    else if (random.chance(0.08)) this.administer()
    else if (random.chance(0.25)) this.callKeyspace()
    else if (drawn < 0.15) this.transaction()
    else if (drawn < 0.5) this.write()
    else if (drawn < 0.7) this.writes(random.between(1, BATCH_MOST))
    else if (drawn < 0.84) this.change()
    else if (drawn < 0.88) random.pick(cluster.all()).lead(random.between(0, 1))
    else if (drawn < 0.9) random.pick(cluster.all()).startOnStoreOfOther(random.between(0, 1))
    else if (drawn < 0.92) cluster.pass(random.between(0, 200) * HOUR_MS)
    else cluster.pass(random.between(1, 3_000))
  }

  /** More keys in one shard than are counted one by one, or deleted in one step; then it moves. */
  fillShard(): void {
    const value = Buffer.from('value')
    for (let from = 0; from <= SHARD_EXACT_KEYS; from += BATCH_MAX) {
      const writes = Array.from({ length: BATCH_MAX }, (_, at): NumberedWrite => {
        const write = { op: 'put', value } as const
        return { key: `a${from + at}`, write, condition: { type: 'none' }, number: from + at + 1 }
      })
      this.owner('a')?.ask({ type: 'writes', client: 'filler', acked: from, writes })
      this.cluster.settle()
    }
    this.handOver('a')
  }

  /** More sessions in one shard than one expiry looks at. */
  crowd(): void {
    for (let left = SESSION_EXPIRY_STEP + this.random.between(1, 200); left > 0; left--) {
      this.newcomers += 1
      this.log({ name: `new-${this.newcomers}`, number: 0, acked: 0 }, ['a'])
    }
  }

  /** More bytes of replies than one session keeps: `puthash` answers what was there. */
  answerMuch(): void {
    const value = Buffer.alloc(VALUE_BYTES_MAX, 'v')
    for (let number = 1; number <= 2 * (SESSION_VALUES_MAX + 1); number++) {
      const write: Write = { op: number % 2 === 1 ? 'put' : 'puthash', value }
      this.ask('a', write, { client: 'hasher', number, acked: 0 })
    }
  }

  /** The first join, with the identity that a real leader would add. Deltas need one. */
  found(): void {
    const change = { op: 'join', gid: 1, servers: ['http://g1:80'] } as const
    const command = encodeMastersCommand({
      ...{ type: 'change', change, actor: 'operator', reason: '', ifConfig: null },
      ...{ lastLeaveKeys: null, isSettled: true, identity: { id: '0123456789abcdef', bornAt: 1 } },
      session: { client: 'founder', number: 1, acked: 0 },
    })
    this.cluster.masters.log(command)
    this.cluster.settle()
  }

  /** Into the empty cluster: a restore that is abandoned, and one that is finished. */
  restore(): void {
    const { cluster, random } = this
    // A drawn change may be rejected for its condition or its request number.
    while (!cluster.groups.has(1)) this.change(this.joinOf(1))
    for (const step of ['abandon', 'finish']) {
      const backup = { op: 'restore', backup: this.hash(), version: 500 }
      this.change({ ...backup, step: 'begin' })
      this.settleGroups()
      const entries = new ByteWriter()
      for (let left = BATCH_MOST; left > 0; left--) {
        const value = random.chance(0.1) ? null : Buffer.from(`${left}`)
        writeEntry(entries, { key: this.key(), value, ttlMs: random.pick([0, 500, HOUR_MS]) })
      }
      const batch = { ...probe(cluster.config.num), upTo: 1, elapsedMs: 1_000 }
      cluster.groups.get(1).ask({ type: 'restore', gid: 1, ...batch, entries: entries.done() })
      cluster.settle()
      this.change({ ...backup, step })
      this.settleGroups()
    }
  }

  private settleGroups(): void {
    for (let left = 6; left > 0; left--) this.cluster.pass(500)
  }

  /** The operator's commands from cluster version 3 on. */
  private administer(): void {
    const { random, cluster } = this
    const { masters, groups, config } = cluster
    const gid = random.pick([...groups.keys()])
    const entry = { name: `token-${random.between(0, 5)}`, role: 'writer', hash: this.hash() }
    const tokens = action => masters.ask({ type: 'tokens', action })
    const log = command => groups.get(gid).log(encodeCommand(command))
    const revoke = { op: 'revoke', fileAdmins: [], force: true, actor: 'operator' }
    const job = { job: entry.name, extent: { bytes: 9, from: 1, to: 2 } }
    const ofVersion4 = [
      () => masters.ask({ type: 'backupJob', ...job, alertAfterMs: random.pick([HOUR_MS, null]) }),
      () => tokens({ op: 'create', entry: { ...entry, role: 'monitor' }, actor: 'operator' }),
    ]
    const changeMembersDuringMove = () => {
      this.change({ op: 'move', shard: random.between(0, config.shards.length - 1), gid })
      this.change({ ...this.joinOf(gid), op: 'address' })
    }
    random.pick([
      ...ofVersion4,
      changeMembersDuringMove,
      () => tokens({ op: 'create', entry, actor: 'operator' }),
      () => tokens({ ...revoke, entries: [entry] }),
      () => tokens({ op: 'merge', entries: [entry] }),
      () => masters.ask({ type: 'backupMade', alertAfterMs: random.between(0, 9) * HOUR_MS }),
      () => log({ type: 'recovery', step: { type: 'raise', epoch: random.between(1, 1e9) } }),
      () => this.change({ op: 'abandon', gid }),
      () => this.change({ op: 'reopen', shards: [...config.shards.keys()] }),
      () => {
        this.change({ op: 'move', shard: random.between(0, config.shards.length - 1), gid })
        this.change({ op: 'cancel', gid: 0, shards: [], force: false })
      },
    ])()
    cluster.settle()
  }

  /** From a small set, so that some recur. */
  private hash(): string {
    return String(this.random.between(0, 30)).padStart(64, '0')
  }

  private write(): void {
    const client = this.random.pick(this.clients)
    const number = this.numberOf(client)
    this.ask(this.key(), this.drawWrite(), {
      client: client.name,
      number,
      acked: client.acked,
      ...this.label(),
    })
  }

  private callKeyspace(): void {
    const client = this.random.pick(this.clients)
    const session = { client: client.name, number: this.numberOf(client), acked: client.acked }
    const request = drawKeyspaceRequest(this.random)
    this.owner(rowPrefix(request.id))?.ask({ ...request, session })
    this.cluster.settle()
  }

  private label(): { label?: string } {
    const { random } = this
    if (random.chance(0.9)) return {}
    return { label: random.pick(['#one', '#other']) }
  }

  private transaction(): void {
    const client = this.random.pick(this.clients)
    const session = { client: client.name, number: this.numberOf(client), acked: client.acked }
    const keys = new Set(Array.from({ length: this.random.between(1, 4) }, () => this.key()))
    const items = [...keys].map((key, resultIndex) => {
      const write = this.drawWrite()
      const isCheck = write.op === 'puthash'
      const hasResult = !isCheck && this.random.chance(0.5)
      const item = { key, condition: this.condition(), write: isCheck ? null : write }
      if (isCheck) return { ...item, get: { index: resultIndex, bytesMax: 200 } }
      return hasResult ? { ...item, resultIndex } : item
    })
    // All but the coordinator refuse it.
    for (const group of this.cluster.groups.values()) group.ask({ type: 'atomic', session, items })
    this.cluster.settle()
  }

  private ask(key: string, write: Write, session: RequestId): void {
    this.owner(key)?.ask({ type: 'write', key, write, condition: this.condition(), session })
    this.cluster.settle()
  }

  private writes(count: number): void {
    const keys = new Set(Array.from({ length: count }, () => this.key()))
    this.log(this.random.pick(this.clients), [...keys])
  }

  private log(client: Client, keys: readonly string[]): void {
    const writes: readonly NumberedWrite[] = keys.map(key => {
      const content = { key, write: this.drawWrite(), condition: this.condition() }
      return { ...content, number: this.numberOf(client) }
    })
    const { name, acked } = client
    this.owner(keys[0] ?? '')?.ask({ type: 'writes', client: name, acked, writes })
    this.cluster.settle()
  }

  /** Mostly the next one; else one that was there, perhaps with other content, perhaps forgotten. */
  private numberOf(client: Client): number {
    const { random } = this
    if (client.number > 0 && random.chance(0.1)) return random.between(1, client.number)
    client.number += 1
    if (random.chance(0.3)) client.acked = random.between(client.acked, client.number - 1)
    return client.number
  }

  private key(): string {
    const { random } = this
    return `${String.fromCharCode(97 + random.between(0, 7))}${random.skewed(0, KEYS)}`
  }

  private drawWrite(): Write {
    const { random } = this
    if (random.chance(0.5)) {
      const [value, ttlMs] = [
        Buffer.from(`${random.between(0, 20) - 10}`),
        random.between(1, 9_000),
      ]
      const extended = [
        { op: 'add', value, ttlMs },
        { op: 'put', value, keepTtl: true },
      ]
      return random.pick<Write>([
        ...extended,
        { op: 'touch', ttlMs, extendMs: ttlMs },
        { op: 'add', value },
        { op: 'put', value, ttlMs },
        { op: 'touch', ttlMs },
      ])
    }
    const length = random.chance(0.01) ? random.between(0, 300_000) : random.skewed(0, 300)
    const value = Buffer.alloc(length, random.between(0, 255))
    const drawn = random.next()
    if (drawn < 0.15) return { op: 'delete' }
    return drawn < 0.35 ? { op: 'puthash', value } : { op: 'put', value }
  }

  private condition(): Condition {
    const { random } = this
    const drawn = random.next()
    if (drawn < 0.8) return { type: 'none' }
    if (drawn < 0.87) return { type: 'ifAbsent' }
    if (drawn < 0.93) return { type: 'ifPresent' }
    return { type: 'ifVersion', version: random.skewed(0, 500) }
  }

  /** The group that has the key's shard, or now and then another one. */
  private owner(key: string) {
    const { shards, partitioner } = this.cluster.config
    const gid = shards[shardOf(key, partitioner, shards.length)] ?? 0
    const { groups } = this.cluster
    const isAstray = groups.size > 0 && this.random.chance(0.03)
    return isAstray ? this.random.pick([...groups.values()]) : groups.get(gid)
  }

  /** To a group that has not been there before. */
  private handOver(key: string): void {
    const gid = 1000 + this.cluster.groups.size
    this.change({ op: 'join', gid, servers: [`http://g${gid}:80`] })
    const { shards, partitioner } = this.cluster.config
    this.change({ op: 'move', shard: shardOf(key, partitioner, shards.length), gid })
    for (let left = 50; left > 0; left--) this.cluster.pass(500)
  }

  private change(change = this.drawChange(this.cluster.config)): void {
    const { random, operator, cluster } = this
    const { config } = cluster
    const { name: client, acked } = operator
    const session = { client, number: this.numberOf(operator), acked }
    const ifConfig = random.chance(0.2) ? config.num - random.between(0, 1) : null
    const words = { actor: 'operator', reason: random.pick(['', 'größer', 'a reason']) }
    cluster.masters.ask({ type: 'change', change, ...words, ifConfig, session })
    cluster.settle()
  }

  private drawChange({ groups, shards }: Config): Change {
    const { random } = this
    const present = Object.keys(groups).map(Number)
    const used = [...this.cluster.groups.keys()]
    const known = used.length > 0 && random.chance(0.9) ? random.pick(used) : 77
    const drawn = random.next()
    if (present.length === 0 || (drawn < 0.25 && present.length < GROUPS_MOST)) {
      const gid = random.chance(0.3) ? GID_MAX - random.between(0, 99) : random.between(1, 99)
      return this.joinOf(gid)
    }
    if (drawn < 0.3) return this.joinOf(known)
    if (drawn < 0.45) return { op: 'leave', gid: known }
    if (drawn < 0.6) {
      const moves = random
        .shuffled([...shards.keys()])
        .slice(0, 3)
        .map(shard => ({ shard, gid: known }))
      return { op: 'moves', moves, pin: random.pick([true, false, null]) }
    }
    return { op: 'move', shard: random.between(0, shards.length - 1), gid: known }
  }

  private joinOf(gid: number): Change {
    const { random } = this
    const names = Array.from(
      { length: random.between(1, SERVERS_MAX) },
      (_, at) => `g${gid}${'r'.repeat(at)}`,
    )
    return { op: 'join', gid, servers: names.map(name => random.pick(SERVERS)(name)) }
  }
}
