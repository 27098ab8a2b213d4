// Runs a transaction as etcd does. All comparisons, nested ones too, see the state before it. The
// store has no rollback, so everything that can fail is checked before the first write.
//
// A read that exceeds its page ends with a cursor, and the front fetches the rest from the history.
// From cluster version 7 on, that cursor names the read's place among the transaction's writes, and
// deletes that exceed the step follow in slices, within the same revision. Below that version a read
// between two writes to its keys must fit into a page, and only a lone delete is sliced.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { Budget, sliceBudget, WRITE_COST } from './budget.ts'
import {
  type Compare,
  type Delete,
  isInSpan,
  type Op,
  overlap,
  type Progress,
  type Put,
  type Scan,
  type Span,
  scanOf,
  spanOfKey,
  type Txn,
} from './calls.ts'
import { Comparer, holdsAtOnce, noProgress } from './compares.ts'
import { deleteSlice, keysIn } from './deletion.ts'
import { type Editor, leaseOf, type View } from './editor.ts'
import { failed, type QueuedDelete, revisionFailure } from './header.ts'
import { changeAt, liveIndexOf, loggedPassOf, scanAt } from './history.ts'
import type { Failure, Outcome, Page, Result } from './results.ts'
import { NO_VALUE } from './rows.ts'

/** An operation on the chosen path, with what the checks have found out about it. */
type Step = {
  readonly op: Exclude<Op, Txn>
  readonly span: Span
  /** A put's value. */
  value: Uint8Array
  /** A delete's keys, as of before the transaction; null if they are left to later slices. */
  keys: readonly ByteString[] | null
  /** Below cluster version 7: its read follows a write to its keys. */
  seesWrite: boolean
  /** Its read is followed by such a write too. */
  isEnclosed: boolean
}
type Branch = { readonly isMet: boolean; readonly parts: readonly (Step | Branch)[] }

/** The work of the operations as a multiple of `keyspaceWork`. It fits a request of the greatest limits. */
const OPERATIONS_WORK = 1.25
/** The spans of the deletes that wait for their slices. Each slice writes them again. */
const QUEUED_BYTES_MAX = 256 * 1024
/** The changes that those deletes share equally: half of what a position can name. */
const RESERVED_CHANGES = 2 ** 31

/** `editor` is null if the transaction has no write. `total` gets the cost of the work done. */
export function runTxn(
  view: View,
  editor: Editor | null,
  txn: Txn & { readonly progress?: Progress | undefined },
  total: Budget,
): Result {
  const run = new TxnRun(view, editor)
  const result = run.result(txn, txn.progress)
  total.charge(run.spent)
  return result
}

class TxnRun {
  private readonly compares: Budget
  private readonly checks: Budget
  private readonly pages: Budget
  private readonly view: View
  private readonly editor: Editor | null
  private readonly steps: Step[] = []
  /** The keys that the transaction has put so far. */
  private readonly written: ByteString[] = []
  /** The number of deletes that are left to later slices, and those that have been reached. */
  private sliced = 0
  private readonly queued: QueuedDelete[] = []
  /** Some comparison has no result yet, so the chosen path means nothing. */
  private isUndecided = false

  constructor(view: View, editor: Editor | null) {
    const { keyspaceWork, slicesTxns } = view.rules
    this.view = view
    this.editor = editor
    this.compares = new Budget(keyspaceWork)
    this.checks = slicesTxns ? new Budget(OPERATIONS_WORK * keyspaceWork) : this.compares
    this.pages = sliceBudget(view.rules, editor === null)
  }

  get spent(): number {
    const { compares, checks, pages } = this
    return (compares === checks ? 0 : compares.spent) + checks.spent + pages.spent
  }

  result(txn: Txn, progress: Progress | undefined): Result {
    const { view, editor } = this
    const { header } = view
    const { revision, keys } = header
    const comparer = progress && new Comparer(view, txn, progress, this.compares)
    const branch = this.choose(txn, comparer)
    if (this.isUndecided && view.rules.slicesTxns) {
      const reached = comparer?.progress ?? noProgress(view)
      return { type: 'done', revision, isDeleting: false, outcome: null, progress: reached }
    }
    const [first, second] = this.steps
    const isLone = first?.op.type === 'delete' && second === undefined
    const failure = this.checks.isSpent ? 'tooMuchWork' : this.check(isLone)
    if (failure !== null) return failed(header, failure)
    assert(!this.isUndecided, 'a transaction runs only once its comparisons are decided')
    const outcome = this.runBranch(branch, isLone)
    if (this.sliced > 0) editor?.suspend(this.queued, keys)
    else editor?.commit()
    const isDeleting = editor !== null && header.deletion !== null
    return { type: 'done', revision: header.revision, isDeleting, outcome }
  }

