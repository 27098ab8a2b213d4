// Ties a confirmation to the preview that it came with. The form carries a digest of what was shown,
// and the action plans again and compares. No dashboard keeps state, so any of them can check it.

import { createHash } from 'node:crypto'
import { fieldsOf } from './change-form.ts'
import type { Preview } from './preview.ts'

export const SHOWN_FIELD = 'shown'

/** The value of `SHOWN_FIELD` for these effects. */
export function digestOf(effects: unknown): string {
  return createHash('sha256').update(JSON.stringify(effects)).digest('hex').slice(0, 32)
}

/** What a plan does. Sizes and forecasts are left out, since every write changes them. */
export function effectsOf({ wish, moves, danger }: Preview): unknown {
  const routes = moves.map(({ shard, from, to }) => `${shard} ${from} ${to}`)
  return [fieldsOf(wish), routes.sort(), danger]
}

/** Whether the form confirms other effects. */
export function isOutdated(form: URLSearchParams, effects: unknown): boolean {
  return form.has(SHOWN_FIELD) && form.get(SHOWN_FIELD) !== digestOf(effects)
}
