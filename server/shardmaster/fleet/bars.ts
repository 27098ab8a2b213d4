// A removed machine stays out from cluster version 5 on. Its id is lost with its data, so the
// registry also bars the name and the host of a machine that is decommissioned or retired. The host
// counts because its certificate is valid for any port. An admin's `admit` lifts the bar.
//
// A name or a host that an active machine has is not barred: that machine may come back with a new
// disk, and several machines may share a host.

import { parseBaseUrl } from '../config/base-url.ts'
import { urlAt } from './ports.ts'
import type { Bar, MachineRecord } from './registry.ts'

/** The bar that keeps a machine with a new id out, if any. */
export function barOn(
  machine: Bar,
  bars: readonly Bar[],
  records: Iterable<MachineRecord>,
): Bar | undefined {
  if (bars.length === 0) return undefined
  const active = [...records].filter(({ state }) => state === 'active')
  const sharing = (keyOf: (one: Bar) => string): Bar | undefined => {
    const key = keyOf(machine)
    const bar = bars.find(one => keyOf(one) === key)
    return bar && (active.some(one => keyOf(one) === key) ? undefined : bar)
  }
  return sharing(({ name }) => name.toLowerCase()) ?? sharing(hostOf)
}

/** Oldest first, and each once. */
export function withBars(bars: readonly Bar[], machines: readonly Bar[]): readonly Bar[] {
  const all = [...bars, ...machines.map(({ name, host }) => ({ name, host }))]
  return [...new Map(all.map(bar => [`${bar.name} ${bar.host}`, bar])).values()]
}

/** Equal for two spellings of a host. */
function hostOf({ host }: Bar): string {
  return parseBaseUrl(urlAt({ host, basePort: 1 }, 'agent'))?.identity ?? host
}
