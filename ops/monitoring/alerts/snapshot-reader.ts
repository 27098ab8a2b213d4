// Parses scrapes into series, labelled with their target as in Prometheus. A series keeps its
// labels object from scrape to scrape, which lets the evaluator cache what it derives from them.
// Blank lines separate the families, and one whose text has not changed is not parsed again.

import type { Snapshot } from '../promql/engine.ts'
import type { Labels, Series } from '../promql/series.ts'
import { parseLabels, type Sample, sampleParser } from './exposition.ts'
import { hasExpired, machineOf, type Scraped } from './scrape.ts'

/** Parsed labels, keyed by the text between the braces. */
type LabelSets = Map<string, Labels>

type Family = { readonly text: string; readonly series: readonly Named[] }
type Named = { readonly name: string; readonly series: Series }
/** What is kept from a target's last scrape. */
type Known = { readonly own: Labels; readonly labels: LabelSets; families: readonly Family[] }

const CERTIFICATE_EXPIRY = 'shardglass_tls_expiry_timestamp_seconds'
/** Per target, several times what one scrape has. Names of tokens and keyspaces come and go. */
export const LABEL_SETS_MAX = 5_000

export class SnapshotReader {
  private readonly wanted: readonly string[]
  /** Each wanted name → itself, since a parsed name would keep its scrape in memory too. */
  private readonly names: ReadonlyMap<string, string>
  private readonly parse: (text: string) => Iterable<Sample>
  private byTarget = new Map<string, Known>()

  /** Only the `wanted` metrics are parsed. */
  constructor(wanted: Iterable<string>) {
    this.wanted = [...wanted]
    this.names = new Map(this.wanted.map(name => [name, name]))
    this.parse = sampleParser(this.wanted)
  }

  read(at: number, targets: readonly Scraped[]): Snapshot {
    const metrics = new Map<string, Series[]>(this.wanted.map(name => [name, []]))
    const before = this.byTarget
    this.byTarget = new Map()
    for (const target of targets) {
      // Rules read only the host of `instance`, as the name of the machine.
      const instance = `${machineOf(target)}:0`
      const labels = {
        role: target.role,
        group: String(target.gid),
        replica: String(target.replica),
        instance,
      }
      const key = Object.values(labels).join()
      const known = before.get(key) ?? { own: labels, labels: new Map(), families: [] }
      const { own } = known
      metrics.get('up')?.push({ labels: own, value: Number(target.type === 'up') })
      // The failed handshake proves what the metric would have said, except for the date.
      if (hasExpired(target)) metrics.get(CERTIFICATE_EXPIRY)?.push({ labels: own, value: 0 })
      if (target.type !== 'up') continue
      this.byTarget.set(key, known)
      if (known.labels.size > LABEL_SETS_MAX) known.labels.clear()
      known.families = target.text.split('\n\n').map((text, index) => {
        const last = known.families[index]
        // The new text replaces an equal one, which would keep an older scrape in memory.
        return { text, series: last?.text === text ? last.series : this.seriesIn(text, known) }
      })
      for (const family of known.families)
        for (const { name, series } of family.series) metrics.get(name)?.push(series)
    }
    return { at, metrics }
  }

  private seriesIn(text: string, known: Known): readonly Named[] {
    return Array.from(this.parse(text), ({ name, labelText, value }) => {
      const labels = known.labels.get(labelText) ?? addLabelSet(known.labels, labelText, known.own)
      return { name: this.names.get(name) ?? name, series: { labels, value } }
    })
  }
}

function addLabelSet(known: LabelSets, text: string, own: Labels): Labels {
  // Copy the text, because a cached substring would keep the whole scrape in memory.
  const copy = Buffer.from(text).toString()
  const labels = { ...parseLabels(copy), ...own }
  known.set(copy, labels)
  return labels
}
