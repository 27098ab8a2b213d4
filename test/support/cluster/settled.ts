// The one way to wait until a cluster is at rest. A node that is ready may not have joined yet, and
// a group that has joined may not have its shards.

import { decodeStatus, type NodeStatus } from '../../../ops/cluster-state/node-status.ts'
import type { ConfigView } from '../../../server/client/clerk.ts'
import { until } from '../until.ts'

type Node = { readonly name: string; readonly gid: number; readonly isRunning: boolean }

export type Observable = {
  readonly nodes: readonly Node[]
  /** The body of `/v1/status`; null when the node does not respond. */
  status(name: string): Promise<unknown>
  shardmasters(): { query(): Promise<ConfigView> }
}

export type Expectation = {
  /** Default: the groups of `config`, or else all that have a running node. */
  readonly gids?: readonly number[]
  /**
   * Default: the newest, which must list all of `gids`. With this the shardmasters are not asked,
   * and `gids` may name groups that have left.
   */
  readonly config?: ConfigView
  /** For a cluster whose other replicas are frozen, cut off or being replaced. */
  readonly leadersOnly?: boolean
  readonly timeoutMs?: number
}

const POLL_MS = 100

/**
 * Waits until each group has a leader, and its running replicas vote, are ready, have adopted the
 * configuration and serve exactly their shards, with none in transit. Resolves to that
 * configuration. A timeout says what was missing.
 */
export async function settled(cluster: Observable, wanted: Expectation = {}): Promise<ConfigView> {
  const masters = wanted.config === undefined ? cluster.shardmasters() : null
  let config = wanted.config
  let missing: readonly string[] = []
  const isSettled = async (): Promise<boolean> => {
    const failure = await masters?.query().then(newest => {
      config = newest
    }, String)
    missing = failure ? [`no configuration: ${failure}`] : await missingIn(cluster, config, wanted)
    if (missing.length > 0) await new Promise(done => setTimeout(done, POLL_MS))
    return missing.length === 0
  }
  await until('the cluster settles', isSettled, wanted.timeoutMs).catch(error => {
    throw new Error(`${error.message}: ${missing.join('; ')}`)
  })
  return config
}

/** The shards that are still arriving, leaving or being deleted at a replica. */
export function inTransit({ shards }: NodeStatus['machine']): NodeStatus['machine']['shards'] {
  return shards.filter(({ phase, peer }) =>
    phase === 'serving' || phase === 'leaving' ? peer !== 0 : phase !== 'kept',
  )
}

async function missingIn(cluster: Observable, config: ConfigView, wanted: Expectation) {
  const running = cluster.nodes.filter(({ isRunning }) => isRunning)
  const joined = Object.keys(config.groups).map(Number)
  const isGiven = wanted.config !== undefined
  const gids = wanted.gids ?? (isGiven ? joined : running.map(({ gid }) => gid))
  const absent = isGiven ? [] : gids.filter(gid => gid !== 0 && !joined.includes(gid))
  if (absent.length > 0) return [...new Set(absent)].map(gid => `group ${gid} has not joined`)
  const ofGroups = [...new Set(isGiven ? gids : [0, ...gids])].map(async gid => {
    const replicas = await Promise.all(
      running
        .filter(node => node.gid === gid)
        .map(async ({ name }) => ({ name, status: decodeStatus(await cluster.status(name)) })),
    )
    const leaders = replicas.filter(({ status }) => status?.role === 'leader')
    const lacks = (wanted.leadersOnly ? leaders : replicas).flatMap(({ name, status }) => {
      const lack = lackOf(status, config)
      return lack === null ? [] : [`${name} ${lack}`]
    })
    return leaders.length === 0 ? [`group ${gid} has no leader`, ...lacks] : lacks
  })
  return (await Promise.all(ofGroups)).flat()
}

function lackOf(status: NodeStatus | null, config: ConfigView): string | null {
  if (status === null) return 'does not respond'
  const { gid, role, isReady, machine } = status
  if (role !== 'leader' && role !== 'follower') return `has the role ${role}`
  if (!isReady) return `is not ready${machine.problem === null ? '' : ` (${machine.problem})`}`
  if ((machine.config ?? -1) < config.num)
    return `has configuration ${machine.config}, not ${config.num}`
  if (gid === 0) return null
  const moving = inTransit(machine).map(({ shard, phase }) => `${shard} (${phase})`)
  if (moving.length > 0) return `has shards in transit: ${moving.join(', ')}`
  if (machine.config > config.num) return null
  const served = machine.shards.filter(({ phase }) => phase === 'serving').map(({ shard }) => shard)
  const owned = [...config.shards.keys()].filter(shard => config.shards[shard] === gid)
  const isOwner = served.length === owned.length && owned.every(shard => served.includes(shard))
  return isOwner ? null : `serves shards [${served}], not [${owned}]`
}
