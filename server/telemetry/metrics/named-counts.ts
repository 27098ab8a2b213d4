// Counters by name, created on first use. A name is its label values, separated by spaces.

import type { Sample } from './metric-sources.ts'

export class NamedCounts {
  private readonly counts = new Map<string, number>()

  add(name: string, count = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + count)
  }

  get(name: string): number {
    return this.counts.get(name) ?? 0
  }

  entries(): Iterable<readonly [string, number]> {
    return this.counts.entries()
  }
}

/** One sample per counter, with its name split into these labels. */
export function* named(counts: NamedCounts, labels: readonly string[]): Iterable<Sample> {
  for (const [name, value] of counts.entries()) {
    const words = name.split(' ')
    const pairs = labels.map((label, index) => [label, words[index] ?? ''])
    yield { labels: Object.fromEntries(pairs), value }
  }
}
