// Serves one stream of server-sent events per open page. After each poll of the cluster, every part
// (live HTML fragment) that changed is sent whole. Viewers of the same page share one rendering.

import type { Links } from './auth/links.ts'
import type { Sessions } from './auth/session.ts'
import type { ClusterReader } from './model/cluster-reader.ts'
import type { TimeZone } from './model/time-zone.ts'
import { type AnyPage, loadPage, Missing, type PageContext } from './page.ts'
import { rendered, withBasePath } from './views/html.ts'
import { withLocalTimes } from './views/local-times.ts'
import { partOf } from './views/part.tsx'

const STREAMS_MAX = 300
/**
 * The interval of heartbeats. They show the page that the stream is alive, and close the stream of
 * an expired session even if no poll happens.
 */
const HEARTBEAT_MS = 3_000

/** Part name → its rendered HTML. */
type Parts = ReadonlyMap<string, string>

export class LiveStreams {
  private readonly reader: ClusterReader
  private readonly sessions: Sessions
  private readonly links: Links
  /** One function per open stream, which closes that stream. */
  private readonly ends = new Set<() => void>()
  /**
   * Caches the rendered parts for one version of the cluster view. The key is the page's URL and
   * the viewer's role and prefixes.
   */
  private readonly shared = new Map<
    string,
    { readonly version: number; readonly parts: Promise<Parts> }
  >()
  private readonly onFault: (error: unknown) => void
  private readonly base: string
  private isClosing = false

  constructor(parts: {
    readonly reader: ClusterReader
    readonly sessions: Sessions
    readonly links: Links
    readonly onFault: (error: unknown) => void
    /** The dashboard's base path. */
    readonly base: string
  }) {
    this.base = parts.base
    this.reader = parts.reader
    this.sessions = parts.sessions
    this.links = parts.links
    this.onFault = parts.onFault
  }

  get isFull(): boolean {
    return this.isClosing || this.ends.size >= STREAMS_MAX
  }

  close(): void {
    this.isClosing = true
    for (const end of this.ends) end()
  }

  /** Streams one page's updates until the client disconnects or its session ends. */
  stream(
    url: string,
    page: AnyPage,
    context: PageContext,
    zone: TimeZone,
  ): ReadableStream<Uint8Array> {
    const { reader, sessions, ends, onFault } = this
    let stop = (): void => undefined
    let release = (): boolean => false
    return new ReadableStream<Uint8Array>({
      start: control => {
        const sent = new Map<string, string>()
        let isBusy = false
        const send = (text: string): void => control.enqueue(Buffer.from(text))
        // A stream ends with its session, or when its client has stopped reading and events pile
        // up.
        const shouldEnd = (): boolean =>
          !sessions.isValid(context.session) || (control.desiredSize ?? 0) < -20
        const beat = (): void => (shouldEnd() ? stop() : send('event: beat\ndata: .\n\n'))
        const heartbeats = setInterval(beat, HEARTBEAT_MS)
        const update = async (): Promise<void> => {
          if (isBusy) return
          if (shouldEnd()) return stop()
          reader.markWatched()
          isBusy = true
          const parts = await this.parts(url, page, context).finally(() => {
            isBusy = false
          })
          if (!ends.has(stop)) return
          const changed = [...parts].filter(([name, html]) => sent.get(name) !== html)
          for (const [name, html] of changed) sent.set(name, html)
          if (changed.length > 0) send(withLocalTimes(eventOf(changed), zone))
        }
        const onPoll = (): void => void update().catch(onFault)
        release = () => {
          reader.changes.off('poll', onPoll)
          clearInterval(heartbeats)
          return ends.delete(stop)
        }
        stop = () => {
          if (release()) control.close()
        }
        ends.add(stop)
        reader.changes.on('poll', onPoll)
        send('retry: 1000\n\n')
        beat()
        reader.markWatched()
      },
      // A cancelled stream is already closed, and closing it again would throw.
      cancel: () => void release(),
    })
  }

  private parts(url: string, page: AnyPage, context: PageContext): Promise<Parts> {
    const { version } = this.reader.view
    // A session with only the monitor role must not receive parts rendered with a reader's token.
    const { role, rights } = context.session.grant
    const key = JSON.stringify([role, rights?.name, url])
    const known = this.shared.get(key)
    if (known?.version === version) return known.parts
    const parts = this.render(url, page, context)
    this.shared.set(key, { version, parts })
    for (const [other, entry] of this.shared)
      if (entry.version < version - 5) this.shared.delete(other)
    return parts
  }

  private async render(url: string, page: AnyPage, context: PageContext): Promise<Parts> {
    const found = new Map<string, string>()
    const model = await loadPage(page, context)
    if (model instanceof Missing) return found
    for (const name of page.partNames) {
      const html = withBasePath(await rendered(partOf(model, name, context, url)), this.base)
      found.set(name, this.links.usable(html, context.session))
    }
    return found
  }
}

function eventOf(changed: readonly (readonly [string, string])[]): string {
  const html = changed.map(
    ([name, text]) =>
      `<hx-partial hx-target="#p-${name}" hx-swap="outerMorph">${text}</hx-partial>`,
  )
  return `data: ${html.join('').replaceAll('\n', '\ndata: ')}\n\n`
}
