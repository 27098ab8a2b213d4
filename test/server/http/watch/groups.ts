// Two groups in memory, and a client that records the events of a watch. Shard 0 has the keys that begin with `a`,
// shard 1 all others.

import { setTimeout as pause } from 'node:timers/promises'
import { LIST_BYTES_MAX } from '../../../../server/base/limits.ts'
import { ClusterFeed } from '../../../../server/http/watch/cluster-feed.ts'
import { clusterTag, parseCursor, VersionVector } from '../../../../server/http/watch/cursor.ts'
import { keyEvents } from '../../../../server/http/watch/key-events.ts'
import { Permits } from '../../../../server/http/watch/permits.ts'
import { until } from '../../../support/cluster/cluster.ts'

export const ORIGIN = { cluster: clusterTag('test'), epoch: 0 }
export const cursorAt = (...versions) => new VersionVector(versions).cursor(ORIGIN)
const shardOf = key => (key.startsWith('a') ? 0 : 1)
const clients = []

export function endClients() {
  return Promise.all(clients.splice(0).map(client => client.end()))
}

export function deferred() {
  const parts = {}
  parts.promise = new Promise(resolve => Object.assign(parts, { resolve }))
  return parts
}

export class Groups {
  /** gid → its recent changes, in order. */
  recent = { 1: [], 2: [] }
  gids = [1, 2]
  owners = [1, 2]
  /** The owners according to the node's configuration, which may lag. */
  configured = [1, 2]
  versions = [0, 0]
  epoch = 0
  values = new Map()
  /** Groups that do not answer. */
  down = new Set()
  requests = 0
  pageKeys = 1
  permits = new Permits(1)
  /** Hooks that may delay or write. */
  beforePage = _after => undefined
  afterPage = _after => undefined
  beforeReply = _request => undefined

  constructor(options = {}) {
    const cluster = () => ({
      shards: 2,
      gids: this.gids,
      owners: this.configured,
      epoch: this.epoch,
    })
    const gateway = { call: async request => ({ reply: await this.reply(request) }) }
    this.feed = new ClusterFeed({ gateway, cluster, stallMs: 60_000, ...options }, options.budget)
  }

  write(key, text) {
    const shard = shardOf(key)
    const version = ++this.versions[shard]
    const value = text === null ? null : Buffer.from(text)
    if (value === null) this.values.delete(key)
    else this.values.set(key, { key, version, value })
    this.recent[this.owners[shard]].push({ shard, version, key, value })
  }

  async reply(request) {
    const { type, gid, after, isPatient } = request
    this.requests += 1
    if (isPatient) await pause(2)
    if (type !== 'changes' || this.down.has(gid)) return null
    let bytes = 0
    const changes = after
      .flatMap(([shard, from]) =>
        this.recent[gid].filter(one => one.shard === shard && one.version > from),
      )
      .filter(({ key, value }) => {
        const fits = bytes <= LIST_BYTES_MAX
        bytes += key.length + (value?.length ?? 0)
        return fits
      })
    const all = this.versions.map((version, shard) => ({ shard, version }))
    const served = all.filter(({ shard }) => this.owners[shard] === gid)
    await this.beforeReply(request)
    return { type, served, changes }
  }

  async page(prefix, after) {
    await this.beforePage(after)
    const keys = [...this.values.keys()].filter(key => key > after && key.startsWith(prefix)).sort()
    const entries = keys.slice(0, this.pageKeys).map(key => this.values.get(key))
    await this.afterPage(after)
    return { entries, next: keys.length > entries.length ? entries.at(-1).key : null }
  }

  /** Parsed events, as they are pulled. */
  async *events({ key, prefix = key ?? '', after = 'start', list = true, ...more }, signal) {
    const sources = {
      ...{ feed: this.feed, permits: this.permits, shardOf, cluster: ORIGIN.cluster, tickMs: 10 },
      ...{ page: last => this.page(prefix, last), onReset() {} },
      ...more,
    }
    const isExact = key !== undefined
    const watched = { prefix, isExact, after: parseCursor(after), hasListing: list, ping: '' }
    for await (const body of keyEvents(sources, watched, signal)) {
      const text = String(body)
      for (const [, id, name, json] of text.matchAll(/(?:id: (.*)\n)?event: (\w+)\ndata: (.*)/g)) {
        const data = JSON.parse(json)
        yield { ...data, id, name, entries: data.keys ?? data.changes ?? [] }
      }
    }
  }

  /** `texts`: `key=value`, `-key` and `reset:reason`. `names`: of all events. `onEvent` may block the client. */
  watch({ onEvent, ...options } = {}) {
    const ending = new AbortController()
    const client = { texts: [], names: [], cursor: 'start' }
    client.done = (async () => {
      for await (const event of this.events(options, ending.signal)) {
        client.names.push(event.name)
        client.cursor = event.id ?? client.cursor
        client.texts.push(...textsOf(event))
        await onEvent?.(event)
      }
    })()
    client.has = text =>
      until(text, () => client.texts.includes(text) || client.names.includes(text), 20_000)
    client.end = () => ending.abort()
    clients.push(client)
    return client
  }
}

function textsOf({ name, reason, entries }) {
  if (name === 'reset') return [`reset:${reason}`]
  return entries.map(({ key, value, deleted }) =>
    deleted ? `-${key}` : `${key}=${value.slice(0, 9)}`,
  )
}
