// Groups the chains of a backup folder by cluster, and chooses the cluster to restore from. After a
// disaster a folder holds several clusters, because the backup job keeps running and backs up the
// new cluster beside the old one.

import { BackupError } from './frames.ts'
import { hasHadKeys, type KnownChain } from './inspection.ts'
import { clusterKey, clusterText, isBackupOf } from './origin.ts'
import type { Origin } from './records.ts'

/** One cluster and its chains, ordered by their first cuts. */
type Cluster = { readonly origin: Origin; readonly chains: KnownChain[] }

export type Choice = {
  /** The chains to restore from. */
  readonly chains: readonly KnownChain[]
  /**
   * The chains of the chosen cluster, and of each cluster restored from it: one list per cluster.
   */
  readonly lineage: readonly (readonly KnownChain[])[]
}

export type Wanted = {
  readonly at: number
  /** Selects a cluster by its identity, the identity's first digits, or its name. */
  readonly fromCluster?: string | undefined
}

const IDENTITY_DIGITS_MIN = 4

/** Chooses the chains to restore from. Throws rather than guess between unrelated clusters. */
export async function chooseCluster(
  chains: readonly KnownChain[],
  wanted: Wanted,
): Promise<Choice> {
  const clusters = clustersOf(chains)
  const { at, fromCluster } = wanted
  const chosen =
    fromCluster === undefined ? await successorAt(clusters, at) : named(clusters, fromCluster)
  if (chosen === null) return { chains, lineage: [] }
  const successors = clusters.filter(other => ancestorsOf(other, clusters).has(chosen))
  // A chain without a readable header may be the cluster's newest. If it is chosen, verifying it
  // reports the damage.
  const unreadable = fromCluster === undefined ? chains.filter(({ origin }) => origin === null) : []
  return {
    chains: [...chosen.chains, ...unreadable],
    lineage: [...new Set([chosen, ...successors])].map(cluster => cluster.chains),
  }
}

function clustersOf(chains: readonly KnownChain[]): readonly Cluster[] {
  const identified = chains
    .flatMap(({ origin }) => (origin?.identity === undefined ? [] : origin))
    .sort((one, other) => (one.identity?.bornAt ?? 0) - (other.identity?.bornAt ?? 0))
  const byKey = new Map<string, Cluster>()
  for (const chain of chains) {
    const { origin: own, at } = chain
    if (own === null) continue
    const origin = identified.findLast(other => isBackupOf({ origin: own, at }, other)) ?? own
    const cluster = byKey.getOrInsertComputed(clusterKey(origin), () => ({ origin, chains: [] }))
    cluster.chains.push(chain)
  }
  return [...byKey.values()]
}

/** The clusters that this one was restored from, directly or not. */
function ancestorsOf(cluster: Cluster, clusters: readonly Cluster[]): ReadonlySet<Cluster> {
  const found = new Set([cluster])
  for (const { chains } of found) {
    const sources = new Set(chains.map(({ origin }) => origin?.restoredFrom))
    for (const other of clusters) {
      if (other.chains.some(({ origin }) => origin && sources.has(clusterKey(origin))))
        found.add(other)
    }
  }
  found.delete(cluster)
  return found
}

/**
 * The cluster with the last cut up to `at`; null if there is no such cut. Throws unless that
 * cluster was restored, directly or not, from all other candidates.
 */
async function successorAt(clusters: readonly Cluster[], at: number): Promise<Cluster | null> {
  const lastCutOf = ({ chains }: Cluster): number =>
    Math.max(...chains.map(({ files }) => files.findLast(file => file.at <= at)?.at ?? -1))
  const begun = clusters.filter(cluster => lastCutOf(cluster) >= 0)
  const filled: Cluster[] = []
  for (const cluster of begun) {
    if (begun.length === 1 || (await hadKeys(cluster, at))) filled.push(cluster)
  }
  // A cluster that never had a key is no candidate: it is the one that awaits the restore.
  const candidates = filled.length > 0 ? filled : begun
  const latest = candidates.toSorted((one, other) => lastCutOf(one) - lastCutOf(other)).at(-1)
  if (latest === undefined) return null
  const ancestors = ancestorsOf(latest, clusters)
  if (candidates.every(other => other === latest || ancestors.has(other))) return latest
  throw undecided('the folder has backups of several clusters', candidates)
}

async function hadKeys({ chains }: Cluster, at: number): Promise<boolean> {
  for (const chain of chains) {
    const files = chain.files.filter(file => file.at <= at)
    if ((await hasHadKeys({ ...chain, files })) !== false) return true
  }
  return false
}

export function isNamedBy({ cluster, identity }: Origin, text: string): boolean {
  if (cluster === text) return true
  return text.length >= IDENTITY_DIGITS_MIN && identity?.id.startsWith(text.toLowerCase()) === true
}

function named(clusters: readonly Cluster[], text: string): Cluster {
  const matches = clusters.filter(({ origin }) => isNamedBy(origin, text))
  const exact = matches.find(({ origin }) => clusterKey(origin) === text)
  const match = exact ?? (matches.length === 1 ? matches[0] : undefined)
  if (match !== undefined) return match
  throw undecided(
    `"${text}" names ${matches.length === 0 ? 'no cluster' : 'several clusters'} in the folder`,
    clusters,
  )
}

function undecided(cause: string, clusters: readonly Cluster[]): BackupError {
  const options = clusters.map(({ origin, chains }) => {
    const times = [
      Math.min(...chains.map(({ at }) => at)),
      Math.max(...chains.map(({ lastAt }) => lastAt)),
    ]
    const span = times.map(ms => new Date(ms).toISOString()).join(' to ')
    return `--from-cluster ${clusterKey(origin)} for ${clusterText(origin)}, ${span}`
  })
  return new BackupError('no-backup', `${cause}: give ${options.join('; or ')}`)
}
