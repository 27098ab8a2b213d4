// How much of each machine's CPU, memory and disk is in use. The figures come from the scrapes of
// its nodes, so they need neither an agent nor the shardmasters.

import type { Scrape } from './scrape.ts'

export type Resource = 'cpu' | 'memory' | 'disk'
/** The shares of CPU, memory and disk, from 0 to 1; null if unknown. Stored, so only append. */
export type UsageRow = (number | null)[]
export type UsagePoint = Readonly<Record<Resource, number | null>> & { readonly at: number }

/** What one node reports. CPU needs an earlier scrape of the same process. */
export function usageOf({ cpu, memory, disk }: Scrape, before: Scrape | undefined): UsageRow {
  const earlier = before?.cpu.capacity ? before.cpu : cpu
  return [
    share(cpu.used - earlier.used, cpu.capacity - earlier.capacity),
    share(memory.used, memory.capacity),
    disk && share(disk.size - disk.free, disk.size),
  ]
}

/** The highest share of each resource: of a machine's nodes, or over time. */
export function peakUsage(
  entries: readonly (readonly [machine: string, row: UsageRow])[],
): Record<string, UsageRow> {
  const peaks = new Map<string, UsageRow>()
  for (const [machine, row] of entries) {
    const peak = peaks.get(machine) ?? [...row]
    for (const [index, value] of row.entries())
      if (value !== null) peak[index] = Math.max(value, peak[index] ?? 0)
    peaks.set(machine, peak)
  }
  return Object.fromEntries(peaks)
}

export function usagePoint(at: number, row: UsageRow | undefined): UsagePoint {
  return { at, cpu: row?.[0] ?? null, memory: row?.[1] ?? null, disk: row?.[2] ?? null }
}

function share(used: number, capacity: number): number | null {
  return capacity > 0 && used >= 0 ? Math.min(1, Math.round((1000 * used) / capacity) / 1000) : null
}
