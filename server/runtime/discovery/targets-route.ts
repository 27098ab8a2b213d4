// `GET /v1/targets` on every node: the nodes that Prometheus should scrape, in its http_sd format.
// The list follows joins and leaves. It comes from this replica's applied state, without the
// leader, so that discovery keeps working when a quorum is lost. Under an agent it also has the
// archives and the dashboards, which may move.

import { anyList, anyText } from '../../base/lenient-schema.ts'
import { mapping, object, type ValueOf } from '../../base/schema.ts'
import type { ServiceUrls } from '../../credentials/services-file.ts'
import { jsonBody, jsonResponse, type Route } from '../../http/route.ts'
import { type Config, placesOf } from '../../shardmaster/config/config.ts'
import { SERVICES } from '../../shardmaster/fleet/registry.ts'
import { urlsOf } from '../../shardmaster/fleet/report.ts'
import { idsIn } from './addresses.ts'

const targetGroup = object({ targets: anyList(anyText), labels: mapping(/^/, anyText) })
export type TargetGroup = ValueOf<typeof targetGroup>

/** The number of the configuration behind the list, so that a reader can pick the newest. */
export const CONFIG_HEADER = 'Shardglass-Config'

export type TargetOptions = {
  readonly cluster: string
  /** Base URLs by replica id. */
  readonly shardmasters: () => readonly string[]
  /** The latest configuration; null before the first. */
  readonly config: () => Config | null
  /** Groups that have left the configuration but still hold shards. */
  readonly leavers: () => Config['groups']
  readonly services?: () => ServiceUrls
}

export function targetsRoute(): Route<{ readonly targets: TargetOptions }> {
  return {
    method: 'GET',
    path: '/v1/targets',
    role: 'monitor',
    doc: {
      operationId: 'targets',
      summary: 'All processes of the cluster, as service discovery for Prometheus (http_sd)',
      responses: {
        200: {
          description: 'a list of targets with their labels',
          ...jsonBody(anyList(targetGroup).json),
        },
      },
    },
    handle: (_, { targets: options }) => {
      const config = String(options.config()?.num ?? -1)
      return jsonResponse(targetsOf(options), [CONFIG_HEADER, config])
    },
  }
}

/** Shardmasters, the groups that are in the configuration or hold shards, and the services. */
export function targetsOf(options: TargetOptions): readonly TargetGroup[] {
  const { cluster, shardmasters, config, leavers } = options
  const known = config()
  const inGroup = (group: string, role: string, urls: readonly string[]) =>
    idsIn(urls).map(id => target(urls[id] ?? '', { cluster, role, group, replica: String(id) }))
  const members = Object.entries({ ...leavers(), ...known?.groups }).flatMap(([group, last]) => {
    const urls = known === null ? null : placesOf(known, Number(group))
    return inGroup(group, 'shardkv', urls ?? last)
  })
  const located = options.services?.()
  const services = SERVICES.flatMap(role =>
    inGroup('0', role, located ? urlsOf(located, role) : []),
  )
  return [...inGroup('0', 'shardmaster', shardmasters()), ...members, ...services]
}

function target(url: string, labels: Readonly<Record<string, string>>): TargetGroup {
  const { host, protocol, pathname } = new URL(url)
  const __metrics_path__ = `${pathname.replace(/\/+$/, '')}/metrics`
  const scheme = protocol.slice(0, -1)
  return { targets: [host], labels: { ...labels, __metrics_path__, __scheme__: scheme } }
}
