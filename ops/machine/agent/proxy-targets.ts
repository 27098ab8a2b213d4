// Tells the proxy which of its targets can serve. A write cannot be taken back once it is sent, so
// a target must have answered `/readyz` just before. Without requests, nothing is probed.

import { LearnedTimeout } from '../../../server/base/learned-timeout.ts'
import { callJson, callNode, type NodeCall } from '../../../server/client/connection/call-node.ts'
import { Connections, type Exchange } from '../../../server/client/connection/connections.ts'
import type { TlsContext } from '../../../server/tls/tls-context.ts'

/** Marks a forwarded request. Two machines with outdated addresses could otherwise form a loop. */
export const VIA = '1.1 shardglass-agent'
/** Shorter than the time after which a node closes an idle connection. */
export const IDLE_MS = 30_000

const TIMES = {
  /** How long the result of a probe holds. */
  freshMs: 250,
  /** If a probe takes longer, the next target is probed too. */
  hedgeMs: 250,
  /** The pause between probes of a target that has open requests. */
  watchMs: 1_000,
  /** A target that answers no probe for this long is frozen or cut off, unless it has lately been slow. */
  silenceMs: 3_000,
}
/** The factor by which slow responses can lengthen `silenceMs`. */
const SILENCE_GROWTH_MAX = 4
export type ProbeTimes = Readonly<typeof TIMES>

/** The most targets that one choice probes. The next choice begins with the others. */
const CANDIDATES_MAX = 12
/** Addresses change slowly. Beyond this many, the oldest is forgotten. */
const REMEMBERED_MAX = 1_000

type Condition = 'ready' | 'unready' | 'down'
type Probe = {
  readonly result: Promise<Condition>
  /** Infinite while the probe runs. */
  endedAt: number
  /** The target's last known condition; `slow` while this probe is overdue. */
  known: Condition | 'slow'
  /** Passes from each probe of a target to the next. */
  readonly silence: LearnedTimeout
}

export type Choice = { readonly url: string; readonly isReady: boolean }

export class ProxyTargets {
  private readonly connections: Connections
  private readonly times: ProbeTimes
  /** The latest probe, by base URL. */
  private readonly probes = new Map<string, Probe>()

  constructor(tls: TlsContext | null, times: Partial<ProbeTimes> = {}) {
    this.times = { ...TIMES, ...times }
    this.connections = new Connections({
      perNode: 2,
      tls: tls && (() => tls.loaded.pem),
      keepAliveMs: IDLE_MS,
    })
  }

  /** The first target that is ready, or else one that responds; null if none does. */
  choose(urls: readonly string[]): Promise<Choice | null> {
    const waiting = this.candidates(urls)
    return new Promise(resolve => {
      let fallback: Choice | null = null
      const open = new Set<Probe>()
      let hedge: NodeJS.Timeout | undefined
      const askNext = (): void => {
        clearTimeout(hedge)
        const url = waiting.shift()
        if (url === undefined) {
          const isHopeless = fallback !== null && [...open].every(({ known }) => known === 'down')
          return void ((open.size === 0 || isHopeless) && resolve(fallback))
        }
        const probe = this.probe(url, this.times.freshMs)
        open.add(probe)
        hedge = setTimeout(
          () => {
            if (probe.known === 'ready') probe.known = 'slow'
            askNext()
          },
          probe.known === 'down' ? 0 : this.times.hedgeMs,
        )
        void probe.result.then(condition => {
          open.delete(probe)
          if (condition === 'unready') fallback ??= { url, isReady: false }
          if (condition === 'ready') {
            waiting.length = 0
            resolve({ url, isReady: true })
          }
          askNext()
        })
      }
      askNext()
    })
  }

  /** Calls `onDown` if the target stops responding, until the returned function is called. */
  watch(url: string, onDown: () => void): () => void {
    const { watchMs } = this.times
    let isOn = true
    const timer = setInterval(async () => {
      if ((await this.probe(url, watchMs).result) === 'down' && isOn) onDown()
    }, watchMs)
    return () => {
      isOn = false
      clearInterval(timer)
    }
  }

  /** The JSON of a route; null unless the target serves it. */
  async read(url: string, path: string, headers: Exchange['headers'] = {}): Promise<unknown> {
    return (await callJson(url, this.callOf(path, headers))).value
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  /** Suspects go last. Those that were preferred are probed in the background, so they can return. */
  private candidates(urls: readonly string[]): string[] {
    const [trusted, suspects]: [string[], string[]] = [[], []]
    for (const url of urls) {
      const isSuspect = (this.probes.get(url)?.known ?? 'ready') !== 'ready'
      if (isSuspect && trusted.length === 0) this.probe(url, this.times.watchMs)
      if (isSuspect) suspects.push(url)
      else if (trusted.push(url) === CANDIDATES_MAX) break
    }
    return [...trusted, ...suspects].slice(0, CANDIDATES_MAX)
  }

  private probe(url: string, ageMsMax: number): Probe {
    const last = this.probes.get(url)
    if (last !== undefined && performance.now() - last.endedAt < ageMsMax) return last
    const minMs = this.times.silenceMs
    const silence =
      last?.silence ?? new LearnedTimeout({ minMs, maxMs: SILENCE_GROWTH_MAX * minMs })
    const startedAt = performance.now()
    const call = { ...this.callOf('/readyz'), timeoutMs: silence.ms(startedAt) }
    const result = callNode(url, call).then((answer): Condition => {
      probe.endedAt = performance.now()
      // Only responses count: a frozen target must not make its own detection slower.
      if (answer.type === 'answer') silence.onWaited(startedAt, probe.endedAt)
      if (answer.type === 'failed') probe.known = 'down'
      else probe.known = answer.status === 200 ? 'ready' : 'unready'
      return probe.known
    })
    const known = last?.known ?? 'ready'
    const probe: Probe = { result, endedAt: Number.POSITIVE_INFINITY, known, silence }
    const [oldest = url] = this.probes.set(url, probe).keys()
    if (this.probes.size > REMEMBERED_MAX) this.probes.delete(oldest)
    return probe
  }

  private callOf(path: string, headers: Exchange['headers'] = {}): NodeCall {
    const { connections, times } = this
    return { path, headers: { ...headers, via: VIA }, timeoutMs: times.silenceMs, connections }
  }
}
