// The same watch stream on both servers. Each watcher's events are compared as one sequence, since
// the servers may group revisions differently, and so differ in the headers of those responses.

import { READY_MS_MAX } from '../../until.ts'
import type { Endpoint, Transport } from './endpoint.ts'
import { assertSame, hideIdentity } from './normal.ts'

const PROGRESS = { progress_request: {} }
/** etcd drops a request for progress while a watcher catches up, which it begins within 100 ms. */
const ASK_AGAIN_MS = 25

class Side {
  /** The responses without events, other than reports of progress. */
  controls = []
  reports = []
  /** By watch id. */
  events = {}
  eventCount = 0
  readonly stream
  /** By watch id: the revision with which its last whole response ended. */
  private readonly ended = new Map<string, number>()
  private wake = () => undefined

  constructor(endpoint: Endpoint, transport: Transport) {
    this.stream = endpoint.watch(transport, response => {
      this.take(response)
      this.wake()
    })
  }

  /** Resolves to whether the condition came true in time. */
  async reaches(condition: () => boolean, timeoutMs = READY_MS_MAX): Promise<boolean> {
    if (condition()) return true
    return new Promise(resolve => {
      const timer = setTimeout(resolve, timeoutMs, false)
      this.wake = () => {
        if (!condition()) return
        clearTimeout(timer)
        resolve(true)
      }
    })
  }

  private take(response): void {
    hideIdentity(response)
    const { events, fragment, header, watch_id: id = '0', ...rest } = response
    if (response.created) this.ended.delete(id)
    if (!events) {
      const isReport = id === '-1' && !response.created
      return void (isReport ? this.reports : this.controls).push(response)
    }
    const last = Number(events.at(-1).kv.mod_revision)
    if (events[0].kv.mod_revision <= this.ended.get(id)) this.controls.push({ splitRevision: id })
    if (!(header.revision >= last)) this.controls.push({ headerBeforeEvent: id })
    if (Object.keys(rest).length > 0) this.controls.push(rest)
    if (!fragment) this.ended.set(id, last)
    this.events[id] ??= []
    for (const event of events) this.events[id].push(event)
    this.eventCount += events.length
  }
}

export class WatchPair {
  /** Watch id → its request. */
  readonly watchers = new Map<string, object>()
  private readonly sides: readonly Side[]
  private readonly counts: Record<string, number>

  constructor(endpoints: readonly Endpoint[], counts, transport: Transport = 'grpc') {
    this.sides = endpoints.map(endpoint => new Side(endpoint, transport))
    this.counts = counts
  }

  /** Returns whether the watcher lives. */
  async create(request, compacted: number): Promise<boolean> {
    this.send({ create_request: request })
    const { watch_id: id = '0', canceled } = await this.control(request)
    if (canceled) return false
    this.watchers.set(id, request)
    if (!request.start_revision || request.start_revision >= compacted) return true
    await this.control(request)
    this.counts.compactedWatches += 1
    return false
  }

  /** A live watcher must be settled first: the servers may drop what it has not been sent. */
  async cancel(id: string): Promise<void> {
    this.send({ cancel_request: { watch_id: BigInt(id) } })
    if (this.watchers.delete(id)) await this.control({ cancel: id })
  }

  /** Compares a report of progress, and all before it. Returns the number of events. */
  async settle(): Promise<number> {
    if (this.watchers.size === 0) return 0
    const [ours, theirs] = this.sides
    ours.stream.send(PROGRESS)
    await ours.reaches(() => ours.reports.length > 0)
    const reported = ours.eventCount
    const [report] = ours.reports
    const isCurrent = ({ header }) => Number(header.revision) >= Number(report?.header.revision)
    const deadline = performance.now() + READY_MS_MAX
    theirs.reports = []
    do theirs.stream.send(PROGRESS)
    while (
      !(await theirs.reaches(() => theirs.reports.some(isCurrent), ASK_AGAIN_MS)) &&
      performance.now() < deadline
    )
    assertSame(ours.reports.splice(0), theirs.reports.slice(-1), this.watchers)
    await this.compareEvents(0)
    return reported
  }

  /** Waits for this many events on both sides, and compares all that have arrived. */
  async compareEvents(count: number): Promise<void> {
    for (const side of this.sides) await side.reaches(() => side.eventCount >= count)
    const [ours, theirs] = this.sides.map(({ controls, events }) => ({ controls, events }))
    assertSame(ours, theirs, this.watchers)
    this.counts.events += this.sides[0].eventCount
    for (const side of this.sides) Object.assign(side, { events: {}, eventCount: 0 })
  }

  close(): void {
    for (const { stream } of this.sides) stream.close()
  }

  private send(request: object): void {
    for (const { stream } of this.sides) stream.send(request)
  }

  private async control(about: object) {
    for (const side of this.sides) await side.reaches(() => side.controls.length > 0)
    const [ours = 'nothing', theirs] = this.sides.map(side => side.controls.shift())
    assertSame(ours, theirs, about)
    return ours
  }
}
