// The metric sources for links and clocks.

import {
  type ClockOffset,
  hostnameOf,
  type LinkReport,
  type LinkState,
  type NetworkReport,
} from '../../network/links/report.ts'
import { type LINK_FAMILIES, LINK_SERIES_MAX } from './families-links.ts'
import type { Sample, SourcesOf } from './metric-sources.ts'

const FAILED: readonly LinkState[] = ['unreachable', 'relayed', 'oneWay']
const FAULTY: readonly LinkState[] = [...FAILED, 'lossy', 'slow']
const UNMEASURED: NetworkReport = { gid: 0, replica: 0, host: '', clock: null, links: [] }

type Labelled = LinkReport & Pick<Sample, 'labels'>

export function linkSources(
  report = (): NetworkReport => UNMEASURED,
): SourcesOf<keyof typeof LINK_FAMILIES> {
  const linksIn = (...states: readonly LinkState[]): readonly Labelled[] =>
    faultyLinks(report()).filter(({ state }) => states.includes(state))
  const clockSeconds = (field: keyof ClockOffset): readonly Sample[] => {
    const { host, clock } = report()
    return clock === null ? [] : [{ labels: { host }, value: clock[field] / 1000 }]
  }
  return {
    link_is_failing: () =>
      linksIn(...FAILED).map(({ labels, state }) => ({ labels: { ...labels, state }, value: 1 })),
    link_loss_ratio: () =>
      linksIn('lossy').map(({ labels, lossRatio }) => ({ labels, value: lossRatio ?? 0 })),
    link_round_trip_seconds: () =>
      linksIn('slow').map(one => ({ labels: one.labels, value: (one.roundTripMicros ?? 0) / 1e6 })),
    clock_offset_seconds: () => clockSeconds('offsetMs'),
    clock_uncertainty_seconds: () => clockSeconds('uncertaintyMs'),
  }
}

/** Both ends give a link the same labels, so that a rule can compare their reports. */
function faultyLinks(own: NetworkReport): readonly Labelled[] {
  const faulty = own.links.filter(({ state }) => FAULTY.includes(state)).slice(0, LINK_SERIES_MAX)
  return faulty.map(peer => {
    const ends = [own, peer].map(({ gid, replica }) => `${gid}/${replica}`)
    const hosts = [own.host, hostnameOf(peer.url)]
    return { ...peer, labels: { link: ends.sort().join(' '), hosts: hosts.sort().join(' and ') } }
  })
}
