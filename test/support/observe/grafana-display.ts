// The committed Grafana panels, and a model of the text and color that Grafana gives a value in one.
// Units are not applied.

import { readdirSync, readFileSync } from 'node:fs'

const FOLDER = new URL('../../../grafana/dashboards/', import.meta.url)

export const PANELS = readdirSync(FOLDER).flatMap(
  file => JSON.parse(readFileSync(new URL(file, FOLDER), 'utf8')).panels,
)

/** `value` is null for an empty result. The color is `plain` on a tile that has none. */
export function displayOf({ type, options, fieldConfig: { defaults } }, value: number | null) {
  const { color: scheme = { mode: 'thresholds' }, thresholds, mappings = [], noValue } = defaults
  const isMissing = value === null || Number.isNaN(value)
  const isByThresholds = scheme.mode === 'thresholds'
  const ignoresMappings = type === 'state-timeline' && options.mergeValues && isByThresholds
  const mapped = (ignoresMappings ? [] : mappings)
    .map(({ type, options }) =>
      type === 'value'
        ? options[value]
        : isMissing && options.match === 'null+nan' && options.result,
    )
    .find(Boolean)
  const step = thresholds.steps.findLast(
    one => one.value === null || (!isMissing && one.value <= value),
  )
  const color = mapped?.color ?? (isByThresholds ? step.color : scheme.fixedColor)
  return {
    text: mapped?.text ?? String(value ?? noValue),
    color: options.colorMode === 'none' ? 'plain' : color.replace(/^#(..)\1\1$/, 'gray'),
  }
}
