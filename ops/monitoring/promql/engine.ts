// Evaluates the subset of PromQL that the alert rules use, so that the dashboard and `shardctl
// health` apply the same rules without a Prometheus. Anything else is rejected at compile time.
//
// A result that equals the previous one is the same object, so what is derived from it stands too.

import type { SyntaxNode } from '@lezer/common'
import { parser } from '@prometheus-io/lezer-promql'
import { microsIn, SECOND } from '../../../server/base/duration.ts'
import {
  aggregation,
  binary,
  histogramQuantile,
  unsupported,
  type Value,
  vectorOf,
} from './operators.ts'
import { RangeWindow } from './range-window.ts'
import type { Labels, Vector } from './series.ts'

/** One scrape of all targets: metric name → series. */
export type Snapshot = { readonly at: number; readonly metrics: ReadonlyMap<string, Vector> }

/**
 * A compiled query. Call it with every snapshot, in order, because range functions keep history.
 */
export type Query = (snapshot: Snapshot) => Vector

type Evaluator = (snapshot: Snapshot) => Value
type Node = { readonly type: string; readonly text: string; readonly children: readonly Node[] }

/** Parse trees by expression, shared because all engines compile the same rules. */
const trees = new Map<string, Node>()

export class Engine {
  /** Names of the scraped metrics that the compiled queries read. */
  readonly metrics = new Set<string>()
  private readonly recordings: ReadonlyMap<string, string>
  private readonly rangeMsMax: number
  /** Evaluators by source text, so that an expression shared by several rules is evaluated once. */
  private readonly compiled = new Map<string, Evaluator>()
  private readonly windows: RangeWindow[] = []

  /**
   * `recordings` maps each recorded name to its expression. `rangeMsMax` caps every range window.
   */
  constructor(recordings: ReadonlyMap<string, string>, rangeMsMax = Number.POSITIVE_INFINITY) {
    this.recordings = recordings
    this.rangeMsMax = rangeMsMax
  }

  /** Whether any result depends on more than one snapshot. */
  get needsHistory(): boolean {
    return this.windows.some(window => !window.isEmpty)
  }

  /**
   * Compiles an expression. Throws SyntaxError if it is invalid or outside the supported subset.
   */
  compile(expr: string): Query {
    const tree = trees.getOrInsertComputed(expr, () => treeOf(parser.parse(expr).topNode, expr))
    return this.vector(tree.children[0])
  }

  private vector(node: Node | undefined): Query {
    const evaluate = this.shared(node)
    return snapshot => vectorOf(evaluate(snapshot))
  }

  private shared(node: Node = unsupported('a missing operand')): Evaluator {
    return this.compiled.getOrInsertComputed(node.text, () => oncePerSnapshot(this.evaluator(node)))
  }

  private evaluator(node: Node): Evaluator {
    const constant = Number(node.text)
    if (Number.isFinite(constant)) return () => constant
    switch (node.type) {
      case 'ParenExpr':
        return this.shared(node.children[0])
      case 'VectorSelector':
        return this.selector(node)
      case 'BinaryExpr':
        return this.binary(node)
      case 'AggregateExpr':
        return this.aggregation(node)
      case 'FunctionCall':
        return this.call(node.children[0]?.text ?? '', childrenOf(node, 'FunctionCallBody'))
      default:
        return unsupported(node.text)
    }
  }

  private selector(node: Node): Query {
    const name = node.children[0]?.text ?? ''
    const matchers = childrenOf(node, 'LabelMatchers').map(matcherOf)
    if (matchers.length > 0) {
      const all = this.vector({ ...node, text: name, children: node.children.slice(0, 1) })
      return derived(all, series => series.filter(one => matchers.every(test => test(one.labels))))
    }
    const recorded = this.recordings.get(name)
    if (recorded !== undefined) return this.compile(recorded)
    this.metrics.add(name)
    return ({ metrics }) => metrics.get(name) ?? []
  }

  private binary(node: Node): Evaluator {
    const [clause, on, side, included] = childrenOf(node, 'MatchingModifierClause')
    if (node.children.length > (clause ? 4 : 3) || included?.children.length) unsupported(node.text)
    const apply = binary(node.children[1]?.text ?? '', {
      on: on?.children.map(({ text }) => text) ?? null,
      many: side === undefined ? null : side.type === 'GroupLeft' ? 'left' : 'right',
    })
    const [left, right] = [this.shared(node.children[0]), this.shared(node.children.at(-1))]
    let last: { readonly one: Value; readonly other: Value; readonly result: Value } | null = null
    return snapshot => {
      const one = left(snapshot)
      const other = right(snapshot)
      if (last?.one !== one || last.other !== other)
        last = { one, other, result: apply(one, other) }
      return last.result
    }
  }

