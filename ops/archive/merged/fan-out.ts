// Asks all archives at once. A search may take a second, so a late archive is awaited for as long as
// it shows that it runs. One that does not is left out, provided that another has responded.

import { setTimeout as sleep } from 'node:timers/promises'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { TIMED_OUT } from '../circuit-breaker.ts'
import type { Found } from '../client.ts'

/** An archive is probed once it is this much later than another. */
const LATE_MS = 200
const PROBE_MS = 750

export class FanOut {
  /** The archives that have failed their last probe. */
  private readonly frozen = new Set<string>()
  /** Apart from the queries' connections, which may all be in use. */
  private readonly probes = new Connections({ perNode: 4 })
  /** For an API port that relays the probes. */
  private readonly token: string

  constructor(token: string) {
    this.token = token
  }

  /** Resolves to the results in the order of `urls`. */
  ask<T>(urls: readonly string[], call: (url: string) => Promise<Found<T>>): Promise<Found<T>[]> {
    if (urls.length === 1) return Promise.all(urls.map(call))
    const { promise: responded, resolve: onResponse } = Promise.withResolvers<void>()
    const results = urls.map(async url => {
      const result = call(url)
      const found = await Promise.race([
        result,
        responded.then(() => this.unlessFrozen(url, result)),
      ])
      if (found.type !== 'failed') onResponse()
      return found
    })
    return Promise.all(results)
  }

  close(): Promise<void> {
    return this.probes.close()
  }

  private async unlessFrozen<T>(url: string, result: Promise<Found<T>>): Promise<Found<T>> {
    void result.then(({ type }) => type !== 'failed' && this.frozen.delete(url))
    const found = await Promise.race([result, sleep(LATE_MS, null, { ref: false })])
    if (found !== null || this.frozen.has(url)) return found ?? TIMED_OUT
    const call = {
      path: '/healthz',
      token: this.token,
      timeoutMs: PROBE_MS,
      connections: this.probes,
    }
    const probe = await callNode(url, call)
    if (probe.type === 'answer' && probe.status === 200) return result
    this.frozen.add(url)
    return TIMED_OUT
  }
}

/** Merges the values that were found. Without any, an archive's response precedes a failure. */
export function combined<T>(
  results: readonly Found<T>[],
  merge: (one: T, other: T) => T,
): Found<T> {
  const values = results.flatMap(one => (one.type === 'found' ? [one.value] : []))
  if (values.length > 0) return { type: 'found', value: values.reduce(merge) }
  const failures = results.filter(one => one.type === 'failed')
  const absent = results.find(one => one.type === 'absent')
  if (absent === undefined)
    return failures.find(({ code }) => code === 'refused') ?? failures[0] ?? TIMED_OUT
  const doubt = failures.length > 0 ? '; another archive may have it, but does not respond' : ''
  return { type: 'absent', reason: absent.reason + doubt }
}
