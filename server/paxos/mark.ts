// A group changes the rules by which it applies its log (base/rules.ts) with a value of the log itself.
// Builds that do not know the new rules must never start on what follows from it. So each replica first
// marks its log with the highest rules that may come: older builds refuse a record of this kind.

import type { ByteString } from '../base/bytes.ts'
import { ByteReader } from '../base/bytes.ts'
import type { StoreEntry } from '../base/store.ts'
import { rulesIn } from './batch.ts'
import type { LogRecord } from './record.ts'
import type { PeerState } from './state.ts'

/** `record`: its number, as `durable` reports it; 0 for one that was there at the start. */
export type Mark = { readonly rules: number; readonly record: number }

/** Where a store has the number of the rules that its next slot is applied by; 0 where there is none. */
export const RULES_KEY: ByteString = '!rules'

export function mark(state: PeerState, rules: number): void {
  if (rules <= state.mark.rules) return
  state.mark = { rules, record: state.effects.record({ type: 'marked', rules }) }
}

/** Durably so. */
export function isMarked({ mark: { rules, record }, durable }: PeerState, least: number): boolean {
  return rules >= least && record <= durable
}

/** Records a value of a slot; one that changes the rules comes behind the mark. Returns its number. */
export function recordValue(
  state: PeerState,
  record: Extract<LogRecord, { value: Uint8Array }>,
): number {
  mark(state, rulesIn(record.value))
  return state.effects.record(record)
}

/** Of the store that these are a part of; 0 where it is another part that says so. */
export function rulesAmong(entries: readonly StoreEntry[]): number {
  const found = entries.find(([key]) => key === RULES_KEY)
  return found === undefined ? 0 : new ByteReader(found[1]).uint()
}

/** Whether a part of another store may be taken: not before the mark for its rules is durable. */
export function mayTake(state: PeerState, entries: readonly StoreEntry[]): boolean {
  const rules = rulesAmong(entries)
  mark(state, rules)
  return isMarked(state, rules)
}
