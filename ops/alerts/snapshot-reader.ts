// Parses scrapes into series, labelled with their target as in Prometheus. A series keeps its
// labels object from scrape to scrape, which lets the evaluator cache what it derives from them.

import type { Snapshot } from '../promql/engine.ts'
import type { Labels, Series } from '../promql/series.ts'
import { parseLabels, type Sample, sampleParser } from './exposition.ts'
import { hasExpired, machineOf, type Scraped } from './scrape.ts'

/** Parsed labels, keyed by the text between the braces. */
type LabelSets = Map<string, Labels>

const CERTIFICATE_EXPIRY = 'shardglass_tls_expiry_timestamp_seconds'

export class SnapshotReader {
  private readonly wanted: readonly string[]
  private readonly parse: (text: string) => Iterable<Sample>
  private byTarget = new Map<string, LabelSets>()

  /** Only the `wanted` metrics are parsed. */
  constructor(wanted: Iterable<string>) {
    this.wanted = [...wanted]
    this.parse = sampleParser(this.wanted)
  }

  read(at: number, targets: readonly Scraped[]): Snapshot {
    const metrics = new Map<string, Series[]>(this.wanted.map(name => [name, []]))
    const before = this.byTarget
    this.byTarget = new Map()
    for (const target of targets) {
      // Rules read only the host of `instance`, as the name of the machine.
      const instance = `${machineOf(target)}:0`
      const own = {
        role: target.role,
        group: String(target.gid),
        replica: String(target.replica),
        instance,
      }
      metrics.get('up')?.push({ labels: own, value: Number(target.type === 'up') })
      // The failed handshake proves what the metric would have said, except for the date.
      if (hasExpired(target)) metrics.get(CERTIFICATE_EXPIRY)?.push({ labels: own, value: 0 })
      if (target.type !== 'up') continue
      const key = Object.values(own).join()
      const known: LabelSets = before.get(key) ?? new Map()
      this.byTarget.set(key, known)
      for (const { name, labelText, value } of this.parse(target.text)) {
        const labels = known.get(labelText) ?? addLabelSet(known, labelText, own)
        metrics.get(name)?.push({ labels, value })
      }
    }
    return { at, metrics }
  }
}

function addLabelSet(known: LabelSets, text: string, own: Labels): Labels {
  // Copy the text, because a cached substring would keep the whole scrape in memory.
  const copy = Buffer.from(text).toString()
  const labels = { ...parseLabels(copy), ...own }
  known.set(copy, labels)
  return labels
}
