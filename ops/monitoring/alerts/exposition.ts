// Parses the samples of a `/metrics` response, in the Prometheus text format or OpenMetrics.

import type { Labels } from '../promql/series.ts'

export type Sample = {
  readonly name: string
  /** The text between the braces, left unparsed so that callers can cache `parseLabels` by it. */
  readonly labelText: string
  readonly value: number
}

/** A label's value without its quotes. It may contain braces and escaped quotes. */
const VALUE = String.raw`[^"\\\n]*(?:\\.[^"\\\n]*)*`
const LABEL = new RegExp(String.raw`(\w+)="(${VALUE})"`, 'g')
const LABELS = String.raw`(?:\w+="${VALUE}",?)*`

/**
 * Returns a parser for the samples of the named metrics. It skips other metrics, malformed lines
 * and values that are not numbers, and ignores timestamps and exemplars.
 */
export function sampleParser(names: readonly string[]): (text: string) => Iterable<Sample> {
  const line = new RegExp(String.raw`^(${names.join('|')})(?:\{(${LABELS})\})? (\S+)`, 'gm')
  return function* (text) {
    for (const [, name = '', labelText = '', number] of text.matchAll(line)) {
      const value = Number(number)
      if (!Number.isNaN(value)) yield { name, labelText, value }
    }
  }
}

/** Parses the text between a sample's braces. Escapes in the values are left as they are. */
export function parseLabels(labelText: string): Labels {
  return Object.fromEntries([...labelText.matchAll(LABEL)].map(match => match.slice(1)))
}
