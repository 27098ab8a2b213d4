// The reference of metrics, from the catalog that the registries are built from.

import { MACHINE_SERIES_MAX } from '../../../server/telemetry/metrics/families-fleet.ts'
import { CATALOG } from '../../../server/telemetry/metrics/metric-catalog.ts'
import {
  OWNER_SERIES_MAX,
  SHARD_SERIES_MAX,
} from '../../../server/telemetry/metrics/metric-family.ts'
import { code, page, plain, table } from './markdown.ts'

/** A label with more values is listed by its name alone. */
const LISTED_VALUES_MAX = 8

export function metricsPage(): string {
  const families = CATALOG.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const sections = [...new Set(CATALOG.map(({ on }) => on.join(', ')))]
  return page('Metrics', [
    'Each process serves its metrics at `GET /metrics`; [monitoring](../on-call/observe.md) shows ' +
      'how to scrape them. Service discovery adds the labels `cluster`, `role`, `group` and ' +
      '`replica`. A histogram is exported as `NAME_bucket`, `NAME_sum` and `NAME_count`. The ' +
      '`process_*` and `nodejs_*` families of prom-client are not listed.',
    `Per-shard series are omitted above ${SHARD_SERIES_MAX} shards, and per-owner series above ` +
      `${OWNER_SERIES_MAX} groups. Metrics on machines, services and the controller come from the ` +
      `shardmasters' leader, in a cluster with agents, for at most ${MACHINE_SERIES_MAX} machines.`,
    ...sections.flatMap(processes => [
      `## Exported by ${processes}`,
      table(
        ['metric', 'type', 'labels', 'meaning'],
        families
          .filter(({ on }) => on.join(', ') === processes)
          .map(({ name, type, labels, help }) => [
            code(name),
            type,
            labelsText(labels),
            plain(help),
          ]),
      ),
    ]),
  ])
}

function labelsText(labels): string {
  return Object.entries(labels)
    .map(([name, values]) => {
      const isListed = Array.isArray(values) && values.length <= LISTED_VALUES_MAX
      return isListed ? `${code(name)} (${values.join(', ')})` : code(name)
    })
    .join(', ')
}
