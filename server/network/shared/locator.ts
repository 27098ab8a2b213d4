// Finds the shared connection that leads to a URL.
//
// Only a dial can tell where a URL leads: the ports of one address may belong to several processes,
// or be forwarded to other machines. So a process dials each URL once for all its replicas. The
// response names the process and the replica's run, its *endpoint*. If a connection to that process
// is open already, the new one is closed. The result is kept while streams use it and the run lasts.

import { assert } from '../../base/assert.ts'
import type { Lane } from '../carrier.ts'
import { type Dialled, type Dialler, type DialTarget, dial, type Shared } from '../dial.ts'
import type { SharedConnection } from './connection.ts'
import type { Stream } from './stream.ts'

/** Where a URL leads. `streams` were opened there, and keep the entry alive. */
type Place = {
  readonly process: string
  readonly endpoint: string
  readonly streams: Set<Stream>
  /** How long the dial took, which bounds the round trip. */
  readonly dialMs: number
  unusedSweeps: number
}

export type Located = Pick<Place, 'endpoint' | 'streams' | 'dialMs'> & {
  readonly type: 'located'
  readonly connection: SharedConnection
}

export type SharedTarget = DialTarget & { readonly lane: Lane }

type Search = {
  readonly target: SharedTarget
  readonly dialler: Dialler
  readonly done: (result: Located | Dialled) => void
  isOver: boolean
  /** Set while this search has a dial of its own. */
  cancelDial: (() => void) | null
}

/** A URL without streams is dialled anew after 3 s, since its name may have moved. */
const UNUSED_SWEEPS = 4

export class Locator {
  private readonly connect: (dialled: Shared, lane: Lane) => SharedConnection
  private readonly places = new Map<string, Place>()
  /** By lane and process. */
  private readonly connections = new Map<string, SharedConnection>()
  /** The searches that wait for another's dial, by lane and process, or by lane and URL. */
  private readonly waiting = new Map<string, Search[]>()

  constructor(connect: (dialled: Shared, lane: Lane) => SharedConnection) {
    this.connect = connect
  }

  /** The open connection to the URL, even a doubted one. */
  find(url: string, lane: Lane): Located | null {
    const place = this.places.get(url)
    const connection = this.connections.get(this.keyOf(url, lane))
    if (place === undefined || !connection?.isOpen) return null
    return { type: 'located', connection, ...place }
  }

  /**
   * Calls `done` once, later: with a sound connection, a failure, or the channel that a peer of an
   * earlier release has opened. Returns a function that cancels the search.
   */
  locate(target: SharedTarget, dialler: Dialler, done: Search['done']): () => void {
    const search: Search = { target, dialler, done, isOver: false, cancelDial: null }
    queueMicrotask(() => this.run(search))
    return () => {
      search.isOver = true
      search.cancelDial?.()
    }
  }

  forget(url: string): void {
    this.places.delete(url)
  }

  sweep(): void {
    for (const [key, { isOpen }] of this.connections) if (!isOpen) this.connections.delete(key)
    for (const [url, place] of this.places) {
      for (const stream of place.streams) if (!stream.isOpen) place.streams.delete(stream)
      place.unusedSweeps = place.streams.size > 0 ? 0 : place.unusedSweeps + 1
      if (place.unusedSweeps > UNUSED_SWEEPS) this.forget(url)
    }
  }

  private keyOf(url: string, lane: Lane): string {
    return `${lane} ${this.places.get(url)?.process ?? url}`
  }

  private run(search: Search): void {
    if (search.isOver) return
    const { url, lane } = search.target
    const found = this.find(url, lane)
    if (found?.connection.isSound) return search.done(found)
    const key = this.keyOf(url, lane)
    const waiting = this.waiting.get(key)
    if (waiting !== undefined) return void waiting.push(search)
    const others: Search[] = []
    this.waiting.set(key, others)
    this.dial(search, result => {
      assert(this.waiting.get(key) === others, 'the searches wait until their dial ends')
      this.waiting.delete(key)
      for (const other of others) this.resume(other, url, result)
    })
  }

  /** Continues a search that has waited for a dial of `url`. `result` is null if that was cancelled. */
  private resume(search: Search, url: string, result: Shared | Dialled | null): void {
    const { target } = search
    if (search.isOver) return
    // What has cancelled one search usually cancels the others in the same turn.
    if (result === null) return void setImmediate(() => this.run(search))
    const isUnreached = result.type === 'failed' && result.refused === null
    if (isUnreached && (target.url === url || result.failure === 'timeout'))
      return search.done(result)
    // A rejection, or a channel to an earlier release, concerns only the replica that has dialled.
    if (result.type !== 'shared' && target.url === url) return this.dial(search, () => {})
    if (!this.find(target.url, target.lane)?.connection.isSound) this.forget(target.url)
    this.run(search)
  }

  private dial(search: Search, onEnd: (result: Shared | Dialled | null) => void): void {
    assert(!search.isOver && search.cancelDial === null, 'a search has one dial at a time')
    const { target, dialler } = search
    const startedAt = performance.now()
    const cancel = dial(target, dialler, result => {
      search.cancelDial = null
      if (result.type !== 'shared') this.forget(target.url)
      const located = result.type === 'shared' ? this.adopt(search, result, startedAt) : result
      if (!search.isOver) search.done(located)
      onEnd(result)
    })
    search.cancelDial = () => {
      search.cancelDial = null
      cancel()
      onEnd(null)
    }
  }

  private adopt({ target, dialler }: Search, dialled: Shared, startedAt: number): Located {
    const { url, lane } = target
    const dialMs = performance.now() - startedAt
    const { endpoint } = dialled
    // A connection serves only the scheme and the name for which its certificate was checked.
    const { protocol, hostname } = new URL(url)
    const process = `${protocol}${hostname} ${dialled.process}`
    dialler.monitors.onLocated(url, process)
    const streams = this.places.get(url)?.streams ?? new Set()
    this.places.set(url, { process, endpoint, streams, dialMs, unusedSweeps: 0 })
    const key = this.keyOf(url, lane)
    const old = this.connections.get(key)
    const connection = old?.isSound ? old : this.connect(dialled, lane)
    this.connections.set(key, connection)
    if (connection === old) dialled.socket.destroy()
    else old?.close('silent', dialler.monitors.of(url).dialMs)
    return { type: 'located', connection, endpoint, streams, dialMs }
  }
}
