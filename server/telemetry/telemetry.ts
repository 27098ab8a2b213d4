// Passes a replica's events to the sinks that make metrics, spans and log lines, in order. An
// exception in a sink is a bug, and ends the process like any other.

import type { Event, Now } from '../base/contract.ts'

/** Receives the events and the time of one step. It runs between steps, so it must be fast. */
export type EventSink = (events: readonly Event[], now: Now) => void

/** Combines several sinks into one. */
export function fanOut(sinks: readonly EventSink[]): EventSink {
  const [only] = sinks
  if (sinks.length === 1 && only !== undefined) return only
  return (events, now) => {
    for (const sink of sinks) sink(events, now)
  }
}
