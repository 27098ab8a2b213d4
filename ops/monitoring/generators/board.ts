// The types that describe a Grafana dashboard (a board) independently of Grafana's schema: rows of
// panels, each with its queries and links. `dashboard.ts` turns a board into Grafana's JSON.

/** How values are shown; each is one of Grafana's units. */
export type Unit =
  | 'seconds'
  | 'age'
  | 'bytes'
  | 'bytesPerSecond'
  | 'operationsPerSecond'
  | 'perSecond'
  | 'count'
  | 'ratio'
  | 'state'

export type Query = {
  /** PromQL; the board's variables and Grafana's own are filled in. */
  readonly expr: string
  /** Grafana's legend format: `{{label}}` is filled in. boards/names.ts offers further labels. */
  readonly legend: string
  /** Show exemplars, which link to the trace of one request or instance. */
  readonly hasExemplars?: true
  /** Why a healthy cluster may have no data, which the panel then says. Else that fails a test. */
  readonly emptyWhile?: string
}

export type PanelKind = 'lines' | 'stacked' | 'number' | 'heat' | 'states' | 'table'

export type Panel = {
  readonly kind: PanelKind
  /** Unique within its board. */
  readonly title: string
  /** The question of the runbook or the docs that the panel answers. */
  readonly question: `${string}?`
  /** What the panel shows, and which values are good or bad. */
  readonly description: string
  readonly unit: Unit
  readonly queries: readonly Query[]
  /** The minimum width, of 24 grid columns. Panels grow to fill their line. */
  readonly width: 4 | 6 | 8 | 12 | 24
  readonly height?: number
  /** The admin dashboard's page with the details. */
  readonly page: string
  /** Related alerts, each of which becomes a link to the runbook. */
  readonly alerts?: readonly string[]
  /** Values from `warnFrom` on are yellow, from `badFrom` on red. */
  readonly warnFrom?: number
  readonly badFrom?: number
  /** Where higher is better: red below the first value, yellow below the second. */
  readonly goodFrom?: readonly [warn: number, good: number]
  /** Keep series that are always zero in the legend; by default they are hidden. */
  readonly keepsZeros?: true
  /** The text shown instead of "no data"; by default from the queries' `emptyWhile`. */
  readonly emptyText?: string
  /** For `table` panels: the first columns, from left to right. Other labels follow. */
  readonly columns?: readonly string[]
  /** For `states` and `number` panels: the text and color shown for each value. */
  readonly words?: readonly (readonly [value: number, text: string, color: string])[]
}

export type Row = { readonly title: string; readonly panels: readonly Panel[] }

export type Board = {
  /** The board's id, which is also its file name in grafana/dashboards. */
  readonly name: string
  readonly title: string
  readonly description: string
  readonly rows: readonly Row[]
}

/** All panels of a dashboard, in order. */
export function panelsOf(board: Board): readonly Panel[] {
  return board.rows.flatMap(({ panels }) => panels)
}
