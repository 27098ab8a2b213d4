// One unit and one precision for all durations of a trace, so that they compare at a glance.

export type DurationFormat = (micros: number) => string

type Interval = { readonly startMicros: number; readonly durationMicros: number }

/** Formats the durations of a trace that lasts `totalMicros`: in ms, or from a second on in s. */
export function durationFormat(totalMicros: number): DurationFormat {
  const [name, size] = unitOf(totalMicros)
  const decimals = name === 's' || totalMicros < 1e3 ? 3 : totalMicros < 1e5 ? 2 : 1
  const smallest = 10 ** -decimals
  return micros =>
    micros > 0 && micros / size < smallest / 2
      ? `<${smallest.toFixed(decimals)} ${name}`
      : `${(micros / size).toFixed(decimals)} ${name}`
}

/** Up to seven round values from 0 to `totalMicros`, in the unit of `durationFormat`. */
export function ticksOf(totalMicros: number): readonly { at: number; text: string }[] {
  const [name, size] = unitOf(totalMicros)
  const stepMin = Math.max(1, totalMicros / 6)
  const power = 10 ** Math.floor(Math.log10(stepMin))
  const step = power * ([1, 2, 5].find(factor => factor * power >= stepMin) ?? 10)
  return Array.from({ length: Math.floor(totalMicros / step) + 1 }, (_, index) => ({
    at: index * step,
    text: `${(index * step) / size} ${name}`,
  }))
}

/** The µs from the first start to the last end; 0 without spans. */
export function lengthOf(spans: readonly Interval[]): number {
  const end = Math.max(...spans.map(span => span.startMicros + span.durationMicros))
  return Math.max(0, end - Math.min(...spans.map(span => span.startMicros)))
}

function unitOf(totalMicros: number): readonly [name: string, micros: number] {
  return totalMicros < 1e6 ? ['ms', 1e3] : ['s', 1e6]
}
