// Logs that a client is refused, rejected or dropped: at most once in ten minutes for each token and reason.

import type { ClientRefusal } from '../../http/clients/client-report.ts'
import type { ClientTable } from '../../http/clients/client-table.ts'
import { ENDINGS } from '../../http/clients/endings.ts'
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

/** Logs the failures that a client causes. Faults of the cluster have lines of their own. */
export function failureLines(log: Log): ClientTable['onFailure'] {
  const repeats = new RepeatFilter()
  return (token, cause, client) => {
    const [kind, text] = ENDINGS[cause]
    const isDue = kind === 'dropped' || (kind === 'rejected' && client.keepsFailing)
    if (!isDue || !repeats.admits(`${token} ${cause}`)) return
    const fields = { client: token, cause, op: client.lastFailure?.op ?? 'other' }
    if (kind === 'dropped') log('warn', text, { event: 'clientDropped', ...fields })
    else
      log('warn', `rejecting a client's requests: ${text}`, { event: 'clientRejected', ...fields })
  }
}
