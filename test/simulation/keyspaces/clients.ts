// The fronts of one cluster, and the clients that call, hold leases, compact and watch through them.

import { ERRORS, etcdErrorOf } from '../../../server/etcd/errors.ts'
import { compact, deleteRange, put, range, txn } from '../../../server/etcd/kv.ts'
import { grant, keepAlive, revoke, timeToLive } from '../../../server/etcd/leases.ts'
import { run, type Scope, statusOf } from '../../../server/etcd/scope.ts'
import type { Random } from '../../support/random.ts'
import { Violation } from '../world.ts'
import { Front, type Place } from './front.ts'
import type { Stage } from './history.ts'
import { type Keyspace, observe, storedIn } from './keyspace.ts'
import type { Request } from './model.ts'
import type { Requests } from './requests.ts'
import { checkRows } from './stored-rows.ts'
import { Watching } from './watching.ts'

/** What outlives a cluster. `pauseMs` is the longest pause between two calls of a client. */
export type Load = {
  readonly keyspaces: readonly Keyspace[]
  readonly requests: Requests
  readonly random: Random
  readonly stage: Stage
  readonly pauseMs: number
}

const FRONTS = 2
const CALLERS = 2
const BURST_CALLS = 8
const SETTLED_WITHIN_MS = 40_000
const CREATE = { type: 'configure', creates: true, quota: null, retentionMs: null } as const
/** The refusals that any call may get, beside those of an unavailable cluster. */
const REFUSALS = ['noSpace', 'missing', 'timeout'].map(name => ERRORS[name])

export class Clients {
  readonly random: Random
  /** Only the watchers go on, and no front is killed. */
  isQuiet = false
  isOver = false
  private readonly place: Place
  private readonly load: Load
  private readonly fronts: Front[]
  private busy = 0

  constructor(place: Place, load: Load) {
    this.place = place
    this.load = load
    this.random = load.random
    this.fronts = Array.from({ length: FRONTS }, () => new Front(place, load.random))
    observe(place.cluster, load.keyspaces)
  }

  start(): void {
    for (const keyspace of this.load.keyspaces) {
      for (let left = CALLERS; left > 0; left--)
        this.repeat(() => this.call(keyspace), this.load.pauseMs)
      this.repeat(() => this.burst(keyspace), 10 * this.load.pauseMs)
      this.repeat(() => this.holdLease(keyspace), 1_000)
      this.repeat(() => this.compact(keyspace), 8_000)
      for (const subscriptions of keyspace.streams)
        new Watching(this, keyspace.id, keyspace.checker, subscriptions).run().catch(this.fail)
    }
    this.repeat(async () => this.disturbFront(), 6_000)
  }

  /** In a healed cluster every lease must end, every watch catch up, and a sweep leave nothing. */
  async finish(): Promise<void> {
    this.isQuiet = true
    await this.until('every call ends', () => this.busy === 0)
    await Promise.all(this.load.keyspaces.map(keyspace => this.settle(keyspace)))
    this.isOver = true
  }

  anyFront(): Front {
    return this.random.pick(this.fronts)
  }

  sleep(ms: number): Promise<void> {
    return this.place.tasks.sleep(ms)
  }

  pause(msMax: number): Promise<void> {
    return this.sleep(this.random.skewed(1, msMax))
  }

  count(name: string): void {
    this.load.stage.count(name)
  }

  /** Ends the run, also from within the product's code, which would catch an exception. */
  readonly fail = (error: unknown) => {
    this.place.cluster.world.after(0, () => {
      throw error
    })
    return ERRORS.malformed
  }

  guard(check: () => unknown): void {
    try {
      check()
    } catch (error) {
      this.fail(error)
    }
  }

  private repeat(step: () => Promise<unknown>, pauseMs: number): void {
    const loop = async (): Promise<void> => {
      for (await this.pause(pauseMs); !this.isQuiet; await this.pause(pauseMs)) {
        this.busy += 1
        await step()
        this.busy -= 1
      }
    }
    loop().catch(this.fail)
  }

  private disturbFront(): void {
    const { random, fronts, place } = this
    const index = random.between(0, FRONTS - 1)
    if (random.chance(0.5)) {
      const heal = fronts[index].cutFrom(random.pick([...place.cluster.kv.values()]).place)
      return place.cluster.world.after(random.between(1, 2_000_000), heal)
    }
    this.count('keyspace: front killed')
    fronts[index].kill()
    fronts[index] = new Front(place, random)
  }

  /** The same client, which also counts the calls that continue a transaction. */
  private counting(client: Scope['client']): Scope['client'] {
    const call = (sent, context) => {
      if (sent.progress?.searches.length > 0) this.count('keyspace: comparison in steps')
      if (sent.success?.[0]?.cursor?.end?.sub > 0) this.count('keyspace: read amid writes')
      return client.call(sent, context)
    }
    return Object.assign(Object.create(client), { call })
  }

  /** Resolves to the response or to the error that etcd's client would get. */
  private async ask({ id }: Keyspace, serve: (scope: Scope, front: Front) => Promise<unknown>) {
    const front = this.anyFront()
    const { client } = front.of(id)
    const deadlineAt = client.environment.nowMs() + this.random.pick([300, 2_000, 2_000])
    const scope = { client: this.counting(client), context: { deadlineAt } }
    const outcome = await this.place.tasks.promise(resolve => {
      const done = (value: unknown): void => {
        front.connections.delete(close)
        resolve(value)
      }
      const close = (): void => done({ error: ERRORS.timeout })
      front.connections.add(close)
      serve(scope, front).then(
        response => {
          front.onResponse(id, response?.header?.revision)
          done({ response })
        },
        error => done({ error: etcdErrorOf(error) ?? this.fail(error) }),
      )
    })
    // A keyspace is missing at first, and after the loss of its shard.
    if (outcome.error === ERRORS.missing)
      await this.ask({ id }, again => run(again, CREATE, 'done'))
    return outcome
  }

