// Prints the metrics of a process: the families of metric-catalog.ts, and prom-client's own metrics
// about Node. The formats are Prometheus text and OpenMetrics; only the latter has exemplars.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { collectDefaultMetrics, type Metric, Registry, type RegistryContentType } from 'prom-client'
import { FamilyCollector, type Format, openMetricsName } from './family-collector.ts'
import { FAMILIES } from './metric-catalog.ts'
import { type Family, PREFIX, type ProcessKind } from './metric-family.ts'
import type { AnySource, Sources } from './metric-sources.ts'

export type { Format }

export const CONTENT_TYPES: Readonly<Record<Format, RegistryContentType>> = {
  text: Registry.PROMETHEUS_CONTENT_TYPE,
  openMetrics: Registry.OPENMETRICS_CONTENT_TYPE,
}

export interface MetricRegistry {
  /**
   * Prints all families, yielding to the event loop every millisecond. Concurrent scrapes share one
   * result. `only` restricts it to the named families, separated by commas, with or without
   * `shardglass_`.
   */
  scrape(format: Format, only?: string): Promise<string>
}

/** The longest time that a scrape runs without yielding. */
const SLICE_MS = 1
/**
 * The default metrics of prom-client that are omitted: event-loop lag is measured by
 * process-metrics.ts, the handle counts are misnamed as totals, and heap spaces would add two dozen
 * unused series.
 */
const UNWANTED = /^nodejs_(eventloop_lag|active_|heap_space_)/
const GC_SECONDS = [0.001, 0.01, 0.1, 1]
/**
 * The interval of prom-client's event-loop monitor. It cannot be turned off, so it is made very
 * long.
 */
const MONITOR_MS = 3_600_000

/** Creates the registry of one kind of process. `isBare` omits prom-client's process metrics. */
export function createRegistry<Kind extends ProcessKind>(
  kind: Kind,
  sources: Sources<Kind>,
  options: { readonly isBare?: boolean } = {},
): MetricRegistry {
  const families = Object.entries<Family>(FAMILIES).filter(([, { on }]) => on.includes(kind))
  return registryOf({ kind, families, given: new Map(Object.entries(sources)) }, options)
}

/** A registry with only the given families, for a process that is still starting. */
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
  const own = families.map(([key, family]) => {
    const source = given.get(key)
    if (source === undefined) throw new Error(`no source for the metric ${key}`)
    return new FamilyCollector(key, family, kind, source)
  })
  const all = options.isBare === true ? own : [...own, ...processCollectors()]
  // A scraper asks for the same families each time.
  let selection = { only: '', collectors: selected(all, '') }
  const inFlight = new Map<string, Promise<string>>()
  return {
    scrape: (format, only) => {
      const key = only === undefined ? format : `${format} ${only}`
      const known = inFlight.get(key)
      if (known !== undefined) return known
      if (only !== undefined && only !== selection.only)
        selection = { only, collectors: selected(all, only) }
      const collectors = only === undefined ? all : selection.collectors
      const text = scrape(collectors, format).finally(() => inFlight.delete(key))
      inFlight.set(key, text)
      return text
    },
  }
}

type Collector = { readonly name: string; print(format: Format): string | Promise<string> }

function selected(all: readonly Collector[], only: string): readonly Collector[] {
  const wanted = new Set(only.split(',').map(name => name.trim()))
  return all.filter(({ name }) => wanted.has(name) || wanted.has(name.replace(PREFIX, '')))
}

async function scrape(collectors: readonly Collector[], format: Format): Promise<string> {
  const parts: string[] = []
  let since = performance.now()
  for (const collector of collectors) {
    const part = collector.print(format)
    parts.push(typeof part === 'string' ? part : await part)
    if (performance.now() - since < SLICE_MS) continue
    await nextTurn()
    since = performance.now()
  }
  return format === 'text' ? `${parts.join('\n\n')}\n` : `${parts.join('\n')}\n# EOF\n`
}

/** Made once per process, since each set observes the garbage collector for good. */
let ofProcess: readonly Collector[] | null = null

function processCollectors(): readonly Collector[] {
  ofProcess ??= defaultCollectors()
  return ofProcess
}

function defaultCollectors(): readonly Collector[] {
  const defaults = new Registry()
  collectDefaultMetrics({
    register: defaults,
    eventLoopMonitoringPrecision: MONITOR_MS,
    gcDurationBuckets: GC_SECONDS,
  })
  const open = new Registry<RegistryContentType>()
  open.setContentType(CONTENT_TYPES.openMetrics)
  return defaults.getMetricsAsArray().flatMap(({ name }): Collector[] => {
    const metric = defaults.getSingleMetric(name)
    if (metric === undefined || UNWANTED.test(name)) return []
    const get = async () => ({ ...(await metric.get()), name: openMetricsName(name) })
    // prom-client's types admit only its own classes, but a registry uses no more than this.
    open.registerMetric({ name, get } as unknown as Metric)
    const registries = { text: defaults, openMetrics: open }
    return [{ name, print: format => registries[format].getSingleMetricAsString(name) }]
  })
}
