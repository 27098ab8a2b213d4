// Gives a simulated cluster link reports, and the statuses and metrics that follow from them.

import type { LinkReport, NetworkReport } from '../../../server/network/links/report.ts'
import { type Peer, peersIn, selectPeers } from '../../../server/network/links/selection.ts'
import { linkSources } from '../../../server/telemetry/metrics/link-sources.ts'
import { MASTERS, type Simulated } from './simulated-nodes.ts'

export type LinkFaults = {
  link?(from: Peer, to: Peer): Partial<LinkReport> | false
  aheadMs?(node: Peer): number
}

export function simulateLinks(cluster: Simulated, faults: LinkFaults = {}): void {
  const masters = cluster.config.addresses?.[0] ?? MASTERS
  const all = peersIn({ 0: masters, ...cluster.config.groups })
  const reports = new Map(all.map(self => [self.url, reportOf(self, all, faults)]))
  cluster.source.links = async url => ({ url, report: reports.get(url) ?? null })
  for (const [url, report] of reports) {
    const status = cluster.statuses.get(url)
    if (status) status.links = report.links.filter(({ gid }) => gid === report.gid)
    const others = Object.entries(cluster.metrics.get(url) ?? {}).filter(
      ([name]) => !name.startsWith('link_'),
    )
    cluster.metrics.set(url, Object.fromEntries([...others, ...seriesOf(report)]))
  }
}

function reportOf(self: Peer, all: readonly Peer[], faults: LinkFaults): NetworkReport {
  const links = selectPeers(self, all).map(peer => ({
    ...{ ...peer, state: 'ok', relay: null, lossRatio: 0, clock: null },
    roundTripMicros: 200 + 70 * ((self.gid + peer.gid + self.replica * peer.replica) % 7),
    ...faults.link?.(self, peer),
  }))
  return { ...self, clock: { offsetMs: faults.aheadMs?.(self) ?? 0, uncertaintyMs: 2 }, links }
}

function seriesOf(report: NetworkReport) {
  return Object.entries(linkSources(() => report)).flatMap(([name, source]) =>
    source().map(({ labels, value }) => {
      const pairs = Object.entries(labels).map(([label, text]) => `${label}="${text}"`)
      return [`${name}{${pairs.join(',')}}`, value]
    }),
  )
}
