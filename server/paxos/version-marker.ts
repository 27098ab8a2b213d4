// The version marker: a log record that keeps older releases from starting on newer data.
//
// A group changes its cluster version (base/rules.ts) through a value in its log. Before a replica
// stores such a value, it writes a marker with that version, and a release that does not support
// the version refuses to start on the log.

import type { ByteString } from '../base/bytes.ts'
import { ByteReader } from '../base/bytes.ts'
import type { StoreEntry } from '../base/store.ts'
import { versionIn } from './batch.ts'
import type { LogRecord } from './record.ts'
import type { PeerState } from './state.ts'

/**
 * The latest marker. `rules` is its cluster version. `record` is its record number, which shows
 * whether it is durable yet; 0 if the marker was read at startup.
 */
export type VersionMarker = { readonly rules: number; readonly record: number }

/** The store key of the cluster version that applies to the next slot. Absent at version 0. */
export const RULES_KEY: ByteString = '!rules'

export function writeMarker(state: PeerState, rules: number): void {
  if (rules <= state.marker.rules) return
  state.marker = { rules, record: state.effects.record({ type: 'marked', rules }) }
}

/** Whether a marker for version `least` or higher is durable. */
export function isMarkerDurable(
  { marker: { rules, record }, durable }: PeerState,
  least: number,
): boolean {
  return rules >= least && record <= durable
}

/** Records a slot's value, after a marker if it raises the version. Returns the record number. */
export function recordValue(
  state: PeerState,
  record: Extract<LogRecord, { value: Uint8Array }>,
): number {
  writeMarker(state, versionIn(record.value))
  // This record's watermark must not make the next restart take unconfirmed entries as decided.
  if (state.unconfirmed > 0) state.effects.record({ type: 'installed', slot: state.unconfirmed })
  state.unconfirmed = 0
  return state.effects.record(record)
}

/** The cluster version in a snapshot chunk; 0 if the chunk does not contain `RULES_KEY`. */
export function versionInChunk(entries: readonly StoreEntry[]): number {
  const found = entries.find(([key]) => key === RULES_KEY)
  return found === undefined ? 0 : new ByteReader(found[1]).uint()
}

/** Writes the marker that a snapshot chunk needs, and returns whether that marker is durable. */
export function ensureMarkerFor(state: PeerState, entries: readonly StoreEntry[]): boolean {
  const rules = versionInChunk(entries)
  writeMarker(state, rules)
  return isMarkerDurable(state, rules)
}
