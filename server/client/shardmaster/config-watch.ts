// Watches the shardmasters' stream of configurations (server-sent events), and resumes at the next
// shardmaster when it breaks. Numbers are consecutive, so repeats are dropped and gaps refetched.

import type { Connections } from '../connection/connections.ts'
import { Failover, throwIfFinal } from '../watch/failover.ts'
import { type ConfigView, decodeConfig } from './config-decode.ts'

export type ConfigWatchOptions = {
  /**
   * Called once per outage in which no shardmaster serves the watch. If this function throws, the
   * watch ends with that error.
   */
  readonly onStalled?: (detail: string) => void
}

export type WatchOptions = ConfigWatchOptions & {
  readonly connections: Connections
  /** Returns the shardmasters' current base URLs, which may change during the watch. */
  readonly shardmasters: () => readonly string[]
  readonly headers: Readonly<Record<string, string>>
  readonly after: number
  readonly signal: AbortSignal
}

/**
 * Yields every configuration after number `after` in order, until the signal is aborted or the
 * client is closed.
 */
export async function* watchConfigs(options: WatchOptions): AsyncGenerator<ConfigView> {
  const { connections, headers, signal } = options
  const failover = new Failover(connections, signal)
  let after = options.after
  let wasStalled = false
  while (!failover.isOver) {
    const base = failover.choose(options.shardmasters()) ?? ''
    const path = `/v1/config/watch?after=${after}`
    let detail = 'the shardmaster ended the stream'
    try {
      for await (const { data } of failover.events(base, { method: 'GET', path, headers })) {
        const config = decodeConfig(JSON.parse(data))
        if (config === null || config.num <= after) continue
        // Reconnect to fetch skipped numbers. Only a rebuild of the shardmasters may leave a real
        // gap.
        if (config.num > after + 1 && config.cause.op !== 'rebuild') break
        after = config.num
        yield config
      }
    } catch (error) {
      throwIfFinal(error)
      failover.throwIfUntrusted(error, base)
      detail = error instanceof Error ? error.message : String(error)
    }
    if (failover.isOver) return
    const { isStalled } = failover
    if (isStalled && !wasStalled) options.onStalled?.(`${base}: ${detail}`)
    wasStalled = isStalled
    await failover.backOff(base)
  }
}
