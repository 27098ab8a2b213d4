// An operator restores one keyspace in place, again and again, and imports an etcd into another, while
// clients contend for a lock in each. Both run the product's code (ops/procedures/keyspaces/), and are killed now
// and then. It fails if a lease ends early, a released lock returns, a lock has two holders (lock.ts),
// a restore refuses a holder's renewal, or the other keys are not the source's.
//
// Left out: the backup's file, which a listing stands in for, and the connection to etcd.

import { EtcdImport } from '../../../ops/procedures/keyspaces/etcd-import.ts'
import { loadedKeyOf } from '../../../ops/procedures/keyspaces/etcd-pages.ts'
import { restoreInto } from '../../../ops/procedures/keyspaces/keyspace-restore.ts'
import { Loader } from '../../../ops/procedures/keyspaces/loader.ts'
import { RestoreError } from '../../../ops/procedures/restore/target.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { contend } from '../../../server/etcd/concurrency/contender.ts'
import { ERRORS, etcdErrorOf } from '../../../server/etcd/errors.ts'
import { deleteRange, put, range } from '../../../server/etcd/kv.ts'
import { grant, keepAlive, revoke } from '../../../server/etcd/leases.ts'
import { run as call, type Scope } from '../../../server/etcd/scope.ts'
import * as wire from '../../../server/etcd/wire/messages.ts'
import { decodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'
import type { Random } from '../../support/random.ts'
import { AsyncWorld } from '../async-world.ts'
import type { Run } from '../run-seed.ts'
import { Front, type Place } from './front.ts'
import { type Claim, LOCK_NAME, LOCK_PREFIX, Lock } from './lock.ts'
import { SourceEtcd } from './source-etcd.ts'

type Space = { readonly id: number; readonly lock: Lock }

const RESTORES = 3
const CONTENDERS = 2
const ENDED_WITHIN_MS = 120_000
const DATA_KEYS = ['data/0', 'data/1', 'data/2']
const DATA_PREFIX = 'data/'
/** The quota of a seed with small budgets would soon refuse the contenders. */
const CREATE = { type: 'configure', creates: true, quota: 2 ** 30, retentionMs: null } as const
const [RANGE, PUT, DELETE] = [wire.RANGE_REQUEST, wire.PUT_REQUEST, wire.DELETE_REQUEST].map(
  descriptor => decodeProtobuf(descriptor, Buffer.alloc(0), wire.UNBOUNDED),
)

export async function playLoads(run: Run, msAtLeast: number, random: Random): Promise<void> {
  const { cluster } = run
  const { world } = cluster
  const tasks = new AsyncWorld(world)
  run.begin()
  world.pollEvery = 0
  const loads = new Loads({ cluster, tasks }, random)
  const restored = { id: 1, lock: new Lock('the restored keyspace', world, msAtLeast) }
  const imported = { id: 2, lock: new Lock('the imported keyspace', world, msAtLeast) }
  const story = Promise.all([loads.restore(restored), loads.import(imported)]).catch(loads.fail)
  await tasks.run(tasks.sleep((cluster.options.chaosUntil - world.now) / 1000))
  // Meanwhile the operator and the clients of the fronts are suspended, wherever they are.
  world.pollEvery = 20_000
  run.end()
  world.pollEvery = 0
  const late = tasks.sleep(ENDED_WITHIN_MS).then(() => true)
  restored.lock.check((await tasks.run(Promise.race([story, late]))) !== true, 'every load ends')
}

class Loads {
  private readonly place: Place
  private readonly random: Random
  private readonly front: Front
  private readonly otherFront: Front

  constructor(place: Place, random: Random) {
    this.place = place
    this.random = random
    this.front = new Front(place, random)
    this.otherFront = new Front(place, random)
  }

  /** Ends the run, also from a task that nobody awaits. */
  readonly fail = (error: unknown): void => {
    this.place.cluster.world.after(0, () => {
      throw error
    })
  }

  /** The backup has a lock's key, which is released before the first restore. */
  async restore(space: Space): Promise<void> {
    const { lock } = space
    await this.surely(space, scope => call(scope, CREATE, 'done'))
    for (const key of DATA_KEYS) await this.surely(space, scope => put(scope, { ...PUT, key }))
    this.contend(space)
    let kvs = []
    while (!kvs.some(({ lease }) => lease !== 0n))
      ({ kvs } = await this.surely(space, this.list('')))
    const saved = {
      leases: new Map(kvs.flatMap(({ lease }) => (lease === 0n ? [] : [[lease, 3]]))),
      async *pages() {
        yield kvs.map(loadedKeyOf)
      },
    }
    const isSaved = ({ lease }: Claim) => saved.leases.has(lease)
    await this.place.tasks.until(
      () => lock.claims.some(one => isSaved(one) && one.goneAt < this.now),
      5_000,
    )
    await this.surely(space, scope => put(scope, { ...PUT, key: 'data/later' }))
    await this.surely(space, scope => deleteRange(scope, { ...DELETE, key: DATA_KEYS[0] }))
    const plan = { replaces: true, asOf: 1, revision: 0, knowsLeases: true, canKeepLeases: true }
    for (let left = RESTORES; left > 0; left--) {
      await this.place.tasks.until(() => lock.holder !== undefined, 5_000)
      const { holder } = lock
      await this.load(space, loader =>
        restoreInto(loader, saved, plan, { onClearing() {}, onProgress() {} }),
      )
      if (holder !== undefined && holder === lock.holder) this.count('lock held through a restore')
      await this.checkData(space)
      // The next restore then has something to write, which takes its time.
      await this.ask(space, scope => deleteRange(scope, { ...DELETE, key: DATA_KEYS[1] }))
    }
  }

  /** A client of etcd holds the lock and writes nothing, until the operator stops it. */
  async import(space: Space): Promise<void> {
    const { lock } = space
    const { cluster, tasks } = this.place
    const etcd = new SourceEtcd(this.place)
    const seconds = this.random.between(3, 6)
    const stopAt = this.now + this.random.between(15, 20) * 1e6
    const claim = lock.newClaim()
    const renew = (): void => {
      etcd.renew(claim.lease, seconds)
      lock.onRenewed(claim, this.now, seconds)
      if (this.now < stopAt) cluster.world.after((seconds * 1e6) / 3, renew)
    }
    renew()
    claim.created = { at: this.now, revision: etcd.create(claim.key, claim.lease) }
    claim.heldSince = this.now
    for (const key of DATA_KEYS) etcd.create(key)
    await this.surely(space, scope => call(scope, CREATE, 'done'))
    const options = { etcd, idleMs: 300, leaseWaitMs: 300_000, onNote() {}, onProgress() {} }
    await this.load(space, loader => new EtcdImport({ ...options, loader }).run())
    if (this.now > stopAt) this.count('import waited for a holder')
    await this.checkData(space)
    if (lock.isTrusted(claim)) this.count('imported lock checked')
    this.contend(space)
    const hasPassed = () => lock.claims.some(one => one !== claim && one.heldSince !== null)
    lock.check(await tasks.until(hasPassed, ENDED_WITHIN_MS), 'an abandoned lock passes on')
  }

  /** Repeats the work until it has opened the keyspace. The first attempts may be killed. */
  private async load({ id }: Space, work: (loader: Loader) => Promise<unknown>): Promise<void> {
    const { random, place } = this
    for (let attempt = 0; ; attempt++) {
      const front = new Front(place, random)
      const throttle = () => front.of(id).client.environment.sleep(random.between(1, 4_000))
      const loader = new Loader({
        name: `${id}`,
        client: front.of(id).client,
        timeoutMs: 5_000,
        throttle,
      })
      const working = work(loader).then(
        () => true,
        error => {
          // After an unknown outcome the import may have ended, and the keyspace is then not empty.
          if (error instanceof RestoreError && error.code === 'not-empty') return true
          if (error instanceof ShardglassError || error.message.includes('taken over')) return false
          throw error
        },
      )
      const isKilled = attempt < 2 && random.chance(0.5)
      const killing = isKilled ? [place.tasks.sleep(random.skewed(1, 3_000))] : []
      if (await Promise.race([working, ...killing])) return
      front.kill()
      if (loader.isClosed) this.count('load interrupted')
      await place.tasks.sleep(random.between(1, 2_000))
    }
  }

  private async checkData(space: Space): Promise<void> {
    const { kvs } = await this.surely(space, this.list(DATA_PREFIX))
    const keys = kvs.map(({ key }) => key).join()
    space.lock.check(keys === DATA_KEYS.join(), `a load brings the source's keys, not ${keys}`)
  }

  private contend(space: Space): void {
    const loop = async (): Promise<void> => {
      for (;;) {
        await this.takeTurn(space)
        await this.place.tasks.sleep(this.random.between(1, 500))
      }
    }
    for (let left = CONTENDERS; left > 0; left--) loop().catch(this.fail)
  }

  /** Waits for the lock and holds it for a while. Then it unlocks, revokes its lease, or dies. */
  private async takeTurn(space: Space): Promise<void> {
    const { random } = this
    const { lock } = space
    const claim = lock.newClaim()
    const { key, lease: ID } = claim
    if (!(await this.renew(space, claim, scope => grant(scope, { ID, TTL: 3 })))) return
    const hungUp = []
    await (ID % 2n === 0n ? this.callLock(space, claim, hungUp) : this.putKey(space, claim))
    if (claim.created === null) return
    const holdMicros = random.between(1, 6) * 1e6
    while (lock.isTrusted(claim) && this.now < (claim.heldSince ?? this.now) + holdMicros) {
      const at = this.now
      const listed = await this.ask(space, this.list(LOCK_PREFIX))
      if (listed.error === undefined) lock.onListed(listed.kvs, at, claim)
      await this.place.tasks.sleep(random.between(1, 800))
      const isRenewed = await this.renew(space, claim, scope => keepAlive(scope, { ID }))
      if (isRenewed && listed.error === ERRORS.restoring) this.count('renewed during a restore')
    }
    if (random.chance(0.2)) return
    // A call that is still on its way would put the released key again, for a moment.
    await Promise.all(hungUp)
    claim.isGivenUp = true
    const { error } = await this.ask(space, scope =>
      random.chance(0.5) ? revoke(scope, { ID }) : deleteRange(scope, { ...DELETE, key }),
    )
    if (error === undefined) claim.goneAt = Math.min(claim.goneAt, this.now)
  }

  private async putKey(space: Space, claim: Claim): Promise<void> {
    const { key, lease } = claim
    const { error, header } = await this.ask(space, scope => put(scope, { ...PUT, key, lease }))
    if (error === ERRORS.leaseNotFound) space.lock.onLeaseMissing(claim)
    if (error === undefined) claim.created = { at: this.now, revision: header.revision }
  }

  /** Now and then the client hangs up, and calls again. Its last front notices that only later. */
  private async callLock(space: Space, claim: Claim, hungUp: Promise<unknown>[]): Promise<void> {
    const { random } = this
    const { tasks } = this.place
    const { lease: ID } = claim
    let call = this.beginLock(space, claim)
    while (space.lock.isTrusted(claim)) {
      await tasks.sleep(random.between(1, 800))
      if (random.chance(0.3)) {
        const { hangUp, ended } = call
        hungUp.push(ended)
        void tasks.sleep(random.between(0, 1_500)).then(hangUp)
        call = this.beginLock(space, claim)
      }
      if (call.held === null) return
      if (call.held !== undefined) {
        claim.created = { at: this.now, revision: call.held.createRevision }
        this.count(hungUp.length > 0 ? 'Lock held after a retry' : 'Lock held')
        return space.lock.onHeld(claim)
      }
      await this.renew(space, claim, scope => keepAlive(scope, { ID }))
    }
    call.hangUp()
  }

  /** `held` is undefined while the call waits, and null if it has failed. */
  private beginLock({ id }: Space, { lease }: Claim) {
    const { client, feed } = this.random.pick([this.front, this.otherFront]).of(id)
    const ending = new AbortController()
    const { signal } = ending
    const scope = { client, context: { isCancelled: () => signal.aborted } }
    const wait = { scope, feed, signal, onLeaderless: () => undefined }
    const ended = contend(wait, { name: LOCK_NAME, lease, value: null })
      .catch(error => (etcdErrorOf(error) === null ? this.fail(error) : null))
      .then(held => Object.assign(call, { held }))
    const call = { held: undefined, ended, hangUp: () => ending.abort(ERRORS.stopped) }
    return call
  }

  private async renew(space: Space, claim: Claim, ask: (scope: Scope) => Promise<unknown>) {
    const { lock } = space
    const at = this.now
    const { error, TTL } = await this.ask(space, ask)
    lock.check(error !== ERRORS.restoring || !lock.isTrusted(claim), 'a restore serves renewals')
    if (TTL > 0) lock.onRenewed(claim, at, TTL)
    else if (error === undefined) lock.onLeaseMissing(claim)
    return TTL > 0
  }

  private list(prefix: string) {
    const span =
      prefix === '' ? { key: '\0', range_end: '\0' } : { key: prefix, range_end: `${prefix}~` }
    return (scope: Scope) => range(scope, { ...RANGE, ...span }, this.front.counts)
  }

  /** Resolves to the response, or to the `error` that etcd's client would get. */
  private ask({ id }: Space, serve: (scope: Scope) => Promise<unknown>) {
    const { client } = this.front.of(id)
    const scope = { client, context: { deadlineAt: client.environment.nowMs() + 1_000 } }
    return serve(scope).catch(error => ({ error: etcdErrorOf(error) ?? this.fail(error) ?? error }))
  }

  private async surely(space: Space, serve: (scope: Scope) => Promise<unknown>) {
    for (;;) {
      const response = await this.ask(space, serve)
      if (response.error === undefined) return response
      await this.place.tasks.sleep(100)
    }
  }

  private count(name: string): void {
    this.place.cluster.world.count(`keyspace: ${name}`)
  }

  private get now(): number {
    return this.place.cluster.world.now
  }
}