  private choose(txn: Txn, comparer: Comparer | undefined): Branch {
    const isMet = txn.compares.every(compare => this.holds(compare, comparer))
    const parts = (isMet ? txn.success : txn.failure).map(op => {
      if (op.type === 'txn') return this.choose(op, comparer)
      const span = op.type === 'put' ? spanOfKey(op.key) : op
      const step = { op, span, value: NO_VALUE, keys: [], seesWrite: false, isEnclosed: false }
      this.checks.charge(1 + WRITE_COST)
      this.steps.push(step)
      return step
    })
    return { isMet, parts }
  }

  private holds(compare: Compare, comparer: Comparer | undefined): boolean {
    const holds = comparer
      ? comparer.holds(compare)
      : holdsAtOnce(this.view, compare, this.compares)
    this.isUndecided ||= holds === null
    return holds === true
  }

  /** The order of these checks is etcd's, and decides which error a transaction gets. */
  private check(isLone: boolean): Failure | null {
    const { steps } = this
    for (const step of steps) {
      const failure = step.op.type === 'put' ? this.checkPut(step.op, step) : null
      if (failure !== null) return failure
    }
    for (const { op } of steps) {
      const failure = op.type === 'scan' ? this.checkScan(op) : null
      if (failure !== null) return failure
    }
    if (this.editor === null || isLone) return null
    if (this.view.rules.slicesTxns) return this.planDeletes()
    for (const step of steps) {
      if (step.op.type === 'delete')
        step.keys = keysIn(this.view.rows, step.op, 0n, this.checks).keys
      if (this.checks.isSpent) return 'tooMuchWork'
    }
    return this.checkEnclosed()
  }

  /** Finds the keys of the deletes that fit into this step. All from the first other one are sliced. */
  private planDeletes(): Failure | null {
    const { rows, header, rules } = this.view
    const budget = new Budget(
      Math.max(rules.keyspaceWork - this.checks.spent, rules.keyspaceWork / 4),
    )
    const sliced: Span[] = []
    let failure: Failure | null = null
    for (const step of this.steps) {
      const { op } = step
      // A slice would delete this key, although the put comes later. etcd refuses most such pairs.
      if (op.type === 'put' && sliced.some(span => isInSpan(op.key, span))) failure = 'tooMuchWork'
      if (op.type !== 'delete') continue
      const found = sliced.length === 0 ? keysIn(rows, op, 0n, budget) : null
      step.keys = found?.next === null ? found.keys : null
      if (step.keys === null) sliced.push(op)
    }
    this.checks.charge(budget.spent)
    this.sliced = sliced.length
    const bytes = sliced.reduce((sum, { from, to }) => sum + from.length + to.length, 0)
    const reserved = sliced.length * (header.keys + this.steps.length)
    return bytes > QUEUED_BYTES_MAX || reserved > RESERVED_CHANGES ? 'tooMuchWork' : failure
  }

  private checkPut(put: Put, step: Step): Failure | null {
    const { rows } = this.view
    const keeps = put.value === null || put.lease === null
    const index = keeps ? liveIndexOf(rows, put.key) : null
    if (keeps && index === null) return 'keyNotFound'
    if (put.lease && leaseOf(rows, put.lease) === null) return 'leaseNotFound'
    step.value = put.value ?? (index && changeAt(rows, index.position)?.value) ?? NO_VALUE
    this.checks.charge(0, put.key.length + step.value.length)
    return this.checks.isSpent ? 'tooMuchWork' : null
  }

  private checkScan({ revision, cursor }: Scan): Failure | null {
    const { header } = this.view
    if (revision === 0) return null
    if (cursor === null) return revisionFailure(header, revision, header.compacted)
    // A read amid a revision needs what that revision has replaced, which its sweep deletes.
    const isAmid = cursor.end?.revision === revision
    return revisionFailure(header, revision, header.sweptTo + Number(isAmid))
  }

