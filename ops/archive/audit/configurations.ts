// Checks that, within one cluster, a configuration number always stands for the same content. An
// archive can outlive a cluster or serve several with the same name, so cluster names cannot be
// trusted. Instead, two logs count as one cluster if one was recovered from the other, or if they
// are linked, directly or through other logs, by reporting an identical configuration.

import * as z from 'zod'
import { rootLogId } from '../../../server/paxos/forced-recovery.ts'
import { LOGS_MAX } from './coverage.ts'
import type { EvidenceOf } from './evidence.ts'
import { RecentMap } from './recent-map.ts'
import { citation } from './report.ts'
import { groupName, type Occurrence } from './violations.ts'

export const CONFIGS_MAX = 1_024
/** The most contents remembered per configuration number, over all clusters. */
const CONTENTS_MAX = 8
/** A rebuild of the shardmasters skips at least this many numbers. */
const SKIPPED_MIN = 1_000

const content = z.object({
  digest: z.string(),
  /** The first log that reported this content, by its root name: its id before any recovery. */
  root: z.string(),
  citation,
  /** Whether this content has already been raised as a violation. */
  isReported: z.boolean(),
})

export const savedConfigurations = z.object({
  contents: z.array(z.tuple([z.number(), z.array(content)])),
  clusters: z.array(z.tuple([z.string(), z.string()])),
})

type ReportedContent = z.infer<typeof content>
type Log = { readonly gid: number; readonly log: string }

export class Configurations {
  private readonly contents: RecentMap<number, ReportedContent[]>
  /** Union-find: each root log → the root log that represents its cluster. */
  private readonly clusters: RecentMap<string, string>
  private readonly raise: (occurrence: Occurrence) => void

  constructor(raise: Configurations['raise'], saved?: z.infer<typeof savedConfigurations>) {
    this.raise = raise
    this.contents = new RecentMap(CONFIGS_MAX, saved?.contents)
    this.clusters = new RecentMap(LOGS_MAX, saved?.clusters)
  }

  /**
   * Records a log's report of a configuration. Returns whether that content is new to the audit.
   */
  onClaim(claim: EvidenceOf<'configuration' | 'ownership'>): boolean {
    const { config, digest, gid, log, node, traceId } = claim
    // Configuration 0 assigns nothing, and is identical in unrelated clusters.
    if (config === 0) return false
    const root = rootName(claim)
    this.clusters.set(root, this.find(root))
    const known = this.contents.get(config) ?? []
    const same = known.find(one => one.digest === digest)
    if (same !== undefined) {
      this.relate(root, same.root)
      return false
    }
    const text = `configuration ${config} has digest ${digest} in log ${log} of ${groupName(gid)}`
    const added = { digest, root, citation: { traceId, node, claim: text }, isReported: false }
    const contents = [...known, added].slice(-CONTENTS_MAX)
    this.contents.set(config, contents)
    this.check(config, contents)
    return true
  }

  clusterOf(log: Log): string {
    return this.find(rootName(log))
  }

  /** Counts the unreported configuration numbers that lie between reported ones. */
  countUnseen(): number {
    const previous = new Map<string, number>()
    let unseen = 0
    for (const [num, contents] of [...this.contents].sort(([a], [b]) => a - b)) {
      for (const cluster of new Set(contents.map(({ root }) => this.find(root)))) {
        const step = num - (previous.get(cluster) ?? num - 1)
        // A large step means that the shardmasters were rebuilt, not that reports are missing. It
        // can be less than SKIPPED_MIN, because the audit may know later numbers than the rebuild
        // did.
        if (step < SKIPPED_MIN / 2) unseen += step - 1
        previous.set(cluster, num)
      }
    }
    return unseen
  }

  save(): z.infer<typeof savedConfigurations> {
    return { contents: [...this.contents], clusters: [...this.clusters] }
  }

  private find(root: string): string {
    return this.clusters.get(root) ?? root
  }

  /** Merges the clusters of two logs and checks again: contents that differ are now a violation. */
  private relate(root: string, other: string): void {
    const [from, to] = [this.find(root), this.find(other)]
    if (from === to) return
    for (const [one, cluster] of [...this.clusters])
      if (cluster === from) this.clusters.set(one, to)
    for (const [num, contents] of this.contents) this.check(num, contents)
  }

  private check(num: number, contents: readonly ReportedContent[]): void {
    for (const later of contents) {
      const first = contents.find(({ root }) => this.find(root) === this.find(later.root))
      if (first === undefined || first === later || later.isReported) continue
      later.isReported = true
      this.raise({
        check: 'configuration',
        subject: `${first.root}/${later.root}`,
        summary: `Configuration ${num} has two different contents.`,
        evidence: [first.citation, later.citation],
      })
    }
  }
}

function rootName({ gid, log }: Log): string {
  return `${gid}/${rootLogId(log)}`
}
