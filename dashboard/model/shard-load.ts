// The operations per second of each shard. Nodes count them by shard only in a cluster with few
// shards. In a larger one, the leaders are asked for their busiest.

import { readTop } from '../../ops/cluster-state/top.ts'
import {
  KEY_WINDOW_SECONDS,
  operationsOf,
  TOP_LIMIT_MAX,
} from '../../server/telemetry/keys/key-report.ts'
import { hasRole } from '../auth/gate.ts'
import type { Session } from '../auth/session.ts'
import type { Services } from '../services.ts'
import type { ClusterReader } from './cluster-reader.ts'
import { isLoadByOwner } from './group-load.ts'
import { groupsOf } from './groups.ts'

export type ShardLoad = {
  readonly rates: ReadonlyMap<number, number>
  /** Whether a shard that `rates` lacks is idle. Otherwise its load is unknown. */
  readonly isComplete: boolean
}

export type Viewer = { readonly services: Services; readonly session: Session }

const UNKNOWN: ShardLoad = { rates: new Map(), isComplete: false }
/** A leader that hangs must not hold up a page. */
const LEADER_TIMEOUT_MS = 500

const asked = new WeakMap<ClusterReader, { at: number; load: Promise<ShardLoad> }>()

/** The load according to the last scrape, which costs no request. */
export function scrapedLoad(reader: ClusterReader): ShardLoad {
  const rates = isLoadByOwner(reader) ? reader.metrics.heat.at(-1)?.rates : undefined
  return rates === undefined ? UNKNOWN : { rates, isComplete: true }
}

export function rateOf({ rates, isComplete }: ShardLoad, shard: number): number | null {
  return rates.get(shard) ?? (isComplete ? 0 : null)
}

/** The load in a cluster of any size. All viewers share one answer of the leaders per window. */
export async function readLoad(context: Viewer): Promise<ShardLoad> {
  const { reader, nowMs } = context.services
  if (isLoadByOwner(reader) || !hasRole(context.session, 'reader')) return scrapedLoad(reader)
  const known = asked.get(reader)
  if (known !== undefined && Math.abs(nowMs() - known.at) < KEY_WINDOW_SECONDS * 1000)
    return known.load
  const load = askLeaders(context)
  asked.set(reader, { at: nowMs(), load })
  return load
}

async function askLeaders({ services, session }: Viewer): Promise<ShardLoad> {
  const { reader, connections } = services
  const urls = groupsOf(reader.view).flatMap(({ gid, leader }) =>
    gid === 0 || leader === null ? [] : leader.url,
  )
  const call = { connections, token: session.token, timeoutMs: LEADER_TIMEOUT_MS }
  const { shards, nodes, missing } = await readTop(urls, { limit: TOP_LIMIT_MAX }, call)
  return {
    rates: new Map(shards.map(row => [row.shard, operationsOf(row)])),
    isComplete: nodes > 0 && missing.length === 0 && shards.length < TOP_LIMIT_MAX,
  }
}
