// A profile for runs of thousands of seeds that test what lies above consensus. A seed's cost is proportional to its
// events, so it has small groups, few and slow clients, and the usual heartbeats and state comparisons.

import { DEFAULT_SETTINGS } from '../../server/paxos/settings.ts'
import { Random } from '../support/random.ts'
import { drawFaults } from './faults.ts'
import type { RunOptions } from './options.ts'

/** The default of `--seconds`. */
export const LIGHT_SECONDS = 8

const REPLICAS = 3
const FAULTS_KEPT = 0.5

export function lighten(options: RunOptions): RunOptions {
  const { seed, settings, chaosUntil, weather } = options
  const random = new Random(seed, 'light')
  const groups = random.between(2, 3)
  const warmUp = 1_000_000
  const faults = drawFaults(seed, {
    nodes: (groups + 1) * REPLICAS,
    from: warmUp,
    until: chaosUntil,
    isSingle: false,
    isLeased: settings.readPath === 'lease',
  })
  const { retainedSlots, batchOps, pipelineSlots, promoteAfter, replaceAfter, readPath } = settings
  return {
    ...options,
    isLight: true,
    // The other seeds leave partial partitions to Paxos, as a cluster of an earlier release does.
    hasRelays: new Random(seed, 'has relays').chance(0.7),
    replicas: REPLICAS,
    spares: 0,
    groups,
    shardCount: random.between(4, 5),
    clients: 2,
    keys: options.keys.slice(0, 4),
    warmUp,
    weather: { ...weather, lateMax: Math.min(weather.lateMax, 1_000_000) },
    flushEvery: Math.max(options.flushEvery, 500_000),
    reconfigureEvery: 1_500_000,
    isFrozenMessages: false,
    settings: {
      ...DEFAULT_SETTINGS,
      ...{ retainedSlots, batchOps, pipelineSlots, promoteAfter, replaceAfter, readPath },
      applyCommands: settings.applyCommands,
      compareQuiet: DEFAULT_SETTINGS.compare,
      membersWindow: Math.min(settings.membersWindow, 8),
      versionPoll: 200_000,
    },
    upgradesFrom: null,
    faults: faults.filter(() => random.chance(FAULTS_KEPT)),
  }
}
