// What one run with machines is made of, drawn from its seed. A seed's cost is proportional to its events, so most
// seeds have slow heartbeats, and all have a short `repair after`.

import { DEFAULT_SETTINGS, type Settings } from '../../../server/paxos/settings.ts'
import { Random } from '../../support/random.ts'

export const SECOND = 1_000_000

export type SiteOptions = {
  readonly seed: number
  readonly machines: number
  /** The first machines, which hold all replicas at first. The controller fills the others. */
  readonly founders: number
  /** 0: the machines have no zones. */
  readonly zones: number
  readonly groups: number
  readonly shardCount: number
  readonly repairAfterMs: number
  /** µs between two flushes of a store, on average. */
  readonly flushEvery: number
  readonly settings: Settings
  /** The operator turns the balancer on (balancing.ts). */
  readonly balances?: boolean
  /** The operator schedules backups. */
  readonly backsUp?: boolean
  /** The machines have a --join list, and may change their addresses (relocations.ts). */
  readonly isServed?: boolean
}

export const SLOW_SETTINGS: Settings = {
  ...DEFAULT_SETTINGS,
  heartbeat: 500_000,
  heartbeatBusy: 500_000,
  electionMin: 1_100_000,
  electionMax: 1_800_000,
  hello: 500_000,
  electionSpread: 700_000,
  leaderPing: 1_500_000,
  compare: 5 * SECOND,
  compareQuiet: 5 * SECOND,
  membersWindow: 4,
  replaceAfter: 4 * SECOND,
}

export function drawSiteOptions(seed: number): SiteOptions {
  const random = new Random(seed, 'machines')
  const machines = random.between(3, 7)
  const settings = random.chance(0.1) ? DEFAULT_SETTINGS : SLOW_SETTINGS
  return {
    seed,
    machines,
    founders: random.chance(0.7) ? machines : random.between(3, machines),
    zones: random.pick([0, 0, 2, 3, 3]),
    groups: random.between(1, 2),
    shardCount: 4,
    balances: seed % 7 === 0,
    backsUp: seed % 5 === 4,
    isServed: seed % 3 === 1,
    repairAfterMs: random.between(4, 8) * 1000,
    flushEvery: random.pick([SECOND, 3 * SECOND]),
    settings: { ...settings, retainedSlots: random.pick([8, settings.retainedSlots]) },
  }
}
