// Maps each kind of panel to a Grafana visualization and its settings.

import * as common from '@grafana/grafana-foundation-sdk/common'
import * as sdk from '@grafana/grafana-foundation-sdk/dashboard'
import * as heatmap from '@grafana/grafana-foundation-sdk/heatmap'
import * as stat from '@grafana/grafana-foundation-sdk/stat'
import * as statetimeline from '@grafana/grafana-foundation-sdk/statetimeline'
import * as table from '@grafana/grafana-foundation-sdk/table'
import * as timeseries from '@grafana/grafana-foundation-sdk/timeseries'
import * as units from '@grafana/grafana-foundation-sdk/units'
import type { Panel, Unit } from './board.ts'

const UNITS: Readonly<Record<Unit, string>> = {
  seconds: units.Seconds,
  age: units.DurationSeconds,
  bytes: units.BytesIEC,
  bytesPerSecond: units.BytesPerSecondIEC,
  operationsPerSecond: units.OpsPerSecond,
  perSecond: units.CountsPerSecond,
  count: units.Short,
  ratio: units.PercentUnit,
  state: units.NoUnit,
}

const UNKNOWN_COLOR = '#8e8e8e'
const NO_DATA = 'no data'

type VisualizationBuilder =
  | heatmap.PanelBuilder
  | stat.PanelBuilder
  | statetimeline.PanelBuilder
  | table.PanelBuilder
  | timeseries.PanelBuilder

/**
 * Returns the builder for a panel's visualization. The caller sets id, title, queries and position.
 */
export function panelBuilder(panel: Panel): VisualizationBuilder {
  // The unit of a heatmap belongs to its axis; its cells are rates.
  const unit = UNITS[panel.kind === 'heat' ? 'perSecond' : panel.unit]
  const builder = visualizationOf(panel).unit(unit).thresholds(thresholds(panel))
  if (panel.unit === 'ratio') builder.min(0)
  const emptyText = panel.kind === 'number' ? null : (panel.emptyText ?? emptyTextOf(panel))
  if (emptyText !== null) builder.noValue(emptyText).withOverride(BLANK_CELLS)
  const mappings = [...wordsOf(panel), ...(panel.kind === 'number' ? [missingValue(panel)] : [])]
  return mappings.length === 0 ? builder : builder.mappings(mappings)
}

/** What a panel says in place of "No data", if all its queries may be empty in a healthy cluster. */
function emptyTextOf({ queries }: Panel): string | null {
  const reasons = new Set(queries.map(({ emptyWhile }) => emptyWhile))
  return reasons.has(undefined) ? null : `Empty while ${[...reasons].join(' and ')}`
}

/** Grafana would also put that text into each empty cell of a table or a tooltip. */
const BLANK_CELLS = {
  matcher: { id: 'byRegexp', options: '/.*/' },
  properties: [{ id: 'noValue', value: '-' }],
}

function visualizationOf(panel: Panel): VisualizationBuilder {
  switch (panel.kind) {
    case 'lines':
      return lines(panel)
    case 'stacked':
      return lines(panel)
        .fillOpacity(40)
        .stacking(new common.StackingConfigBuilder().mode(common.StackingMode.Normal))
    case 'number':
      return new stat.PanelBuilder()
        .graphMode(common.BigValueGraphMode.None)
        .colorMode(
          hasThresholds(panel) ? common.BigValueColorMode.Value : common.BigValueColorMode.None,
        )
        .colorScheme(byThresholds())
        .noValue(panel.emptyText ?? NO_DATA)
        .reduceOptions(new common.ReduceDataOptionsBuilder().calcs(['lastNotNull']))
    case 'heat':
      return new heatmap.PanelBuilder()
        .calculate(false)
        .yAxis(new heatmap.YAxisConfigBuilder().unit(UNITS[panel.unit]))
        .color(
          new heatmap.HeatmapColorOptionsBuilder()
            .mode(heatmap.HeatmapColorMode.Scheme)
            .scheme('Spectral')
            .steps(64),
        )
        .exemplarsColor('rgba(31, 120, 193, 0.9)')
    case 'states':
      // With colors from thresholds, which is the default, Grafana ignores the value mappings.
      return new statetimeline.PanelBuilder()
        .mergeValues(true)
        .rowHeight(0.9)
        .legend(legend())
        .colorScheme(
          new sdk.FieldColorBuilder().mode(sdk.FieldColorModeId.Fixed).fixedColor(UNKNOWN_COLOR),
        )
    case 'table':
      return labelTable(panel)
  }
}

