// Sends the same seeded calls to a front and to real etcd, while the keyspace's shard moves, and throws
// at the first difference. normal.ts has what is exempt.

import * as assert from 'uvu/assert'
import { ERRORS } from '../../../../server/etcd/errors.ts'
import { Random } from '../../random.ts'
import { startFrontCluster } from '../front-cluster.ts'
import { startRealEtcd } from '../real-etcd.ts'
import { Contention, contendWithoutLease } from './contention.ts'
import { Endpoint } from './endpoint.ts'
import { assertSame, normalize } from './normal.ts'
import { bulkKey, LEASES, Requests } from './requests.ts'
import { WatchPair } from './watches.ts'

type Options = {
  readonly seed: number
  readonly rounds: number
  /** In each round: the calls on few keys, and those in each of the two heavy phases. */
  readonly calls: number
  readonly heavyCalls: number
}

const JSON_SHARE = 0.15
const CALLS_PER_MOVE = 400
const WATCHERS_MAX = 5
/** More than a page of keys, and several slices of a delete. */
const BULK_KEYS = 3_200
const BULK = { key: 'm/', range_end: 'm0' }
const EVERYTHING = { key: '\0', range_end: '\0' }

/** Resolves to the counts of what was compared. */
export async function compareWithEtcd({ seed, rounds, calls, heavyCalls }: Options) {
  const real = await startRealEtcd()
  const rig = await startFrontCluster()
  const comparison = new Comparison(seed, [rig.url, real.url], rig.move)
  try {
    for (let round = 0; round < rounds; round++) {
      await comparison.contended(calls / 8)
      await comparison.mixed(calls)
      await comparison.largeValues(heavyCalls)
      await comparison.manyKeys(heavyCalls)
    }
    await contendWithoutLease(comparison.endpoints)
    await comparison.moving
    assert.equal(rig.faults, [])
    return comparison.counts
  } catch (error) {
    const place = `seed ${seed}, call ${comparison.counts.calls}`
    error.message = `${place}: ${error.message}\n${JSON.stringify(rig.faults)}`
    throw error
  } finally {
    await comparison.close()
    await Promise.all([rig.stop(), real.stop()])
  }
}

class Comparison {
  readonly counts = {
    calls: 0,
    json: 0,
    watchRequests: 0,
    compactedWatches: 0,
    events: 0,
    moves: 0,
    /** Calls of Lock and Campaign that waited and then held, and reports of Observe. */
    handovers: 0,
    observed: 0,
    /** Transactions beyond the front's stated limit of work, which etcd therefore did not get. */
    tooMuchWork: 0,
    /** By text. */
    errors: {},
  }
  moving = Promise.resolve()
  readonly endpoints: readonly Endpoint[]
  private readonly random: Random
  private readonly draw: Requests
  private readonly streams: readonly WatchPair[]
  private readonly move: () => Promise<void>

  constructor(seed: number, urls: readonly string[], move: () => Promise<void>) {
    this.random = new Random(seed, 'oracle')
    this.draw = new Requests(this.random)
    this.endpoints = urls.map(url => new Endpoint(url))
    this.streams = [0, 1].map(() => new WatchPair(this.endpoints, this.counts))
    this.move = move
  }

  async mixed(calls: number): Promise<void> {
    const { random, draw } = this
    const weighted = [
      [22, () => this.call('Put', draw.put())],
      [5, () => this.call('DeleteRange', draw.deletion())],
      [22, () => this.call('Txn', draw.txn())],
      [20, () => Promise.all([0, 1, 2, 3].map(() => this.call('Range', draw.range())))],
      [2, () => this.list(draw.span(1))],
      [10, () => this.lease()],
      [4, () => this.watch(random.pick(this.streams))],
      [1, () => this.compact(draw.someRevision())],
    ]
    const steps = weighted.flatMap(([weight, step]) => Array(weight).fill(step))
    for (const end = this.counts.calls + calls; this.counts.calls < end;) await random.pick(steps)()
    await this.settle()
  }

  async contended(steps: number): Promise<void> {
    const { random, endpoints, counts } = this
    const call = (name, request, transport) => this.call(name, request, transport)
    const contention = new Contention({ random, endpoints, counts, call })
    try {
      await contention.run(steps)
    } finally {
      contention.close()
    }
    await this.settle()
  }

  async largeValues(calls: number): Promise<void> {
    await this.compact(this.draw.revision)
    await this.streams[0].create({ ...BULK, prev_kv: true, fragment: true }, -1)
    for (let index = 0; index < 4; index++)
      await this.call('Put', { key: bulkKey(index), value: Buffer.alloc(600_000, `${index}-`) })
    await this.call('Put', { key: 'a', value: Buffer.alloc(1_600_000) })
    await this.call('Range', BULK)
    Object.assign(this.draw, { largeBytes: 200_000, bulk: 4 })
    await this.mixed(calls)
    await this.call('DeleteRange', { ...EVERYTHING, prev_kv: true })
    await this.endPhase(false)
  }

