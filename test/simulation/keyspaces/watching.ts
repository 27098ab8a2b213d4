// A client with one watch stream at a time. It reads slowly now and then, asks for progress, and
// resumes at any front when its stream ends.

import { etcdErrorOf } from '../../../server/etcd/errors.ts'
import { STATUS_AGE_MS_MAX } from '../../../server/etcd/recent-statuses.ts'
import { WatchStream } from '../../../server/etcd/watch/watch-stream.ts'
import type { Checker } from './checker.ts'
import type { Clients } from './clients.ts'
import type { Subscription } from './subscription.ts'

const NO_REQUEST = { create_request: null, cancel_request: null, progress_request: null }

export class Watching {
  private readonly clients: Clients
  private readonly id: number
  private readonly checker: Checker
  private readonly subscriptions: readonly Subscription[]
  /** The subscriptions whose watch the front has created and not ended. */
  private readonly created = new Set<Subscription>()
  /** The revision that was known at each request for progress that has no report yet. */
  private floors: number[] = []
  private isOpen = false
  private unread = 0
  private reading: Promise<void> = Promise.resolve()

  constructor(
    clients: Clients,
    id: number,
    checker: Checker,
    subscriptions: readonly Subscription[],
  ) {
    this.clients = clients
    this.id = id
    this.checker = checker
    this.subscriptions = subscriptions
  }

  async run(): Promise<void> {
    const { clients } = this
    while (!clients.isOver) {
      await this.follow()
      clients.count('keyspace: watch resumed')
      await clients.pause(300)
    }
  }

  get isCongested(): boolean {
    return this.isOpen && this.unread > 0
  }

  async drained(): Promise<void> {
    while (this.isCongested) await this.reading
  }

  private async follow(): Promise<void> {
    const { clients, checker, subscriptions } = this
    const { random } = clients
    const front = clients.anyFront()
    const { promise: closed, resolve: onClosed } = Promise.withResolvers()
    const close = (): void => {
      this.isOpen = false
      onClosed()
      front.connections.delete(close)
      stream.close()
    }
    const self = this
    const outlet = {
      get isCongested() {
        return self.isCongested
      },
      drained: () => this.drained(),
      send: response => {
        front.onResponse(this.id, response.header.revision)
        clients.guard(() => front.connections.has(close) && this.onResponse(response, close))
      },
      end: () => front.connections.has(close) && close(),
    }
    const stream = new WatchStream({
      ...front.of(this.id),
      statuses: front.statuses,
      outlet,
      needsLeader: random.chance(0.3),
      room: { take: () => null, give: () => undefined },
      toError: error => etcdErrorOf(error) ?? clients.fail(error),
      onFailure: () => undefined,
    })
    front.connections.add(close)
    this.isOpen = true
    this.created.clear()
    this.floors = []
    // A watch may lag other fronts' responses by this time, and its own front's by none.
    const { floor } = checker
    await Promise.race([front.of(this.id).client.environment.sleep(STATUS_AGE_MS_MAX + 1), closed])
    for (const [index, subscription] of subscriptions.entries()) {
      if (random.chance(0.5)) await clients.pause(30)
      if (!this.isOpen) return
      const request = subscription.request(
        BigInt(index + 1),
        Math.max(floor, front.toldOf(this.id)),
      )
      stream.onRequest({ ...NO_REQUEST, create_request: request })
    }
    for (await clients.pause(800); this.isOpen; await clients.pause(800)) {
      if (clients.isOver || (!clients.isQuiet && random.chance(0.05))) return close()
      if (this.floors.length > 3) continue
      this.floors.push(checker.floor)
      stream.onRequest({ ...NO_REQUEST, progress_request: {} })
    }
  }

  private onResponse(response, close: () => void): void {
    const { clients } = this
    const { revision } = response.header
    const subscription = this.subscriptions[Number(response.watch_id) - 1]
    if (subscription === undefined) {
      const isCurrent = revision >= this.floors.shift()!
      this.checker.history.check(isCurrent, 'progress reaches all that was known at its request')
      for (const one of this.created) one.onProgress(revision)
      clients.count('keyspace: progress on request')
    } else if (response.created) {
      subscription.onCreated(revision)
      this.created.add(subscription)
    } else if (response.canceled) {
      if (response.compact_revision) subscription.onCompacted(response.compact_revision)
      clients.count('keyspace: watch compacted')
      close()
    } else if (response.events) {
      subscription.onEvents(response.events)
      clients.count('keyspace: events checked')
      if (!clients.isQuiet && clients.random.chance(0.1)) this.readSlowly()
    } else {
      subscription.onProgress(revision)
      clients.count('keyspace: periodic progress')
    }
  }

  private readSlowly(): void {
    this.clients.count('keyspace: slow reader')
    this.unread += 1
    const read = this.clients.sleep(this.clients.random.pick([50, 500, 5_000])).then(() => {
      this.unread -= 1
    })
    this.reading = Promise.all([this.reading, read]).then(() => {})
  }
}