  private async call(keyspace: Keyspace, given?: Request, lease = 0n): Promise<void> {
    const { checker } = keyspace
    const { history, floor } = checker
    const request = given ?? this.load.requests.draw(history.get(floor).keys, floor, lease)
    const call = checker.begin(request)
    const { response, error } = await this.ask(keyspace, (scope, front) =>
      serve(scope, front, request),
    )
    if (error === undefined) return checker.onResponse(call, response)
    if (error !== ERRORS.timeout) call.wrote = null
    const past = request.request_range?.revision
    if (error === ERRORS.compacted) checker.onCompacted(past || floor)
    else if (error === ERRORS.future)
      history.check(past > floor, 'a known revision is not in the future')
    else if (error === ERRORS.leaseNotFound) checker.onLeaseMissing(lease)
    else {
      const isExpected = REFUSALS.includes(error) || error.message === 'shardglass: simulated'
      history.check(isExpected, `a valid request is served, not refused with "${error.message}"`)
    }
  }

  /** These calls share batches, which outgrow a small budget. */
  private burst(keyspace: Keyspace): Promise<unknown> {
    return Promise.all(Array.from({ length: BURST_CALLS }, () => this.call(keyspace)))
  }

  /** Attaches keys to a new lease and renews it for a while. Then it is revoked or left to expire. */
  private async holdLease(keyspace: Keyspace): Promise<void> {
    const { random, load } = this
    const { checker } = keyspace
    const renew = async (ask: (scope: Scope) => Promise<unknown>) => {
      const at = load.stage.now()
      const { floor } = checker
      const { response } = await this.ask(keyspace, ask)
      if (response === undefined) return null
      checker.onRevision(response.header.revision, floor)
      if (response.TTL > 0) checker.onRenewed(response.ID, at, response.TTL)
      else checker.onLeaseMissing(response.ID)
      return response.ID
    }
    const ID = await renew(scope => grant(scope, { ID: 0n, TTL: random.between(2, 3) }))
    if (ID === null) return
    await this.call(keyspace, load.requests.fill(random.pick(['a', 'b', 'd', 'e']), ID), ID)
    for (let left = random.between(0, 4); left > 0 && !this.isQuiet; left--) {
      await this.place.tasks.sleep(random.between(1, 1_200))
      await renew(scope => keepAlive(scope, { ID }))
      if (random.chance(0.3)) await this.call(keyspace, undefined, ID)
      if (random.chance(0.2)) {
        const { response } = await this.ask(keyspace, scope =>
          timeToLive(scope, { ID, keys: true }),
        )
        if (response?.TTL === -1) checker.onLeaseMissing(ID)
      }
    }
    if (random.chance(0.3)) await this.call(keyspace, { revoke: ID }, ID)
  }

  private async compact(keyspace: Keyspace): Promise<void> {
    const revision = keyspace.checker.floor - this.random.skewed(0, 20)
    const { response } = await this.ask(keyspace, scope =>
      compact(scope, { revision, physical: false }),
    )
    if (response !== undefined) keyspace.checker.onCompaction(revision)
  }

  private async settle(keyspace: Keyspace): Promise<void> {
    const { id, checker, streams } = keyspace
    const { cluster } = this.place
    const status = async () => (await this.ask(keyspace, statusOf)).response
    await this.until(`the leases of keyspace ${id} end`, async () => {
      const now = await status()
      return now?.leases === 0 && !now.isDeleting && checker.onRevision(now.revision, checker.floor)
    })
    await this.call(keyspace, this.load.requests.all())
    const revision = checker.floor
    const isLevel = () => streams.flat().every(({ next }) => next > revision)
    await this.until(`the watches of keyspace ${id} reach revision ${revision}`, isLevel)
    await this.until(`keyspace ${id} is swept`, async () => {
      const { error } = await this.ask(keyspace, scope =>
        compact(scope, { revision, physical: false }),
      )
      return error === ERRORS.compacted && (await status())?.isSweeping === false
    })
    for (const node of cluster.kv.values()) {
      const stored = node.isUp ? storedIn(cluster, node, id) : null
      if (stored === null) continue
      checkRows(stored.rows, stored.header, checker.history)
      if (stored.header.sweptTo === revision) this.count('keyspace: swept rows checked')
    }
    checker.finish(checker.history.get(revision))
  }

  private async until(claim: string, holds: () => unknown): Promise<void> {
    const { cluster, tasks } = this.place
    const deadline = cluster.world.now + SETTLED_WITHIN_MS * 1000
    while (!(await holds())) {
      if (cluster.world.now > deadline) throw new Violation(`${claim} (${cluster.world.now} µs)`)
      await tasks.sleep(300)
    }
  }
}

async function serve(scope: Scope, front: Front, request): Promise<unknown> {
  if (request.request_range) return range(scope, request.request_range, front.counts)
  if (request.request_put) return put(scope, request.request_put)
  if (request.request_delete_range) return deleteRange(scope, request.request_delete_range)
  if (request.request_txn) return txn(scope, request.request_txn)
  return revoke(scope, { ID: request.revoke })
}
