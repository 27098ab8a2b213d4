// One life of a front: the product's clients and feeds, on a link through the simulated network.
// Once it is killed, none of its promises settles any more.

import { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import type { Batch } from '../../../server/client/keyspaces/link.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { Counts } from '../../../server/etcd/counts.ts'
import { RecentStatuses } from '../../../server/etcd/recent-statuses.ts'
import { Budget } from '../../../server/etcd/shares/budget.ts'
import { Feed } from '../../../server/etcd/watch/feed.ts'
import { addsData, decodeCalls, kindOf } from '../../../server/shardkv/keyspaces/calls.ts'
import { decode } from '../../../server/shardkv/keyspaces/form.ts'
import { type Result, resultsForm } from '../../../server/shardkv/keyspaces/results.ts'
import type { Random } from '../../support/random.ts'
import type { AsyncWorld } from '../async-world.ts'
import type { Cluster } from '../cluster.ts'

export type Place = { readonly cluster: Cluster; readonly tasks: AsyncWorld }
type Route = { gid: number; turn: number; leader: number | null }

/** It doubles after each lost attempt. A real link never resends to a group that is only slow. */
const ATTEMPT_MS = 400
/** A real link learns of a lost leader from its connection, long before a poll's deadline. */
const POLL_ATTEMPT_MS = 1_500
const FINAL = {
  restoring: 'restoring',
  shardLost: 'shard-lost',
  diskFull: 'disk-full',
  sessionExpired: 'session-expired',
}
const IN_A_MOMENT = ['shardMoving', 'overloaded', 'keyHeld']

export class Front {
  readonly counts = new Counts()
  readonly statuses = new RecentStatuses()
  /** Each is called when the front is killed. */
  readonly connections = new Set<() => void>()
  isKilled = false
  private readonly cluster: Cluster
  private readonly tasks: AsyncWorld
  private readonly random: Random
  private readonly place: number
  private readonly served = new Map<number, { client: KeyspaceClient; feed: Feed }>()
  /** By keyspace id: the highest revision in the front's responses. */
  private readonly told = new Map<number, number>()
  private readonly routes = new Map<number, Route>()

  constructor({ cluster, tasks }: Place, random: Random) {
    this.cluster = cluster
    this.tasks = tasks
    this.random = random
    this.place = cluster.newPlace()
  }

  of(id: number): { readonly client: KeyspaceClient; readonly feed: Feed } {
    if (!this.served.has(id)) {
      const environment = {
        nowMs: () => this.nowMs(),
        sleep: (ms: number) => this.sleep(ms),
        idle: (ms: number) => this.sleep(ms),
        randomId: () => this.random.word() + 1,
      }
      const link = (batch: Batch) => this.send(batch)
      const client = new KeyspaceClient({ id, caller: null, link, environment })
      const share = new Budget(2 ** 34, environment).shareOf(null)
      // A few deliveries fill a turn, so that streams act in the middle of a page.
      const { events } = share.lanes
      const spend = events.spend.bind(events)
      events.spend = messages => spend(40 * messages)
      this.served.set(id, { client, feed: new Feed(client, share) })
    }
    return this.served.get(id)!
  }

  onResponse(id: number, revision = 0): void {
    this.statuses.onResponse(id, revision)
    this.told.set(id, Math.max(this.toldOf(id), revision))
  }

  toldOf(id: number): number {
    return this.told.get(id) ?? 0
  }

  kill(): void {
    this.isKilled = true
    for (const close of [...this.connections]) close()
  }

  /** Cuts the front off from a replica, until the returned function is called. */
  cutFrom(place: number): () => void {
    this.cluster.network.cut(this.place, place)
    return () => this.cluster.network.join(this.place, place)
  }

  private nowMs(): number {
    return this.cluster.world.now / 1000
  }

  private sleep(ms: number): Promise<void> {
    return this.tasks.promise(done =>
      this.cluster.world.after(ms * 1000, () => this.isKilled || done()),
    )
  }

  private async send(batch: Batch): Promise<readonly Result[]> {
    const { id, session, isLongPoll } = batch
    const calls = decodeCalls(batch.calls)!
    const described = {
      kind: kindOf(calls[0]),
      count: calls.length,
      addsData: calls.some(addsData),
    }
    const request = {
      type: 'keyspace',
      id,
      calls: batch.calls,
      ...described,
      ...(session && { session }),
    }
    const route = this.routes.get(id) ?? { gid: 1, turn: 0, leader: null }
    this.routes.set(id, route)
    const deadline = this.nowMs() + batch.timeoutMs
    let mayHaveRun = false
    let attemptMs = isLongPoll ? POLL_ATTEMPT_MS : ATTEMPT_MS
    for (let attempts = 1; ; attempts++) {
      const { gid } = route
      const { reply, isDoubled } = await this.attempt(request, route, attemptMs)
      if (reply?.type === 'unknown') attemptMs *= 2
      if (reply?.type === 'ok') return this.resultsOf(reply.value)
      mayHaveRun ||= isDoubled || ['unknown', 'sessionExpired'].includes(reply?.type)
      if (reply?.type === 'requestMismatch') throw new Error('a batch is refused as malformed')
      if (gid === route.gid) this.learn(route, reply)
      const code = FINAL[reply?.type]
      if (code !== undefined || isLongPoll || this.nowMs() >= deadline) {
        const outcome = mayHaveRun && session !== null ? 'unknown' : 'not_applied'
        throw new ShardglassError({ code: code ?? 'unavailable', detail: 'simulated', outcome })
      }
      await this.sleep(this.random.between(1, Math.min(200, 10 * attempts)))
    }
  }

  /** Now and then it asks any replica, which may be a deposed leader. */
  private attempt(request, { gid, turn, leader }: Route, ms: number) {
    const { cluster, random } = this
    const { replicas, spares = 0 } = cluster.options
    const usual = leader ?? turn % (replicas + spares)
    const replica = random.chance(0.05) ? random.between(0, replicas - 1) : usual
    return this.tasks.promise(resolve => {
      const done = reply => this.isKilled || resolve({ reply, isDoubled })
      const isDoubled = cluster.call(this.place, cluster.kv.get(`${gid}/${replica}`), request, done)
      cluster.world.after(ms * 1000, () => done({ type: 'unknown' }))
    })
  }

  private learn(route: Route, reply): void {
    const { groups, replicas, spares = 0 } = this.cluster.options
    if (IN_A_MOMENT.includes(reply?.type)) return
    const isNamed = reply?.type === 'notLeader' && reply.leader !== null
    route.leader = isNamed && route.leader === null ? reply.leader : null
    if (route.leader !== null) return
    route.turn += 1
    // A group may be gone, or name an owner that is.
    const isExhausted = route.turn % (2 * (replicas + spares) + 1) === 0
    if (isExhausted || reply?.type === 'noGroup') route.gid = this.random.between(1, groups)
    else if (reply?.type === 'wrongGroup') route.gid = reply.gid
  }

  private resultsOf(value: Uint8Array): readonly Result[] {
    const { world } = this.cluster
    const results = decode(resultsForm, value)
    for (const result of results) {
      if (result.type === 'again') world.count('keyspace: again')
      if (result.type === 'failed') world.count(`keyspace: ${result.failure}`)
      if (result.type === 'changes' && result.next.sub > 0)
        world.count('keyspace: revision in pages')
      if (result.outcome?.outcomes?.some(({ page }) => page?.next))
        world.count('keyspace: range in pages')
    }
    return results
  }
}
