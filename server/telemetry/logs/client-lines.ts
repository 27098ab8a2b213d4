// Logs that a client is refused: at most once in ten minutes for each token and reason.

import type { ClientRefusal } from '../../http/clients/client-report.ts'
import type { Log } from '../../process/log.ts'
import { RepeatFilter } from './repeat-filter.ts'

/** So many requests with unknown secrets are no typo. */
const UNKNOWN_REFUSALS_MIN = 10

/** `count` is the number of the client's refused requests since the node started. */
export function refusalLines(
  log: Log,
): (token: string, refusal: ClientRefusal, count: number) => void {
  const repeats = new RepeatFilter()
  return (token, { reason, op, address }, count) => {
    if (reason === 'unknown' && count < UNKNOWN_REFUSALS_MIN) return
    if (!repeats.admits(`${token} ${reason}`)) return
    const fields = { event: 'clientRefused', client: token, reason, op, address, count }
    log('warn', "refusing a client's requests", fields)
  }
}
