// Runs a transaction as etcd does. All comparisons, nested ones too, see the state before it. The
// store has no rollback, so everything that can fail is checked before the first write.
//
// A read that exceeds its page ends with a cursor, and the front fetches the rest from the history.
// That needs a revision with the state that the read saw. A read between two writes to its keys has
// none, and so must fit into a page.

import { assert, unreachable } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { Budget, sliceBudget, WRITE_COST } from './budget.ts'
import {
  type Compare,
  type Delete,
  isInSpan,
  type Op,
  type Put,
  type Scan,
  type Span,
  scanOf,
  spanOfKey,
  type Txn,
} from './calls.ts'
import { type Editor, keysIn, leaseOf, type View } from './editor.ts'
import { failed, revisionFailure } from './header.ts'
import { changeAt, indexOf, NO_VALUE, scanAt } from './history.ts'
import type { Entry, Failure, Outcome, Page, Result } from './results.ts'

/** An operation on the chosen path, with what the checks have found out about it. */
type Step = {
  readonly op: Exclude<Op, Txn>
  readonly span: Span
  /** A put's value. */
  value: Uint8Array
  /** A delete's keys, as of before the transaction. */
  keys: readonly ByteString[]
  /** Its read follows a write to its keys. */
  seesWrite: boolean
  /** Its read is followed by such a write too. */
  isEnclosed: boolean
}
type Branch = { readonly isMet: boolean; readonly parts: readonly (Step | Branch)[] }

const ABSENT = { createRevision: 0, modRevision: 0, version: 0, lease: 0n, value: NO_VALUE }

/** `editor` is null if the transaction has no write. `total` gets the cost of the work done. */
export function runTxn(view: View, editor: Editor | null, txn: Txn, total: Budget): Result {
  const run = new TxnRun(view, editor)
  const result = run.result(txn)
  total.charge(run.checks.spent + run.pages.spent)
  return result
}

class TxnRun {
  readonly checks: Budget
  readonly pages: Budget
  private readonly view: View
  private readonly editor: Editor | null
  private readonly steps: Step[] = []
  /** The keys that the transaction has put so far. */
  private readonly written: ByteString[] = []

  constructor(view: View, editor: Editor | null) {
    this.view = view
    this.editor = editor
    this.checks = new Budget(view.rules.keyspaceWork)
    this.pages = sliceBudget(view.rules)
  }

  result(txn: Txn): Result {
    const { header } = this.view
    const branch = this.choose(txn)
    const [first, second] = this.steps
    const isLone = first?.op.type === 'delete' && second === undefined
    const failure = this.checks.isSpent ? 'tooMuchWork' : this.check(isLone)
    if (failure !== null) return failed(header, failure)
    const outcome = this.runBranch(branch, isLone)
    this.editor?.commit()
    const isDeleting = this.editor !== null && header.deletion !== null
    return { type: 'done', revision: header.revision, isDeleting, outcome }
  }

  private choose(txn: Txn): Branch {
    const isMet = txn.compares.every(compare => this.holds(compare))
    const parts = (isMet ? txn.success : txn.failure).map(op => {
      if (op.type === 'txn') return this.choose(op)
      const span = op.type === 'put' ? spanOfKey(op.key) : op
      const step = { op, span, value: NO_VALUE, keys: [], seesWrite: false, isEnclosed: false }
      this.checks.charge(1 + WRITE_COST)
      this.steps.push(step)
      return step
    })
    return { isMet, parts }
  }

  /** The result means nothing if the budget is spent afterwards. */
  private holds(compare: Compare): boolean {
    const { rows, header } = this.view
    const hasValues = compare.target === 'value'
    this.checks.charge(1)
    if (this.checks.isSpent) return false
    const scan = { ...scanOf(compare), hasValues }
    const { entries } = scanAt(rows, scan, header.revision, this.checks)
    if (entries.length === 0) return !hasValues && matches(compare, ABSENT)
    return entries.every(entry => matches(compare, entry))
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
    for (const step of steps) {
      if (step.op.type === 'delete')
        step.keys = keysIn(this.view.rows, step.op, 0n, this.checks).keys
      if (this.checks.isSpent) return 'tooMuchWork'
    }
    return this.checkEnclosed()
  }

  private checkPut(put: Put, step: Step): Failure | null {
    const { rows } = this.view
    const keeps = put.value === null || put.lease === null
    const index = keeps ? indexOf(rows, put.key) : null
    if (keeps && !index?.version) return 'keyNotFound'
    if (put.lease && leaseOf(rows, put.lease) === null) return 'leaseNotFound'
    step.value = put.value ?? (index && changeAt(rows, index.position)?.value) ?? NO_VALUE
    this.checks.charge(0, put.key.length + step.value.length)
    return this.checks.isSpent ? 'tooMuchWork' : null
  }

  private checkScan({ revision, cursor }: Scan): Failure | null {
    const { header } = this.view
    if (revision === 0) return null
    return revisionFailure(header, revision, cursor === null ? header.compacted : header.sweptTo)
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
    let deleted = 0
    if (op.type === 'put') {
      editor.put(op.key, step.value, op.lease)
      this.written.push(op.key)
    } else deleted = isLone ? this.deleteAlone(op, editor) : this.delete(step, editor)
    return { type: 'op', revision: this.revision, page, deleted }
  }

  private get revision(): number {
    return this.editor?.revision ?? this.view.header.revision
  }

  private read(step: Step): Page | null {
    const { rows, header } = this.view
    const scan = readOf(step)
    if (scan === null) return null
    const current = step.seesWrite ? this.revision : header.revision
    const budget = step.isEnclosed ? new Budget(Number.POSITIVE_INFINITY) : this.pages
    return scanAt(rows, scan, scan.revision > 0 ? scan.revision : current, budget)
  }

  private delete({ keys, span }: Step, editor: Editor): number {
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
    editor.deleteSlice(budget)
    this.checks.charge(budget.spent)
    return keys - header.keys
  }
}

/** What the step reads: a scan, or the keys that a write is about to replace. */
function readOf({ op, span }: Step): Scan | null {
  if (op.type === 'scan') return op
  return op.wantsPrevious ? scanOf(span) : null
}

function overlap(one: Span, other: Span): boolean {
  return (one.to === '' || other.from < one.to) && (other.to === '' || one.from < other.to)
}

function matches(compare: Compare, entry: Omit<Entry, 'key'>): boolean {
  const order = orderOf(compare, entry)
  switch (compare.relation) {
    case 'equal':
      return order === 0
    case 'unequal':
      return order !== 0
    case 'greater':
      return order > 0
    case 'less':
      return order < 0
    case 'any':
      return true
    default:
      return unreachable(compare.relation)
  }
}

function orderOf({ target, number, value }: Compare, entry: Omit<Entry, 'key'>): number {
  if (target === 'value') return Buffer.compare(entry.value, value)
  const { version, createRevision: create, modRevision: mod, lease } = entry
  const own = { version, create, mod, lease }[target]
  return Number(own > number) - Number(own < number)
}
