// Prints the metrics of a process with prom-client: the families of metric-catalog.ts, and
// prom-client's own metrics about Node. The Prometheus text format and OpenMetrics have a registry
// each; only OpenMetrics has exemplars.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { collectDefaultMetrics, type Metric, Registry, type RegistryContentType } from 'prom-client'
import { FamilyCollector } from './family-collector.ts'
import { FAMILIES } from './metric-catalog.ts'
import { type Family, PREFIX, type ProcessKind } from './metric-family.ts'
import type { AnySource, Sources } from './metric-sources.ts'

export type Format = 'text' | 'openMetrics'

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
  const registries = { text: register(all, 'text'), openMetrics: register(all, 'openMetrics') }
  const inFlight = new Map<string, Promise<string>>()
  return {
    scrape: (format, only) => {
      const key = only === undefined ? format : `${format} ${only}`
      const known = inFlight.get(key)
      if (known !== undefined) return known
      const text = scrape(registries[format], format, only).finally(() => inFlight.delete(key))
      inFlight.set(key, text)
      return text
    },
  }
}

async function scrape(
  registry: Registry<RegistryContentType>,
  format: Format,
  only: string | undefined,
): Promise<string> {
  const wanted = only === undefined ? null : new Set(only.split(',').map(name => name.trim()))
  const parts: string[] = []
  let since = performance.now()
  for (const { name } of registry.getMetricsAsArray()) {
    if (wanted !== null && !wanted.has(name) && !wanted.has(name.replace(PREFIX, ''))) continue
    parts.push(await registry.getSingleMetricAsString(name))
    if (performance.now() - since < SLICE_MS) continue
    await nextTurn()
    since = performance.now()
  }
  return format === 'text' ? `${parts.join('\n\n')}\n` : `${parts.join('\n')}\n# EOF\n`
}

/** The part of a metric that a registry uses. prom-client's own types admit only its classes. */
type Collector = { readonly name: string; get(): object | Promise<object> }

function register(collectors: readonly Collector[], format: Format): Registry<RegistryContentType> {
  const registry = new Registry<RegistryContentType>()
  registry.setContentType(CONTENT_TYPES[format])
  for (const collector of collectors) {
    // OpenMetrics names a counter's family without the suffix of its samples.
    const name = format === 'text' ? collector.name : collector.name.replace(/_total$/, '')
    const get = async (): Promise<object> => ({ ...(await collector.get()), name })
    registry.registerMetric({ name: collector.name, get } as Collector & Metric)
  }
  return registry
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
  return defaults.getMetricsAsArray().flatMap(({ name }) => {
    const metric = defaults.getSingleMetric(name)
    return metric === undefined || UNWANTED.test(name) ? [] : { name, get: () => metric.get() }
  })
}
