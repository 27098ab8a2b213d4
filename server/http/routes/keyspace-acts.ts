// Records the administrative acts among a batch of calls on a keyspace. Reads and writes of its keys
// are none, whatever the token.

import { DONE, REFUSED } from '../../process/act-line.ts'
import type { Call } from '../../shardkv/keyspaces/calls.ts'
import type { Verdict } from '../../shardkv/keyspaces/results.ts'
import { withFields } from '../acts/catalog.ts'
import type { Act } from '../acts/recorder.ts'
import type { Exchange } from '../exchange.ts'

type Batch = {
  readonly id: number
  /** As the caller gives it. */
  readonly name: string | undefined
  readonly calls: readonly Call[]
  /** Null before the batch runs, and if it has failed as a whole. */
  readonly verdicts: readonly Verdict[] | null
}

export function recordActs(exchange: Exchange, batch: Batch): void {
  for (const [index, call] of batch.calls.entries()) {
    const act = actOf(call, batch)
    const verdict = batch.verdicts?.[index] ?? 'ok'
    if (act === null) continue
    exchange.record(verdict === 'ok' ? act : { ...act, result: REFUSED + verdict })
  }
}

function actOf(call: Call, { id, name }: Batch): Act | null {
  const text = (what: string, fields: object = {}): string =>
    withFields(what, { name, id, ...fields })
  // The first and the last step of a load share an entry.
  const load = { isBulk: true, subject: `load ${id}` }
  switch (call.type) {
    case 'configure': {
      const { quota, retentionMs, txnOps, requestBytes } = call
      const what = call.creates ? 'create a keyspace' : 'change the settings of a keyspace'
      return { what: text(what, { quota, retentionMs, txnOps, requestBytes }) }
    }
    case 'drop':
      return { what: text('delete a keyspace') }
    case 'compact':
      return { what: text('compact a keyspace', { revision: call.revision }) }
    case 'snapshot':
      return { what: text('take a snapshot of a keyspace'), isBulk: true }
    case 'beginLoad': {
      const what = call.purpose === 'importing' ? 'import into a keyspace' : 'restore a keyspace'
      return { ...load, what: text(what, { replaces: call.replaces, backupAt: call.asOf || null }) }
    }
    case 'endLoad':
      return { ...load, what: text('finish loading a keyspace'), result: DONE }
    default:
      return null
  }
}
