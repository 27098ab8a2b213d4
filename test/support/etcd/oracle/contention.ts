// Sends the same calls of the Lock and Election services to a front and to real etcd. After each step
// it waits until both have settled: the queues show which calls must have returned by then.
//
// Four differences are intended, and are evened out here:
// - A repeated Lock or Campaign writes its key again, so etcd gets a put in its place.
// - A waiter whose key is gone gets its error at once. etcd goes on waiting, and then tells a
//   candidate that it leads. So only the keys of a lock's waiters are deleted.
// - A hang-up leaves a key that another call has written since, so the front gets an Unlock.
// - Resign grants no lease for a leader key without one.

import * as assert from 'uvu/assert'
import type { Random } from '../../random.ts'
import { READY_MS_MAX } from '../../until.ts'
import type { Endpoint, Transport } from './endpoint.ts'
import { assertSame, hideIdentity, normalize } from './normal.ts'

type Parts = {
  readonly random: Random
  readonly endpoints: readonly Endpoint[]
  readonly counts: { calls: number; handovers: number; observed: number }
  /** Sends a call to both, and compares the responses. */
  call(name: string, request: object, transport?: Transport): Promise<unknown>
}

/** The queue of `q` includes that of `q/r`. */
const NAMES = ['q', 'q', 'q/r', '', '\xff']
const LEASES = [10n, 11n, 0xabcn, -12n, 2n ** 63n - 2n, -(2n ** 63n) + 1n]
const UNKNOWN_LEASE = 13n
const VALUES = ['', 'x', '\xff'].map(text => Buffer.from(text, 'latin1'))

const keyOf = ({ name, lease }) => `${name}/${lease.toString(16)}`
const base64 = (key: string) => Buffer.from(key, 'latin1').toString('base64')

/** Like `until`, but most steps settle within a few ms. */
async function soon(what: string, holds: () => unknown): Promise<void> {
  for (const deadline = performance.now() + READY_MS_MAX; !(await holds());) {
    assert.ok(performance.now() < deadline, `not in time: ${what}`)
    await new Promise(resolve => setTimeout(resolve, 1))
  }
}

/** Each server grants a lease with an id of its own, so their histories differ from here on. */
export async function contendWithoutLease(endpoints: readonly Endpoint[]): Promise<void> {
  for (const method of ['Lock', 'Campaign']) {
    const seen = []
    for (const endpoint of endpoints) {
      const { body } = await endpoint.call(method, { name: 'q' }, 'json')
      const ID = BigInt(`0x${atob(body.key ?? body.leader.key).slice('q/'.length)}`)
      const { grantedTTL, keys } = (
        await endpoint.call('LeaseTimeToLive', { ID, keys: true }, 'json')
      ).body
      seen.push([body.header.revision, grantedTTL, keys.length, body.leader?.lease === `${ID}`])
      await endpoint.call('LeaseRevoke', { ID })
    }
    assertSame(...seen, `${method} without a lease`)
  }
}

export class Contention {
  private readonly parts: Parts
  private readonly random: Random
  /** The calls of Lock and Campaign that have not been compared yet. */
  private readonly waiters = new Set()
  private readonly observers = []
  /** The contenders' keys in the order of their creation. */
  private kvs = []
  private revision = 0

  constructor(parts: Parts) {
    this.parts = parts
    this.random = parts.random
  }

  async run(steps: number): Promise<void> {
    const { random } = this
    const { call } = this.parts
    // Other phases may have left keys below the names.
    await call('DeleteRange', { key: '\0', range_end: '\0' })
    for (const ID of LEASES) await call('LeaseGrant', { ID, TTL: 86_400 })
    const weighted = [
      [8, () => this.contend()],
      [3, () => this.remove(key => call('Unlock', { key }, this.transport()))],
      [2, () => this.remove(key => call('Resign', this.leaderOf(key), this.transport()))],
      [3, () => this.proclaim()],
      [2, () => call('Leader', { name: random.pick(NAMES) }, this.transport())],
      [1, () => this.hangUp([...this.waiters][random.between(0, this.waiters.size)])],
      [1, () => this.observe()],
    ]
    const choices = weighted.flatMap(([weight, step]) => Array(weight).fill(step))
    for (let left = steps; left > 0; left--) {
      await random.pick(choices)()
      await this.settle()
    }
    for (const waiter of [...this.waiters].toReversed()) await this.hangUp(waiter)
    for (const ID of LEASES) await call('LeaseRevoke', { ID })
  }

  close(): void {
    for (const { hangUp } of this.waiters) hangUp.abort()
    for (const observer of this.observers) observer.close()
  }

  private transport(): Transport {
    return this.random.pick(['grpc', 'json'])
  }

