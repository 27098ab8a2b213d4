// Log lines for administrative acts on data (http/acts.ts).

import { ACTS, type Act, type OnAct } from '../../http/acts.ts'
import type { Log } from '../../process/log.ts'
import { RepeatFilter } from './repeat-filter.ts'

/** These take many requests, so each token gets one line in ten minutes. */
const BULK_ACTS: readonly Act[] = ['restoreKeys', 'deletePrefix']

export function actLines(log: Log): OnAct {
  const repeats = new RepeatFilter()
  return (act, fields) => {
    if (BULK_ACTS.includes(act) && !repeats.admits(`${fields.actor} ${act}`)) return
    log('info', ACTS[act], { event: 'administered', act, ...fields })
  }
}
