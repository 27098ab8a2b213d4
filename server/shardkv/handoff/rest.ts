// How long work that nobody waits for leaves the processors to clients.

import { REST_MS_MAX, REST_SHARE } from '../../base/limits.ts'

/** After a step that took so long. */
export function restMicros(tookMicros: number): number {
  return Math.min(REST_SHARE * tookMicros, REST_MS_MAX * 1_000)
}
