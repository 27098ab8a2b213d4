// Parses scrapes into series, labelled with their target as in Prometheus. A series keeps its labels
// object from scrape to scrape, which lets the evaluator cache what it derives from them.

import type { Snapshot } from './promql/engine.ts'
import type { Labels, Series } from './promql/series.ts'
import type { Scraped } from './scrape.ts'

const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/g

/** By the text between the braces. */
type LabelSets = Map<string, Labels>

export class SnapshotReader {
  private readonly wanted: readonly string[]
  private readonly sample: RegExp
  private byTarget = new Map<string, LabelSets>()

  /** Other metrics are skipped. */
  constructor(wanted: Iterable<string>) {
    this.wanted = [...wanted]
    this.sample = new RegExp(`^(${this.wanted.join('|')})(?:\\{(.*)\\})? (\\S+)$`, 'gm')
  }

  read(at: number, targets: readonly Scraped[]): Snapshot {
    const metrics = new Map<string, Series[]>(this.wanted.map(name => [name, []]))
    const before = this.byTarget
    this.byTarget = new Map()
    for (const target of targets) {
      const own = { role: target.role, group: String(target.gid), replica: String(target.replica) }
      metrics.get('up')?.push({ labels: own, value: Number(target.type === 'up') })
      if (target.type !== 'up') continue
      const key = Object.values(own).join()
      const known: LabelSets = before.get(key) ?? new Map()
      this.byTarget.set(key, known)
      for (const match of target.text.matchAll(this.sample)) {
        const text = match[2] ?? ''
        const value = Number(match[3])
        const labels = known.get(text) ?? addLabelSet(known, text, own)
        if (!Number.isNaN(value)) metrics.get(match[1] ?? '')?.push({ labels, value })
      }
    }
    return { at, metrics }
  }
}

function addLabelSet(known: LabelSets, text: string, own: Labels): Labels {
  // A substring would keep the whole scrape in memory.
  const copy = Buffer.from(text).toString()
  const pairs = [...copy.matchAll(LABEL)].map(match => match.slice(1))
  const labels = Object.fromEntries([...pairs, ...Object.entries(own)])
  known.set(copy, labels)
  return labels
}