  private checkEnclosed(): Failure | null {
    const { rows, header, rules } = this.view
    const budget = sliceBudget(rules)
    for (const [index, step] of this.steps.entries()) {
      const read = readOf(step)
      if (read === null || read.revision > 0) continue
      const isWrite = ({ op, span }: Step): boolean => op.type !== 'scan' && overlap(span, read)
      const earlier = this.steps.slice(0, index).filter(isWrite)
      step.seesWrite = earlier.length > 0
      step.isEnclosed = step.seesWrite && this.steps.slice(index).some(isWrite)
      if (!step.isEnclosed) continue
      for (const { span, value } of earlier) budget.charge(2, span.from.length + value.length)
      // The writes may move a limit's end anywhere, so the whole span counts.
      scanAt(rows, { ...scanOf(read), hasValues: read.hasValues }, header.revision, budget)
      if (budget.isSpent) break
    }
    this.checks.charge(2 * budget.spent)
    return budget.isSpent ? 'tooMuchWork' : null
  }

  private runBranch({ isMet, parts }: Branch, isLone: boolean): Outcome {
    const outcomes = parts.map(part =>
      'parts' in part ? this.runBranch(part, isLone) : this.runStep(part, isLone),
    )
    return { type: 'txn', isMet, outcomes }
  }

  private runStep(step: Step, isLone: boolean): Outcome {
    const { op } = step
    const { editor } = this
    const page = this.read(step)
    if (op.type === 'scan') return { type: 'op', revision: this.revision, page, deleted: 0 }
    assert(editor !== null, 'only a logged transaction writes')
    if (op.type === 'put') {
      editor.put(op.key, step.value, op.lease)
      this.written.push(op.key)
      return { type: 'op', revision: this.revision, page, deleted: 0 }
    }
    if (step.keys === null) {
      const unread = this.unreadPage(op)
      this.queued.push(editor.reserve(op, Math.floor(RESERVED_CHANGES / this.sliced)))
      return { type: 'op', revision: this.revision, page: page ?? unread, deleted: 0 }
    }
    const deleted = isLone ? this.deleteAlone(op, editor) : this.delete(op, step.keys, editor)
    const { revision } = this
    const counted = this.sliced > 0 ? { revision, entries: [], count: deleted, next: null } : null
    return { type: 'op', revision, page: page ?? counted, deleted }
  }

  private get revision(): number {
    return this.editor?.revision ?? this.view.header.revision
  }

  private read(step: Step): Page | null {
    const { rows, header, rules } = this.view
    const scan = readOf(step)
    if (scan === null) return null
    if (rules.slicesTxns && scan.revision <= 0 && this.editor?.changes) {
      const page = this.unreadPage(scan)
      // The keys of queued deletes are still there.
      if (this.queued.length > 0) return page
      return this.readPage({ ...scan, cursor: page.next }, page.revision)
    }
    const current = step.seesWrite ? this.revision : header.revision
    const revision = scan.revision > 0 ? scan.revision : current
    if (!step.isEnclosed) return this.readPage(scan, revision)
    return scanAt(rows, scan, revision, new Budget(Number.POSITIVE_INFINITY))
  }

  /** Every replica reads a logged page, so all but a short scan is left to the leader. */
  private readPage(scan: Scan, revision: number): Page {
    const { view, pages } = this
    const { rows, rules, segments } = view
    if (this.editor === null && segments) return segments.scan(view, scan, revision, pages)
    const pass = this.editor !== null && rules.slicesTxns ? loggedPassOf(rules) : undefined
    return scanAt(rows, scan, revision, pages, pass)
  }

  /** A page that leaves all of the span to the front, as of this place in the transaction. */
  private unreadPage({ from }: Span): Page {
    const sub = this.editor?.changes ?? 0
    const end = { revision: this.view.header.revision + 1, sub }
    const revision = sub > 0 ? end.revision : this.view.header.revision
    return { revision, entries: [], count: 0, next: { key: from, hop: null, end } }
  }

  private delete(span: Span, keys: readonly ByteString[], editor: Editor): number {
    const added = this.written.filter(key => isInSpan(key, span))
    const all = added.length === 0 ? keys : [...keys, ...added].sort()
    return all.filter(key => editor.delete(key)).length
  }

  /** A delete without other operations may have any size: what is left of it follows in slices. */
  private deleteAlone({ from, to }: Delete, editor: Editor): number {
    const { header } = editor
    const { keys } = header
    const budget = sliceBudget(editor.rules)
    header.deletion = { from, to, lease: 0n, sub: 0 }
    deleteSlice(editor, budget)
    this.checks.charge(budget.spent)
    return keys - header.keys
  }
}

/** What the step reads: a scan, or the keys that a write is about to replace. */
function readOf({ op, span }: Step): Scan | null {
  if (op.type === 'scan') return op
  return op.wantsPrevious ? scanOf(span) : null
}
