// What a simulated cluster's replicas send each other: idle, for a put and for a configuration. Sizes are those of the
// transport's frames. The idle traffic of the same time is subtracted from the other two.
//
// Idle timers fire in bursts, so that subtraction adds an error to the four messages of a put. Left
// out: CPU time, TCP, TLS, pings, clients, forwarding, traces, scrapes, and the traffic of
// server/runtime/.

import { encodeFrame } from '../support/network/message-frames.ts'
import { Scenario } from './backup/scenario.ts'

export type Cost = { messages: number; bytes: number }
/** By message type, and under ALL and SHARDMASTERS. */
export type Traffic = ReadonlyMap<string, Cost>

export const ALL = 'all'
export const SHARDMASTERS = 'to or from shardmasters'
const NOTHING: Cost = { messages: 0, bytes: 0 }
const VALUE = 'v'.repeat(256)
const PUTS = 500
/** The numbers of groups and shards take more digits in a larger cluster. */
const TOLERANCE = 1.05
/** Groups poll more often for up to 9 s after a configuration. Also the period of the slowest timers. */
const WINDOW_MS = 10_000

export function measureTraffic(groups: number, shardsPerGroup = 4) {
  const shardCount = groups * shardsPerGroup
  return Scenario.play({ groups, shardCount, shardmasters: 3 }, measure, { joinsAtOnce: true })
}

/**
 * Measures clusters of ascending sizes, and describes each cost per group that exceeds that of the size before. The
 * messages that carry a configuration are also compared alone, since polls would hide their growth in a small cluster.
 */
export async function superlinearCosts(sizes: readonly number[]): Promise<string[]> {
  const found: string[] = []
  let smaller: Record<string, number> | null = null
  for (const groups of sizes) {
    const { idle, configuration } = await measureTraffic(groups)
    const perGroup = (traffic: Traffic, name: string) =>
      Math.round(traffic.get(name)!.bytes / groups)
    const costs = {
      'an idle second': perGroup(idle, ALL),
      'a configuration': perGroup(configuration, ALL),
      'its delivery': perGroup(configuration, 'configs'),
      'its log entries': perGroup(configuration, 'accept'),
    }
    console.log(`bytes for each of ${groups} groups: ${JSON.stringify(costs)}`)
    for (const [name, bytes] of Object.entries(costs)) {
      if (smaller === null || bytes <= smaller[name] * TOLERANCE) continue
      found.push(`${name}: ${bytes} bytes for each of ${groups} groups, up from ${smaller[name]}`)
    }
    smaller = costs
  }
  return found
}

async function measure(scenario: Scenario) {
  const rest = () => scenario.tasks.sleep(WINDOW_MS)
  await rest()
  const idle = await trafficOf(scenario, rest, WINDOW_MS / 1000, new Map())

  const move = async () => {
    await scenario.change({ op: 'move', shard: scenario.shardOf(2), gid: 1 })
    await rest()
  }
  const configuration = await trafficOf(scenario, move, 1, idle)

  const key = scenario.keyOf(1, 'key')
  const write = async (count: number) => {
    for (let left = count; left > 0; left--) {
      if ((await scenario.put(key, VALUE))?.type !== 'ok') throw new Error('a put failed')
    }
  }
  await write(1) // finds the leader
  const put = await trafficOf(scenario, () => write(PUTS), PUTS, idle)
  return { put, idle, configuration }
}

async function trafficOf(
  { cluster }: Scenario,
  work: () => Promise<void>,
  units: number,
  idle: Traffic,
): Promise<Traffic> {
  const traffic = new Map<string, Cost>()
  const add = (name: string, messages: number, bytes: number) => {
    const sum = traffic.get(name) ?? NOTHING
    traffic.set(name, {
      messages: sum.messages + messages / units,
      bytes: sum.bytes + bytes / units,
    })
  }
  // A follower copies each poll to the shardmasters' leader. Which of them the groups poll is chance,
  // and changes with a configuration, so the polls that needed no copy are charged for one.
  const uncopied = { ...NOTHING }
  cluster.onTransmit = (from, to, message) => {
    const { length } = encodeFrame(message)
    if (message.type === 'configPoll') {
      uncopied.messages += from.gid === 0 ? -1 : 1
      uncopied.bytes += from.gid === 0 ? -length : length
    }
    add(ALL, 1, length)
    const isEmpty = message.type === 'configs' && (message.deltas ?? message.configs).length === 0
    add(isEmpty ? 'configs, empty' : message.type, 1, length)
    if (from.gid === 0 || to.gid === 0) add(SHARDMASTERS, 1, length)
  }
  const startedAt = cluster.world.now
  await work()
  cluster.onTransmit = null
  if (uncopied.messages > 0)
    for (const name of [ALL, SHARDMASTERS, 'configPoll'])
      add(name, uncopied.messages, uncopied.bytes)
  const seconds = (cluster.world.now - startedAt) / 1e6
  for (const [name, { messages, bytes }] of idle) add(name, -messages * seconds, -bytes * seconds)
  return traffic
}
