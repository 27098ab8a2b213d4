// How long clients waited for a shard on its way. Neither side can tell alone: the giver hears late that
// the taker serves, and the taker does not know when the giver froze. So it follows from both.

import { EVENT } from '../../server/telemetry/otlp/span-model.ts'

type Told = {
  readonly events: readonly { readonly name: string; readonly atMicros: number }[]
}

/** µs from the giver's freeze until the taker served; null where one of them is not told. */
export function pauseOf(spans: readonly Told[]): number | null {
  const first = (name: string): number =>
    Math.min(...spans.flatMap(({ events }) => events.filter(of => of.name === name)).map(atOf))
  const [froze, served] = [first(EVENT.frozen), first(EVENT.installed)]
  // Clocks of two machines may differ by more than a short pause.
  return Number.isFinite(served - froze) ? Math.max(0, served - froze) : null
}

const atOf = ({ atMicros }: { readonly atMicros: number }): number => atMicros
