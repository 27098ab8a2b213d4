// Transactions over 64 shards in a simulated cluster whose disks take a fixed time to sync.

import { RULES } from '../../server/base/rules.ts'
import { Scenario } from './backup/scenario.ts'
import type { Clerk } from './clerk.ts'

const SHARDS = 64
const INCREMENT = { op: 'add', value: Buffer.from('1') } as const

export type WideOptions = {
  readonly groups: number
  readonly syncMs: number
  readonly version?: number
}

/** Key n is in shard n modulo 64. */
export function wideKeys(count: number): string[] {
  return Array.from({ length: count }, (_, n) => String.fromCharCode(n % SHARDS) + n)
}

export function onSlowDisks<T>(
  { groups, syncMs, version = RULES.length - 1 }: WideOptions,
  script: (scenario: Scenario) => Promise<T>,
): Promise<T> {
  const rules = RULES.slice(0, version + 1)
  return Scenario.play({ groups, shardCount: SHARDS, rules }, async scenario => {
    const speed = { syncMin: syncMs * 1000, syncMax: syncMs * 1000 }
    for (const node of scenario.cluster.nodes) node.disk.speed = speed
    return script(scenario)
  })
}

/** A client that has found the leader for this key, and waits as long as a transaction can take. */
export async function patientClerk(scenario: Scenario, key: string): Promise<Clerk> {
  const clerk = scenario.newClerk([], { attemptTimeout: 40_000_000, giveUpAfter: 40_000_000 })
  await scenario.tasks.promise(done => clerk.get(key, done))
  return clerk
}

/** Adds 1 to each key. `slots`: those of all groups until the response. */
export async function increment(scenario: Scenario, clerk: Clerk, keys: readonly string[]) {
  const { world } = scenario.cluster
  const [startedAt, before] = [world.now, slotsOf(scenario)]
  const writes = Object.fromEntries(keys.map(key => [key, INCREMENT]))
  const outcome = (await scenario.transact(writes, clerk))?.type ?? 'unknown'
  return { outcome, ms: (world.now - startedAt) / 1000, slots: slotsOf(scenario) - before }
}

function slotsOf({ cluster }: Scenario): number {
  let slots = 0
  for (let gid = 1; gid <= cluster.options.groups; gid++) {
    slots += Math.max(...cluster.group(gid).map(node => node.status()?.slots.applied ?? 0))
  }
  return slots
}
