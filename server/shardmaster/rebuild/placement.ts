// Infers from the groups' reports where each shard's data is. A wrong result only costs an extra
// move, because groups trust their own records (shardkv/handoff/rebase.ts).

import { gidsOf } from '../changes/change.ts'
import type { Config } from '../config/config.ts'
import type { GroupReport, ReportedShard } from './messages.ts'

export type Reports = ReadonlyMap<number, GroupReport>

export type Placement = {
  /** The newest configuration that the shardmaster or any group knows. */
  readonly newest: Config
  /** Shard → the group that most likely holds it; 0 if no group has ever joined. */
  readonly holders: readonly number[]
  /** The groups of `newest`, and those that have left but still hold shards. */
  readonly groups: Config['groups']
  /** The groups that are silent, have no leader, or have no data. */
  readonly absent: readonly number[]
  /** The shards whose holder is only a guess, or is absent. */
  readonly unlocated: readonly number[]
  /** Gid → how many of its shards have a newer copy in another group. */
  readonly duplicates: ReadonlyMap<number, number>
}

type GroupRecord = ReportedShard & { readonly gid: number }

export function locateShards(own: Config, reports: Reports): Placement {
  const reported = [...reports.values()].flatMap(({ configs }) => configs)
  // Of two configurations with the same number, the older wins: the newer was made after the
  // history was lost.
  const configs = [own, ...reported].sort((a, b) => a.num - b.num || b.at - a.at)
  const newest = configs.at(-1) ?? own
  const isAbsent = (gid: number): boolean => gid !== 0 && !hasReported(reports.get(gid))
  const records = recordsByShard(reports)
  const unlocated: number[] = []
  const duplicates = new Map<number, number>()
  const holders = newest.holders.map((owner, shard) => {
    const known = records.get(shard) ?? []
    const found = holderIn(known, isAbsent)
    const holder = found ?? guessHolder({ shard, known, configs }, isAbsent) ?? owner
    if (holder !== 0 && (found === null || isAbsent(found))) unlocated.push(shard)
    for (const { gid, state, peer } of known) {
      const isDuplicate = gid !== holder && state === 'held' && peer === 0 && !isAbsent(gid)
      if (isDuplicate) duplicates.set(gid, (duplicates.get(gid) ?? 0) + 1)
    }
    return holder
  })
  const groups = { ...newest.groups }
  const lists = [...[...reports.values()].map(one => one.servers), ...configs.map(c => c.groups)]
  for (const gid of new Set(holders)) {
    if (gid !== 0) groups[gid] ??= lists.findLast(list => gid in list)?.[gid] ?? []
  }
  return { newest, holders, groups, absent: gidsOf(groups).filter(isAbsent), unlocated, duplicates }
}

/** Whether the group has a leader and data. */
export function hasReported(report: GroupReport | undefined): boolean {
  return report?.isLeader === true && hasData(report)
}

/**
 * Whether the group has adopted a configuration above 0. Configuration 0 is no evidence of data,
 * because empty shardmasters hand it to any group.
 */
export function hasData({ configs }: GroupReport): boolean {
  return (configs[0]?.num ?? 0) > 0
}

/** Each shard's records, with the most recent installation first. */
function recordsByShard(reports: Reports): ReadonlyMap<number, readonly GroupRecord[]> {
  const records = new Map<number, GroupRecord[]>()
  for (const [gid, { shards }] of reports) {
    for (const record of shards) {
      records.set(record.shard, [...(records.get(record.shard) ?? []), { ...record, gid }])
    }
  }
  for (const list of records.values()) {
    list.sort((a, b) => b.installed - a.installed || b.keys - a.keys)
  }
  return records
}

/** The holder according to the group that installed the shard last; null if that is not known. */
function holderIn(
  [last]: readonly GroupRecord[],
  isAbsent: (gid: number) => boolean,
): number | null {
  if (last?.state === 'held') return last.gid
  if (last?.state !== 'frozen') return null
  return isAbsent(last.peer) ? last.peer : last.gid
}

/**
 * Guesses the holder of a shard that no group reports holding. If groups await the shard, the
 * earliest such move decides. Otherwise the guess is the first absent group that was assigned the
 * shard after it was last seen.
 */
function guessHolder(
  of: { shard: number; known: readonly GroupRecord[]; configs: readonly Config[] },
  isAbsent: (gid: number) => boolean,
): number | null {
  const { shard, known, configs } = of
  const awaiting = known.filter(({ state }) => state === 'awaited')
  const [first] = awaiting.sort((a, b) => a.config - b.config)
  if (first !== undefined) return isAbsent(first.peer) ? first.peer : first.gid
  const seenIn = known[0]?.config ?? 0
  const owners = configs
    .filter(({ num }) => num >= seenIn)
    .map(({ holders }) => holders[shard] ?? 0)
  return owners.find(isAbsent) ?? null
}
