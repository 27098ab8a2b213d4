// Records the administrative acts (../acts.ts) among a batch of calls on a keyspace.

import type { Call } from '../../shardkv/keyspaces/calls.ts'
import type { Verdict } from '../../shardkv/keyspaces/results.ts'
import type { Act } from '../acts.ts'
import type { Exchange } from '../exchange.ts'

type Batch = {
  readonly id: number
  /** As the caller gives it. */
  readonly name: string | undefined
  readonly calls: readonly Call[]
  /** Null if the batch may have run, but its reply is lost. */
  readonly verdicts: readonly Verdict[] | null
}

export function recordActs(exchange: Exchange, { id, name, calls, verdicts }: Batch): void {
  for (const [index, call] of calls.entries()) {
    const act = actOf(call)
    if (act === null || (verdicts !== null && verdicts[index] !== 'ok')) continue
    exchange.record(act, {
      keyspace: name ?? null,
      id,
      ...detailsOf(call),
      ...(verdicts === null && { outcome: 'unknown' }),
    })
  }
}

function actOf(call: Call): Act | null {
  if (call.type === 'configure') return call.creates ? 'createKeyspace' : 'setKeyspace'
  if (call.type === 'drop') return 'deleteKeyspace'
  if (call.type === 'endLoad') return 'endLoad'
  if (call.type !== 'beginLoad') return null
  return call.purpose === 'importing' ? 'beginImport' : 'beginRestore'
}

function detailsOf(call: Call): Readonly<Record<string, number>> {
  if (call.type === 'beginLoad' && call.purpose === 'restoring') return { backupAt: call.asOf }
  if (call.type !== 'configure') return {}
  const { quota, retentionMs, txnOps, requestBytes } = call
  return {
    ...(quota !== null && { quota }),
    ...(retentionMs !== null && { retentionMs }),
    ...(txnOps && { maxTxnOps: txnOps }),
    ...(requestBytes && { maxRequestBytes: requestBytes }),
  }
}
