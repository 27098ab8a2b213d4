// Each shard with its owner, the group that holds its data, its size and its load.

import { keysOf } from '../../ops/cluster-state/node-status.ts'
import type { GroupView } from './groups.ts'
import { rateOf, type ShardLoad } from './shard-load.ts'
import { outagesOf } from './shard-outages.ts'

export type Cell = {
  readonly shard: number
  /** The owner in the configuration; 0 for none. */
  readonly gid: number
  /** `waiting`: a handoff is due but no key has arrived yet. `moving`: keys are arriving. */
  readonly phase: 'steady' | 'waiting' | 'moving'
  /** The group that still holds the data during a handoff. */
  readonly from: number | null
  readonly keys: number | null
  readonly bytes: number | null
  /** Operations per second. */
  readonly load: number | null
  /** Why requests for the shard fail; null if no outage is known. */
  readonly outage: string | null
}

/** Combines each shard's configured owner with the group that actually holds it. */
export function cellsOf(
  shards: readonly number[],
  groups: readonly GroupView[],
  load: ShardLoad,
): readonly Cell[] {
  const serving = new Map<number, { gid: number; keys: number; bytes: number }>()
  const awaited = new Map<number, { from: number; keys: number }>()
  for (const group of groups) {
    for (const held of group.held) {
      const { shard, phase, peer, bytes: size } = held
      const keys = keysOf(held)
      if (phase === 'serving') serving.set(shard, { gid: group.gid, keys, bytes: size })
      if (phase === 'awaited') awaited.set(shard, { from: peer, keys })
      if (phase === 'leaving' && !serving.has(shard))
        serving.set(shard, { gid: group.gid, keys, bytes: size })
    }
  }
  const outages = outagesOf(shards, groups)
  return shards.map((gid, shard) => {
    const place = serving.get(shard)
    const isHere = place === undefined || place.gid === gid
    const waits = awaited.get(shard)
    const isMoving = waits !== undefined && waits.keys > 0
    return {
      shard,
      gid,
      phase: isHere && waits === undefined ? 'steady' : isMoving ? 'moving' : 'waiting',
      from: waits?.from ?? (isHere ? null : (place?.gid ?? null)),
      keys: place?.keys ?? null,
      bytes: place?.bytes ?? null,
      load: rateOf(load, shard),
      outage: outages[shard] ?? null,
    }
  })
}

export type Measure = 'bytes' | 'load'
export type Peaks = Readonly<Record<Measure, number>>

/** The steps of a bar. styles/shards.css has a class for each. */
const LEVELS = 8

/** The size of the largest shard, and the load of the busiest. */
export function peaksOf(cells: readonly Cell[]): Peaks {
  const peak = (by: Measure) => cells.reduce((max, cell) => Math.max(max, cell[by] ?? 0), 0)
  return { bytes: peak('bytes'), load: peak('load') }
}

/** A value's share of `peak`, from 0 to LEVELS. Only nothing is 0. */
export function levelOf(value: number | null, peak: number): number {
  return !value || peak <= 0 ? 0 : Math.max(1, Math.round(LEVELS * Math.min(1, value / peak)))
}
