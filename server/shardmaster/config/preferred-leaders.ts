// Which replica should lead each group, so that leaders are spread evenly over the machines. Every
// node computes the same result from the same addresses. A machine is the host of a base URL.

import type { Config } from './config.ts'

/** Gid → the id of the preferred leader. Omits groups whose replicas all share one machine. */
export function preferredLeaders(groups: Config['groups']): ReadonlyMap<number, number> {
  const leadersOn = new Map<string, number>()
  const preferred = new Map<number, number>()
  // Objects list integer keys in ascending order, so a new group with a higher gid changes no other
  // group's leader.
  for (const [gid, urls] of Object.entries(groups)) {
    const replicas = urls.flatMap((url, id) => {
      if (!URL.canParse(url)) return []
      const host = new URL(url).hostname
      return [{ id, host, leaders: leadersOn.get(host) ?? 0 }]
    })
    const [best] = replicas.sort((one, other) => one.leaders - other.leaders || one.id - other.id)
    if (best === undefined) continue
    leadersOn.set(best.host, best.leaders + 1)
    if (replicas.some(({ host }) => host !== best.host)) preferred.set(Number(gid), best.id)
  }
  return preferred
}