  async manyKeys(calls: number): Promise<void> {
    const { random, draw } = this
    const lease = random.pick(LEASES)
    await this.call('LeaseGrant', { ID: lease, TTL: 86_400 })
    for (let first = 0; first < BULK_KEYS; first += 128) {
      const success = Array.from({ length: 128 }, (_, index) => {
        const put = { key: bulkKey(first + index), value: draw.value() }
        return { request_put: index % 2 === 0 ? put : { ...put, lease } }
      })
      await this.call('Txn', { success })
    }
    draw.bulk = BULK_KEYS
    await this.streams[1].create({ ...BULK, prev_kv: true }, -1)
    await this.call('LeaseTimeToLive', { ID: lease, keys: true })
    await this.call('Txn', { success: [{ request_put: draw.put() }, { request_range: BULK }] })
    await this.list(BULK)
    await this.mixed(calls)
    await this.call('LeaseRevoke', { ID: lease })
    await this.call('Put', { key: 'missing', lease, ignore_value: true })
    await this.call('LeaseGrant', { ID: 3n, TTL: 86_400 })
    await this.call('LeaseGrant', { ID: 3n, TTL: 86_400 }, 'json')
    await this.call('DeleteRange', { ...BULK, prev_kv: random.chance(0.5) })
    await this.endPhase(true)
  }

  async close(): Promise<void> {
    for (const closable of [...this.streams, ...this.endpoints]) closable.close()
    await this.moving.catch(() => undefined)
  }

  private async endPhase(physical: boolean): Promise<void> {
    Object.assign(this.draw, { largeBytes: 0, bulk: 0 })
    await this.call('Put', { key: 'a' })
    await this.compact(this.draw.revision, physical)
  }

  /** Resolves to both bodies, or to null after an error. */
  private async call(name: string, request, transport = this.transport()) {
    const { counts, draw } = this
    const [front, etcd] = this.endpoints
    const pending = front.call(name, request, transport)
    if (name === 'Txn' && (await pending).body.error === ERRORS.tooMuchWork.message) {
      assert.ok(draw.bulk > 0, 'only a heavy phase reaches the limit of work')
      counts.tooMuchWork += 1
      return null
    }
    const responses = await Promise.all([pending, etcd.call(name, request, transport)])
    const bodies = responses.map(({ body }) => ({ ...body }))
    for (const { body } of responses) normalize(name, request, body)
    assertSame(...responses, { name, transport, request, compacted: draw.compacted })
    if (transport === 'json') counts.json += 1
    if (++counts.calls % CALLS_PER_MOVE === 0)
      this.moving = this.moving.then(this.move).then(() => void counts.moves++)
    const [{ error, header }] = bodies
    if (error !== undefined) counts.errors[error] = (counts.errors[error] ?? 0) + 1
    draw.revision = Math.max(draw.revision, Number(header?.revision ?? 0))
    return error === undefined ? bodies : null
  }

  private transport() {
    return this.random.chance(JSON_SHARE) ? 'json' : 'grpc'
  }

  /** Reads in pages at one revision, as Kubernetes does. */
  private async list(span): Promise<void> {
    const { revision, bulk } = this.draw
    const limit = this.random.between(4, 9) * (bulk > 100 ? 100 : 1)
    for (let { key } = span; ;) {
      const [page] = (await this.call('Range', { ...span, key, limit, revision })) ?? []
      if (!page?.more) return
      key = `${Buffer.from(page.kvs.at(-1).key, 'base64').toString('latin1')}\0`
    }
  }

  private async lease(): Promise<unknown> {
    const { random } = this
    const ID = this.draw.lease()
    const kind = random.between(0, 11)
    if (kind < 1) return this.call('LeaseRevoke', { ID })
    if (kind < 3) return this.call('LeaseKeepAlive', { ID })
    if (kind < 6) return this.call('LeaseTimeToLive', { ID, keys: random.chance(0.7) })
    if (kind < 7) return this.call('LeaseLeases', {})
    if (kind < 11 && ID !== 0n)
      return this.call('LeaseGrant', { ID, TTL: random.pick([7_200, 86_400, 9e9, 9e9 + 1]) })
    // These get different ids, and may expire, so they are revoked at once.
    const granted = await this.call('LeaseGrant', { TTL: random.pick([-5, 0, 1, 2, 3, 600]) })
    for (const [index, endpoint] of this.endpoints.entries())
      await endpoint.call('LeaseRevoke', { ID: BigInt(granted[index].ID) })
  }

  private async watch(stream: WatchPair): Promise<unknown> {
    const { random, draw } = this
    this.counts.watchRequests += 1
    if (random.chance(0.1)) return stream.cancel('99999')
    if (random.chance(0.1)) return this.watchByJson(draw.watch())
    if (stream.watchers.size >= WATCHERS_MAX) {
      await stream.settle()
      for (const id of random.shuffled([...stream.watchers.keys()]).slice(2))
        await stream.cancel(id)
    }
    const before = new Set(stream.watchers.keys())
    if (await stream.create(draw.watch(), draw.compacted)) return
    // A watcher that a compaction has ended would hold up the stream's reports of progress.
    for (const id of stream.watchers.keys()) if (!before.has(id)) await stream.cancel(id)
  }

  /** The gateway takes no request for progress, so a watch by gRPC tells how many events to await. */
  private async watchByJson(request): Promise<void> {
    const pairs = ['grpc', 'json'].map(by => new WatchPair(this.endpoints, this.counts, by))
    const [twin, pair] = pairs
    try {
      const events = (await twin.create(request, this.draw.compacted)) ? await twin.settle() : 0
      await pair.create(request, this.draw.compacted)
      await pair.compareEvents(events)
    } finally {
      for (const opened of pairs) opened.close()
    }
  }

  /** Whether a compaction ends a watcher that is behind depends on timing, so none may be behind. */
  private async compact(revision: number | bigint, physical = false): Promise<void> {
    await this.settle()
    if (await this.call('Compact', { revision, physical })) this.draw.compacted = Number(revision)
  }

  private async settle(): Promise<void> {
    await Promise.all(this.streams.map(stream => stream.settle()))
  }
}
