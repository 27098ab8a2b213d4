// Runs a batch of calls on one keyspace, until the step has done enough. The calls that are left get
// `again`, and the front sends them in its next batch.

import { assert, unreachable } from '../../base/assert.ts'
import { ByteWriter } from '../../base/bytes.ts'
import { type Budget, sliceBudget, WRITE_COST } from './budget.ts'
import { addsData, type Call, scanOf } from './calls.ts'
import type { Editor, View } from './editor.ts'
import {
  failed,
  type Header,
  initialHeader,
  initialHistory,
  revisionFailure,
  setRetention,
  skipTo,
  statusOf,
} from './header.ts'
import { countDeleted, folderOf, scanAt } from './history.ts'
import { guardFailure } from './lease-guard.ts'
import { deferRenewal, grant, listLeases, readLease, renew, revoke } from './leases.ts'
import { runLoad, servesRenewals } from './load.ts'
import { pastOf } from './past.ts'
import { readChanges } from './quiet-spans.ts'
import { type Result, resultForm, VERDICTS, verdictOf } from './results.ts'
import { EVERYTHING } from './rows.ts'
import { snapshotPage } from './snapshot.ts'
import { runTxn } from './txn.ts'

/** With this much in its reply a batch ends, since a session has to keep that reply. */
const REPLY_BYTES = 1024 * 1024
export const AGAIN: Result = { type: 'again' }
/** The calls that run during a load. Watchers wait for its end in `changes`. */
const DURING_LOAD = new Set<Call['type']>([
  ...(['beginLoad', 'load', 'endLoad', 'allKeys', 'allLeases'] as const),
  ...(['status', 'changes', 'configure', 'drop'] as const),
])

/** Returns the results in `resultsForm`. The first call runs unless the budget is spent already. */
export function runBatch(
  calls: readonly Call[],
  budget: Budget,
  run: (call: Call) => Result,
): Uint8Array {
  const writer = new ByteWriter().uint(calls.length)
  const verdicts = calls.map(call => {
    const result = budget.isSpent || writer.size > REPLY_BYTES ? AGAIN : run(call)
    resultForm.write(writer, result)
    return verdictOf(result)
  })
  for (const verdict of verdicts) writer.u8(VERDICTS.indexOf(verdict))
  return writer.doneUnpooled()
}

/** `servedSince` is as in leases.ts. */
export function runRead(view: View, call: Call, servedSince: number, total: Budget): Result {
  const { header } = view
  if (!header.exists) return failed(header, 'missing')
  const refusal = loadRefusal(view, call)
  if (refusal !== null) return refusal
  if (call.type === 'txn') return runTxn(view, null, call, total)
  const budget = sliceBudget(view.rules, call.type === 'snapshot')
  const result = readPage(view, call, servedSince, budget)
  total.charge(1 + budget.spent)
  return result
}

function readPage(view: View, call: Call, servedSince: number, budget: Budget): Result {
  switch (call.type) {
    case 'status':
      return readStatus(view, call.deletedAt)
    case 'changes':
      return readChanges(view, call, budget)
    case 'past':
      return pastOf(view.rows, view.header, call, budget)
    case 'folder':
      return folderOf(view.rows, view.header, call, budget)
    case 'snapshot':
      return snapshotPage(view, call, budget)
    case 'lease':
      return readLease(view, call, servedSince, budget)
    case 'renew':
      return deferRenewal(view, call.lease)
    case 'leases':
    case 'allLeases':
      return listLeases(view, call, budget)
    case 'allKeys': {
      const { revision, load } = view.header
      const scan = { ...scanOf(EVERYTHING), cursor: call.cursor }
      const page = scanAt(view.rows, scan, Math.max(revision, load?.highest ?? 0), budget)
      const outcome = { type: 'op', revision, page, deleted: 0 } as const
      return { type: 'done', revision, isDeleting: false, outcome }
    }
    default:
      return failed(view.header, 'malformed')
  }
}

function readStatus({ rows, header, rules }: View, deletedAt: number | undefined): Result {
  const status = { type: 'status', ...statusOf(header, rules) } as const
  if (deletedAt === undefined) return status
  const failure = header.load?.purpose ?? revisionFailure(header, deletedAt, header.sweptTo)
  if (failure !== null) return failed(header, failure)
  return { ...status, deleted: countDeleted(rows, deletedAt) }
}

export function runWrite(editor: Editor, call: Call, total: Budget): Result {
  const { header } = editor
  const creates = call.type === 'configure' && call.creates
  if (!header.exists && !creates) return failed(header, 'missing')
  const refusal = loadRefusal(editor, call)
  if (refusal !== null) return refusal
  if (mustWait(header, call)) return AGAIN
  const denial = guardFailure(editor, call, total)
  if (denial !== null) return failed(header, denial)
  if (header.bytes >= header.quota && addsData(call)) return failed(header, 'noSpace')
  const { revision } = header
  const result = write(editor, call, total)
  editor.countBytes()
  assert(result.type !== 'failed' || header.revision === revision, 'a failed call changes nothing')
  return result
}

function write(editor: Editor, call: Call, total: Budget): Result {
  const { header } = editor
  if (call.type === 'txn') return runTxn(editor, editor, call, total)
  total.charge(1 + WRITE_COST)
  switch (call.type) {
    case 'grant':
      return grant(editor, call.lease, call.seconds)
    case 'renew':
      return renew(editor, call.lease)
    case 'revoke':
      return revoke(editor, call.lease, total)
    case 'compact': {
      const failure = revisionFailure(header, call.revision, header.compacted + 1)
      if (failure !== null) return failed(header, failure)
      header.compacted = call.revision
      return done(header)
    }
    case 'configure':
      // A keyspace of this name may have been dropped under an earlier cluster version.
      if (!header.exists) header.history = initialHistory(editor.rules)
      header.exists = true
      header.name = call.name || header.name
      header.quota = call.quota ?? header.quota
      header.txnOps = call.txnOps ?? header.txnOps
      header.requestBytes = call.requestBytes ?? header.requestBytes
      if (call.retentionMs !== null) setRetention(header, call.retentionMs, editor.time)
      return done(header)
    case 'drop':
      drop(editor)
      return done(header)
    case 'beginLoad':
    case 'load':
    case 'endLoad':
      return runLoad(editor, call, total)
    case 'status':
    case 'changes':
    case 'lease':
    case 'leases':
    case 'folder':
    case 'snapshot':
    case 'past':
    case 'allKeys':
    case 'allLeases':
      return failed(header, 'malformed')
    default:
      return unreachable(call)
  }
}

function loadRefusal(view: View, call: Call): Result | null {
  const { load } = view.header
  if (load === null || DURING_LOAD.has(call.type)) return null
  return call.type === 'renew' && servesRenewals(view) ? null : failed(view.header, load.purpose)
}

/** Renewals pass a large delete, and the wipe of a load, which keeps their leases. */
function mustWait({ wipeFrom, deletion, load }: Header, call: Call): boolean {
  if (call.type === 'renew') return wipeFrom !== null && load === null
  return wipeFrom !== null || deletion !== null
}

/** Keeps the revision, so that a keyspace of the same name never repeats one. */
function drop({ header, rules }: Editor): void {
  skipTo(header, 0)
  const { revision, floor, lastKept, resumed, bytes } = header
  const kept = { revision, floor, lastKept, resumed, bytes, compacted: revision, sweptTo: revision }
  Object.assign(header, initialHeader(0, rules), kept, { exists: false, wipeFrom: '' })
}

function done({ revision }: Header): Result {
  return { type: 'done', revision, isDeleting: false, outcome: null }
}