/** Shows the labels of each series, without its time and value. */
function labelTable({ columns = [] }: Panel): table.PanelBuilder {
  const indexByName = Object.fromEntries(columns.map((label, index) => [label, index]))
  return new table.PanelBuilder().withTransformation({
    id: 'organize',
    options: { excludeByName: { Time: true, Value: true }, indexByName, renameByName: {} },
  })
}

function legend(): common.VizLegendOptionsBuilder {
  return new common.VizLegendOptionsBuilder()
    .displayMode(common.LegendDisplayMode.List)
    .placement(common.LegendPlacement.Bottom)
    .showLegend(true)
}

/**
 * Hides all-zero series from legend and tooltip: every outcome has a counter, and those would crowd
 * out the few that matter. The line is still drawn, so that zero differs from no data.
 */
const WITHOUT_ZEROS = {
  matcher: { id: 'byValue', options: { reducer: 'allIsZero', op: 'gte', value: 0 } },
  properties: [{ id: 'custom.hideFrom', value: { legend: true, tooltip: true, viz: false } }],
}

function lines(panel: Panel): timeseries.PanelBuilder {
  const builder = new timeseries.PanelBuilder()
    .lineWidth(1)
    .fillOpacity(5)
    .showPoints(common.VisibilityMode.Never)
    .legend(legend())
    .axisSoftMin(0)
    .tooltip(
      new common.VizTooltipOptionsBuilder()
        .mode(common.TooltipDisplayMode.Multi)
        .sort(common.SortOrder.Descending),
    )
  if (!panel.keepsZeros) builder.withOverride(WITHOUT_ZEROS)
  if (!hasThresholds(panel)) return builder
  const dashed = common.GraphThresholdsStyleMode.Dashed
  return builder.thresholdsStyle(new common.GraphThresholdsStyleConfigBuilder().mode(dashed))
}

/** Whether the panel has thresholds. Only such a panel is colored as good or bad. */
function hasThresholds({ warnFrom, badFrom, goodFrom }: Panel): boolean {
  return warnFrom !== undefined || badFrom !== undefined || goodFrom !== undefined
}

function thresholds({ warnFrom, badFrom, goodFrom }: Panel): sdk.ThresholdsConfigBuilder {
  const steps: sdk.Threshold[] = [{ value: null, color: goodFrom === undefined ? 'green' : 'red' }]
  if (goodFrom !== undefined) {
    steps.push({ value: goodFrom[0], color: 'yellow' }, { value: goodFrom[1], color: 'green' })
  }
  if (warnFrom !== undefined) steps.push({ value: warnFrom, color: 'yellow' })
  if (badFrom !== undefined) steps.push({ value: badFrom, color: 'red' })
  return new sdk.ThresholdsConfigBuilder().mode(sdk.ThresholdsMode.Absolute).steps(steps)
}

function byThresholds(): sdk.FieldColorBuilder {
  return new sdk.FieldColorBuilder().mode(sdk.FieldColorModeId.Thresholds)
}

/**
 * Shows a missing value in gray. Grafana would otherwise give it the color of the lowest threshold,
 * which is usually green.
 */
function missingValue({ emptyText = NO_DATA }: Panel): sdk.ValueMapping {
  const result = { text: emptyText, color: UNKNOWN_COLOR }
  return {
    type: sdk.MappingType.SpecialValue,
    options: { match: sdk.SpecialValueMatch.NullAndNan, result },
  }
}

function wordsOf({ words }: Panel): sdk.ValueMapping[] {
  if (words === undefined) return []
  const options: Record<string, sdk.ValueMappingResult> = {}
  for (const [index, [value, text, color]] of words.entries()) {
    options[String(value)] = { text, color, index }
  }
  return [{ type: sdk.MappingType.ValueToText, options }]
}
