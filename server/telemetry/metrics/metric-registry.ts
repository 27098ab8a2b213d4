// All metrics of a process as text: our families, each from its source, and what prom-client knows of any
// process of Node, printed by its registries: one for the Prometheus text format, one for OpenMetrics,
// which alone knows exemplars (and calls counters by other names).

import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  collectDefaultMetrics,
  Gauge,
  type Metric,
  type OpenMetricsContentType,
  Registry,
} from 'prom-client'
import { FamilyPrinter, type Format } from './family-printer.ts'
import { FAMILIES } from './metric-catalog.ts'
import type { Family, ProcessKind } from './metric-family.ts'
import type { AnySource, Sources } from './metric-sources.ts'

export const CONTENT_TYPES: Readonly<Record<Format, string>> = {
  text: Registry.PROMETHEUS_CONTENT_TYPE,
  openMetrics: Registry.OPENMETRICS_CONTENT_TYPE,
}

export interface MetricRegistry {
  /**
   * All families as text. Lets other work in between, a millisecond at a time; who asks while it is
   * being made gets the same.
   */
  scrape(format: Format): Promise<string>
}

/** Text is made for no longer than this before the event loop has its turn. */
const SLICE_MS = 1
/** prom-client's own, which are left out: lag is measured otherwise, open handles are no totals, and
 * the heap's parts are two dozen series that nobody asks for. */
const UNWANTED = /^nodejs_(eventloop_lag|active_|heap_space_)/
const GC_SECONDS = [0.001, 0.01, 0.1, 1]
/** Its monitor of the event loop wakes the process this often, in ms; it cannot be left out. */
const MONITOR_MS = 3_600_000

/** `isBare`: without the metrics of the process that prom-client brings. */
export function createRegistry<Kind extends ProcessKind>(
  kind: Kind,
  sources: Sources<Kind>,
  options: { readonly isBare?: boolean } = {},
): MetricRegistry {
  const families = Object.entries<Family>(FAMILIES).filter(([, { on }]) => on.includes(kind))
  return registryOf({ kind, families, given: new Map(Object.entries(sources)) }, options)
}

/** Of a process that has no more than these yet. */
export function registryOfSome(
  kind: ProcessKind,
  sources: Readonly<Record<string, AnySource>>,
): MetricRegistry {
  const families = Object.entries<Family>(FAMILIES).filter(([key]) => key in sources)
  return registryOf({ kind, families, given: new Map(Object.entries(sources)) }, { isBare: true })
}

type Chosen = {
  readonly kind: ProcessKind
  readonly families: readonly (readonly [string, Family])[]
  readonly given: ReadonlyMap<string, AnySource>
}

function registryOf(
  { kind, families, given }: Chosen,
  options: { readonly isBare?: boolean },
): MetricRegistry {
  const printersOf = (format: Format): readonly FamilyPrinter[] =>
    families.map(([key, family]) => {
      const source = given.get(key)
      if (source === undefined) throw new Error(`no source for the metric ${key}`)
      return new FamilyPrinter(key, { ...family, kind }, source, format)
    })
  const printers = { text: printersOf('text'), openMetrics: printersOf('openMetrics') }
  const defaults = options.isBare === true ? NO_DEFAULTS : processRegistries()
  const underWay = new Map<Format, Promise<string>>()
  return {
    scrape: format => {
      const known = underWay.get(format)
      if (known !== undefined) return known
      const text = scrape(printers[format], defaults[format], format).finally(() =>
        underWay.delete(format),
      )
      underWay.set(format, text)
      return text
    },
  }
}

async function scrape(
  printers: readonly FamilyPrinter[],
  defaults: PrintedRegistry | null,
  format: Format,
): Promise<string> {
  const parts: string[] = []
  let since = performance.now()
  const rest = async (): Promise<void> => {
    if (performance.now() - since < SLICE_MS) return
    await nextTurn()
    since = performance.now()
  }
  for (const printer of printers) {
    parts.push(printer.print())
    await rest()
  }
  for (const { name } of defaults?.getMetricsAsArray() ?? []) {
    parts.push((await defaults?.getSingleMetricAsString(name)) ?? '')
    await rest()
  }
  return format === 'text' ? `${parts.join('\n\n')}\n` : `${parts.join('\n')}\n# EOF\n`
}

type PrintedRegistry = Pick<Registry, 'getMetricsAsArray' | 'getSingleMetricAsString'>
type Defaults = Readonly<Record<Format, PrintedRegistry | null>>

const NO_DEFAULTS: Defaults = { text: null, openMetrics: null }

/** Both formats read the same metrics: prom-client's own are made once a process. */
function processRegistries(): Defaults {
  const text = new Registry()
  const openMetrics = new Registry<OpenMetricsContentType>()
  openMetrics.setContentType(Registry.OPENMETRICS_CONTENT_TYPE)
  collectDefaultMetrics({
    register: text,
    eventLoopMonitoringPrecision: MONITOR_MS,
    gcDurationBuckets: GC_SECONDS,
  })
  for (const { name, help } of text.getMetricsAsArray()) {
    const metric = text.getSingleMetric(name)
    if (UNWANTED.test(name)) text.removeSingleMetric(name)
    else if (metric !== undefined) openMetrics.registerMetric(new Mirror({ name, help }, metric))
  }
  return { text, openMetrics }
}

/** A metric of the text registry, as OpenMetrics calls it. */
class Mirror extends Gauge {
  private readonly metric: Metric

  constructor(named: { readonly name: string; readonly help: string }, metric: Metric) {
    super({ ...named, registers: [] })
    this.metric = metric
  }

  override async get() {
    const shape = await this.metric.get()
    return { ...shape, name: shape.name.replace(/_total$/, '') }
  }
}
