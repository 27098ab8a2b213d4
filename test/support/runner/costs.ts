// Reports where the time of a run went. Time never fails a run: the machine may be slow or busy.

import type { Tier } from './plan.ts'

export type Time = { readonly name: string; readonly seconds: number }
export type Cost = Time & { readonly tier: Tier; readonly cpuSeconds: number }

const FILE_SECONDS_MAX: Readonly<Record<Tier, number>> = { quick: 10, ci: 45, story: 90, long: 900 }
const PART_SECONDS_MAX = 1_800
const SLOWEST_SHOWN = 10

export function costReport(files: readonly Cost[], stages: readonly Time[]): string[] {
  const sorted = files.toSorted((a, b) => b.seconds - a.seconds)
  const slowest = files.length > SLOWEST_SHOWN ? sorted.slice(0, SLOWEST_SHOWN) : []
  const tooSlow = sorted.filter(({ tier, seconds }) => seconds > FILE_SECONDS_MAX[tier])
  const tooLong = stages.filter(({ seconds }) => seconds > PART_SECONDS_MAX)
  return [
    ...slowest.filter(file => !tooSlow.includes(file)).map(file => `slow: ${describe(file)}`),
    ...tooSlow.map(file => `too slow for the ${file.tier} tier: ${describe(file)}`),
    ...tooLong.map(({ name }) => `too long for one part: ${name}`),
    stages.map(({ name, seconds }) => `${name}: ${Math.round(seconds)} s`).join(', '),
  ]
}

function describe({ name, seconds, cpuSeconds }: Cost): string {
  return `${name} (${Math.round(seconds)} s, ${Math.round(cpuSeconds)} s of CPU)`
}