  private async contend(): Promise<void> {
    const { random } = this
    const { endpoints, call, counts } = this.parts
    const method = random.pick(['Lock', 'Campaign'])
    const transport = this.transport()
    const value = random.pick(VALUES)
    const request = { name: random.pick(NAMES), lease: random.pick(LEASES), value }
    if (random.chance(0.05))
      return void (await call(method, { ...request, lease: UNKNOWN_LEASE }, transport))
    const key = keyOf(request)
    const before = this.find(key)
    if (this.waiterOf(key) !== undefined) return
    const hangUp = new AbortController()
    const waiter = { method, request, transport, key, hangUp, before, responses: [], steps: 0 }
    const isWritten =
      !before || (method === 'Campaign' && (before.value ?? '') !== value.toString('base64'))
    for (const [index, endpoint] of endpoints.entries())
      endpoint.call(method, request, transport, hangUp.signal).then(response => {
        waiter.responses[index] = response
      })
    this.waiters.add(waiter)
    counts.calls += 1
    if (!isWritten) {
      // A key without a waiter is first, so etcd responds at once.
      await soon(`${method} of a holder`, () => waiter.responses[1])
      const lease = method === 'Lock' ? { ignore_lease: true } : { lease: request.lease }
      await endpoints[1].call('Put', { key, ignore_value: true, ...lease })
      if (method === 'Lock') waiter.responses[1].body.header.revision = String(this.revision + 1)
    }
    await this.untilBoth(key, kv => kv !== undefined && kv.mod_revision !== before?.mod_revision)
  }

  private async hangUp(waiter): Promise<void> {
    if (waiter === undefined) return
    waiter.hangUp.abort()
    this.waiters.delete(waiter)
    const { key } = waiter
    if (this.find(key)?.version > 1) await this.parts.endpoints[0].call('Unlock', { key })
    await this.untilBoth(key, kv => kv === undefined)
  }

  private async remove(send: (key: string) => Promise<unknown>): Promise<void> {
    const key = this.someKey()
    const waiter = this.waiterOf(key)
    if (waiter?.method !== 'Campaign') await send(key)
  }

  private async proclaim(): Promise<void> {
    const request = { ...this.leaderOf(this.someKey()), value: this.random.pick(VALUES) }
    await this.parts.call('Proclaim', request, this.transport())
  }

  private someKey(): string {
    const { random, kvs } = this
    if (kvs.length === 0 || random.chance(0.1)) return random.pick(['', 'q/missing'])
    return atob(kvs[random.chance(0.6) ? 0 : random.between(0, kvs.length - 1)].key)
  }

  private leaderOf(key: string) {
    const { random } = this
    if (random.chance(0.05)) return {}
    const rev = BigInt(this.find(key)?.create_revision ?? 1) + BigInt(random.chance(0.1))
    const lease = random.chance(0.1) ? UNKNOWN_LEASE : random.pick(LEASES)
    return { leader: { name: random.pick(NAMES), key, rev, lease } }
  }

  private async observe(): Promise<void> {
    if (this.observers.length > 2) this.observers.shift().close()
    const name = this.random.pick(NAMES)
    // Without a leader, nothing shows when etcd has begun to observe.
    if (this.firstOf(name) === undefined) return
    const transport = this.transport()
    const reports = [[], []]
    const streams = this.parts.endpoints.map((endpoint, index) =>
      endpoint.watch(transport, report => reports[index].push(report), 'Observe'),
    )
    for (const stream of streams) stream.send({ name })
    const close = () => streams.map(stream => stream.close())
    this.observers.push({ name, transport, reports, close, last: null })
  }

  private async settle(): Promise<void> {
    const everything = { key: '\0', range_end: '\0', sort_order: 1, sort_target: 2 }
    const [{ kvs = [], header }] = await this.parts.call('Range', everything, 'json')
    Object.assign(this, { kvs, revision: Number(header.revision) })
    for (const waiter of this.waiters) await this.settleWaiter(waiter)
    for (const observer of this.observers) await this.settleObserver(observer)
  }

  private async settleWaiter(waiter): Promise<void> {
    const { method, request, transport, key, responses } = waiter
    const own = this.find(key)
    waiter.created ??= Number(own.create_revision)
    const isGone = Number(own?.create_revision) !== waiter.created
    const about = { method, request, transport }
    if (Number(this.firstOf(request.name)?.create_revision) < waiter.created) {
      if (isGone) await soon('the error of a waiter without a key', () => responses[0])
      assertSame([isGone || responses[0], responses[1]], [isGone || undefined, undefined], about)
      waiter.steps += 1
      return
    }
    await soon(`${method} ${key}`, () => responses[0] && responses[1])
    for (const { body } of responses) normalize(method, request, body)
    assertSame(...responses, about)
    this.waiters.delete(waiter)
    if (waiter.steps > 0 && !isGone) this.parts.counts.handovers += 1
  }

  private async settleObserver(observer): Promise<void> {
    const { name, transport, reports } = observer
    const revision = this.firstOf(name)?.mod_revision
    if (revision === undefined || revision === observer.last) return
    observer.last = revision
    await soon(`reports on ${name}`, () => reports.every(own => own.length > 0))
    const both = reports.map(own => own.splice(0))
    for (const report of both.flat()) hideIdentity(report)
    assertSame(...both, { name, transport })
    this.parts.counts.observed += 1
  }

  private async untilBoth(key: string, holds: (kv) => boolean): Promise<void> {
    for (const [index, endpoint] of this.parts.endpoints.entries())
      await soon(`${key} at server ${index}`, async () =>
        holds((await endpoint.call('Range', { key })).body.kvs?.[0]),
      )
  }

  private find(key: string) {
    return this.kvs.find(kv => kv.key === base64(key))
  }

  private firstOf(name: string) {
    return this.kvs.find(({ key }) => atob(key).startsWith(`${name}/`))
  }

  private waiterOf(key: string) {
    return [...this.waiters].find(waiter => waiter.key === key)
  }
}
