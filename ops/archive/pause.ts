// Computes how long a shard was unavailable during a handoff. That needs the spans of both groups:
// the source learns late that the destination serves, and the destination does not know when the
// source froze the shard.

import { EVENT } from '../../server/telemetry/otlp/span-model.ts'

type WithEvents = {
  readonly events: readonly { readonly name: string; readonly atMicros: number }[]
}

/** µs from the source's freeze to the destination's install; null if either event is missing. */
export function pauseOf(spans: readonly WithEvents[]): number | null {
  const first = (name: string): number =>
    Math.min(
      ...spans.flatMap(({ events }) => events.filter(event => event.name === name)).map(atOf),
    )
  const [froze, served] = [first(EVENT.frozen), first(EVENT.installed)]
  // The two machines' clocks may differ by more than the pause, which would make it negative.
  return Number.isFinite(served - froze) ? Math.max(0, served - froze) : null
}

const atOf = ({ atMicros }: { readonly atMicros: number }): number => atMicros