  private aggregation(node: Node): Query {
    const by = childrenOf(node, 'AggregateModifier')[1]?.children.map(({ text }) => text) ?? []
    const apply = aggregation(node.children[0]?.text ?? '', by)
    const input = this.vector(childrenOf(node, 'FunctionCallBody')[0])
    return derived(input, apply)
  }

  private call(name: string, [first, ...rest]: readonly Node[]): Evaluator {
    if (name === 'time') return ({ at }) => at / 1000
    if (first?.type === 'MatrixSelector') return this.overTime(name, first, rest[0])
    const input = this.vector(name === 'histogram_quantile' ? rest[0] : first)
    switch (name) {
      case 'histogram_quantile':
        return derived(input, series => histogramQuantile(Number(first?.text), series))
      case 'floor':
        return derived(input, series =>
          series.map(one => ({ ...one, value: Math.floor(one.value) })),
        )
      case 'absent': {
        const labels = requiredLabels(first)
        return snapshot => (input(snapshot).length === 0 ? [{ labels, value: 1 }] : [])
      }
      case 'label_replace': {
        const relabel = relabelling(rest.map(stringOf))
        return derived(input, series =>
          series.map(one => ({ ...one, labels: relabel(one.labels) })),
        )
      }
      default:
        return unsupported(name)
    }
  }

  private overTime(name: string, { children, text }: Node, parameter: Node | undefined): Query {
    const micros = microsIn(children[1]?.text ?? '', SECOND) ?? unsupported(text)
    const window = new RangeWindow(name, Math.min(micros / 1000, this.rangeMsMax))
    this.windows.push(window)
    const input = this.vector(children[0])
    const argument = parameter === undefined ? () => 0 : this.shared(parameter)
    return snapshot => window.advance(snapshot.at, input(snapshot), Number(argument(snapshot)))
  }
}

function treeOf(node: SyntaxNode, source: string): Node {
  if (node.type.isError || ['Without', 'Ignoring'].includes(node.name)) unsupported(source)
  const children: Node[] = []
  for (let child = node.firstChild; child !== null; child = child.nextSibling) {
    children.push(treeOf(child, source))
  }
  return { type: node.name, text: source.slice(node.from, node.to), children }
}

function childrenOf(node: Node, childType: string): readonly Node[] {
  return node.children.find(({ type }) => type === childType)?.children ?? []
}

function oncePerSnapshot(evaluate: Evaluator): Evaluator {
  let last: { readonly snapshot: Snapshot; readonly value: Value } | null = null
  return snapshot => {
    if (last?.snapshot === snapshot) return last.value
    const value = evaluate(snapshot)
    last = { snapshot, value: last !== null && isSame(last.value, value) ? last.value : value }
    return last.value
  }
}

/** Computes its result only when its input has changed. */
function derived(input: Query, compute: (series: Vector) => Vector): Query {
  let last: { readonly series: Vector; readonly result: Vector } | null = null
  return snapshot => {
    const series = input(snapshot)
    if (last?.series !== series) last = { series, result: compute(series) }
    return last.result
  }
}

/** Labels count as equal only if they are the same object. */
function isSame(before: Value, now: Value): boolean {
  if (before === now) return true
  if (typeof before === 'number' || typeof now === 'number') return false
  return (
    before.length === now.length &&
    now.every(({ labels, value, isLowerBound }, index) => {
      const old = before[index]
      return (
        old?.labels === labels && Object.is(old.value, value) && old.isLowerBound === isLowerBound
      )
    })
  )
}

function stringOf(node: Node | undefined): string {
  return String(JSON.parse(node?.text ?? ''))
}

function matcherOf({ children: [label, operator, literal] }: Node): (labels: Labels) => boolean {
  const wanted = stringOf(literal)
  const pattern = operator?.text.endsWith('~') ? new RegExp(`^(?:${wanted})$`) : null
  const isNegated = operator?.text.startsWith('!')
  return labels => {
    const value = labels[label?.text ?? ''] ?? ''
    return (pattern?.test(value) ?? value === wanted) !== isNegated
  }
}

/** The labels that a selector matches with `=`. */
function requiredLabels(node: Node | undefined): Labels {
  const matchers = node === undefined ? [] : childrenOf(node, 'LabelMatchers')
  const required = matchers.filter(({ children }) => children[1]?.text === '=')
  return Object.fromEntries(
    required.map(({ children: [label, , literal] }) => [label?.text, stringOf(literal)]),
  )
}

function relabelling(parameters: readonly string[]): (labels: Labels) => Labels {
  const [to = '', replacement = '', from = '', regex] = parameters
  const pattern = new RegExp(`^(?:${regex})$`)
  return labels => {
    const value = labels[from] ?? ''
    if (!pattern.test(value)) return labels
    const { [to]: _, ...others } = labels
    const replaced = value.replace(pattern, replacement)
    return replaced === '' ? others : { ...others, [to]: replaced }
  }
}
