// Watchers beside a load, from this process: a crowd, which costs the writers something, and one
// whose delay is measured. All are at the leader; test/lab/run-watchers.ts spreads them over its
// group.

import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { pause } from '../chaos/command.ts'
import { keyName } from '../load/target.ts'
import { type Figures, KEYS } from './drive.ts'
import type { System } from './system.ts'

/** Runs the measurement, with something beside it. */
export type Beside = (system: System, measure: () => Promise<Figures>) => Promise<Figures>

type Call = { readonly method: string; readonly path: string; readonly body: string }

/** Ms until a put is heard of: from its request, and from its answer, as etcd's `benchmark watch-latency` counts. */
type Delay = { readonly request: number; readonly answer: number }

/** How one system is asked, and how it answers. */
type Dialect = {
  put(key: string, value: string): Call
  watch(key: string): Call
  /** A value as it stands in a stream. */
  shown(value: string): string
  /** What a stream says when all later changes will be told. */
  readonly begun: string
}

const base64 = (text: string): string => Buffer.from(text).toString('base64')
const posted = (path: string, body: object): Call => ({
  method: 'POST',
  path,
  body: JSON.stringify(body),
})

const DIALECTS: Readonly<Record<'shardglass' | 'etcd', Dialect>> = {
  shardglass: {
    put: (key, value) => ({ method: 'PUT', path: `/v1/kv/${key}`, body: value }),
    watch: key => ({ method: 'GET', path: `/v1/watch?prefix=${key}`, body: '' }),
    shown: value => `"${value}"`,
    begun: 'event: current',
  },
  etcd: {
    put: (key, value) => posted('/v3/kv/put', { key: base64(key), value: base64(value) }),
    watch: key => posted('/v3/watch', { create_request: { key: base64(key) } }),
    shown: value => `"${base64(value)}"`,
    begun: '"created":true',
  },
}

const HEARD_WITHIN_MS = 30_000
const PROBE_PAUSE_MS = 5
/** The generator starts, and warms up. */
const PROBE_AFTER_MS = 1_500
/** So many streams are opened, or checked, at once. */
const AT_ONCE = 50

/** One watcher for each key that is put. Throws where one of them has lost changes, or its stream. */
export const crowd: Beside = async (system, measure) => {
  const url = await system.leaderUrl()
  const watchers = Array.from({ length: KEYS }, (_, key) => {
    const name = keyName({ prefix: 'load-', keys: KEYS }, key)
    return new Watcher({ url, token: system.token, dialect: DIALECTS.shardglass, key: name })
  })
  const each = async (step: (watcher: Watcher) => Promise<unknown>): Promise<void> => {
    for (let at = 0; at < watchers.length; at += AT_ONCE) {
      await Promise.all(watchers.slice(at, at + AT_ONCE).map(step))
    }
  }
  try {
    await each(watcher => watcher.open())
    const figures = await measure()
    await each(watcher => watcher.delayOf('last'))
    if (watchers.some(({ resets }) => resets > 1)) throw new Error('watchers have lost changes')
    return figures
  } finally {
    for (const watcher of watchers) watcher.close()
  }
}

/** The latencies are not those of the load, but of a put until its watcher has it. */
export function probe(name: keyof typeof DIALECTS, from: keyof Delay): Beside {
  return async (system, measure) => {
    const url = await system.leaderUrl()
    const watcher = new Watcher({ url, token: system.token, dialect: DIALECTS[name], key: 'probe' })
    const delays: number[] = []
    let isOver = false
    const putAll = async (): Promise<void> => {
      await pause(PROBE_AFTER_MS)
      do {
        delays.push((await watcher.delayOf(String(delays.length)))[from])
        await pause(PROBE_PAUSE_MS)
      } while (!isOver)
    }
    try {
      await watcher.open()
      const load = measure().finally(() => {
        isOver = true
      })
      const [figures] = await Promise.all([load, putAll()])
      delays.sort((one, other) => one - other)
      const at = (share: number): number => delays[Math.floor(delays.length * share)] ?? Number.NaN
      return { ...figures, p50: at(0.5), p99: at(0.99) }
    } finally {
      watcher.close()
    }
  }
}

type WatcherOptions = {
  readonly url: string
  readonly token: string | null
  readonly dialect: Dialect
  readonly key: string
}

class Watcher {
  /** How often it was told to begin anew, the first time included. */
  resets = 0
  private readonly options: WatcherOptions
  private stream: IncomingMessage | null = null

  constructor(options: WatcherOptions) {
    this.options = options
  }

  async open(): Promise<void> {
    const { dialect, key } = this.options
    this.stream = await this.ask(dialect.watch(key))
    this.stream.on('data', (chunk: Buffer) => {
      if (chunk.includes('event: reset')) this.resets += 1
    })
    await this.hears(dialect.begun)
  }

  /** Puts the value. */
  async delayOf(value: string): Promise<Delay> {
    const { dialect, key } = this.options
    const sentAt = performance.now()
    const put = this.ask(dialect.put(key, value)).then(answer => {
      answer.resume()
      return performance.now()
    })
    const [heardAt, answeredAt] = await Promise.all([this.hears(dialect.shown(value)), put])
    return { request: heardAt - sentAt, answer: Math.max(0, heardAt - answeredAt) }
  }

  close(): void {
    this.stream?.destroy()
  }

  /** When the text came. */
  private hears(text: string): Promise<number> {
    return new Promise((resolve, reject) => {
      const giveUp = () =>
        reject(new Error(`the watcher of ${this.options.key} never heard ${text}`))
      const timer = setTimeout(giveUp, HEARD_WITHIN_MS).unref()
      let last = ''
      const look = (chunk: Buffer): void => {
        last = last.slice(-text.length) + chunk.toString('latin1')
        if (!last.includes(text)) return
        clearTimeout(timer)
        this.stream?.off('data', look)
        resolve(performance.now())
      }
      this.stream?.on('data', look)
    })
  }

  private async ask({ method, path, body }: Call): Promise<IncomingMessage> {
    const { url, token } = this.options
    const headers = token === null ? {} : { authorization: `Bearer ${token}` }
    const asked = request(url + path, { method, headers }).end(body)
    asked.on('error', () => undefined) // a stream that breaks later shows by what is not heard
    const [answer] = await once(asked, 'response')
    if (answer.statusCode < 300) return answer
    answer.resume()
    throw new Error(`${method} ${path} was answered ${answer.statusCode}`)
  }
}
