// Puts that are due at a steady rate, whatever the responses take. Latency and the deadline count
// from the moment at which a put was due, so a generator that falls behind hides nothing.

import { pause } from '../chaos/command.ts'
import { keyName } from '../load/target.ts'
import type { Client } from './clients.ts'
import { DEADLINE_MS, type Phase, Tally } from './tally.ts'

const KEYS = { prefix: 'load-', keys: 20_000 }
const TICK_MS = 1

/** The clients take the puts in turn. Resolves to a tally per phase, once every put has ended. */
export async function offer(
  clients: readonly Client[],
  phases: readonly Phase[],
  signal?: AbortSignal,
): Promise<readonly Tally[]> {
  const puts: Promise<void>[] = []
  const tallies: Tally[] = []
  let from = performance.now()
  for (const { rate, seconds } of phases) {
    const tally = new Tally()
    tallies.push(tally)
    for (let count = 0; count < rate * seconds && !signal?.aborted; count++) {
      const dueAt = from + (count * 1000) / rate
      while (performance.now() < dueAt) await pause(Math.max(TICK_MS, dueAt - performance.now()))
      puts.push(put(clients[puts.length % clients.length], dueAt, tally))
    }
    from += seconds * 1000
  }
  await Promise.all(puts)
  return tallies
}

async function put(client: Client, dueAt: number, tally: Tally): Promise<void> {
  const dueAtUnix = Math.round(Date.now() - (performance.now() - dueAt))
  const key = keyName(KEYS, Math.floor(Math.random() * KEYS.keys))
  const { startedAt, failure } = await client.put(key, dueAtUnix + DEADLINE_MS)
  tally.note({ lagMs: startedAt - dueAtUnix, latencyMs: performance.now() - dueAt, failure })
}
