// Every function, aggregation and operator of the rules gives the same values in process as in promtool.

import { parser } from '@prometheus-io/lezer-promql'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { DETAIL_QUERIES } from '../../../../ops/monitoring/alerts/findings/evidence.ts'
import { NODE_FIGURES } from '../../../../ops/monitoring/alerts/node-figures.ts'
import { RECORDINGS } from '../../../../ops/monitoring/alerts/recording-rules.ts'
import { Engine } from '../../../../ops/monitoring/promql/engine.ts'
import { hasPromtool, promtoolFailures, snapshotsOf } from '../../../support/observe/promtool.ts'

const test = suite('PromQL in process and in Prometheus')
const STEP_SECONDS = 15
/** The first is after a whole range. */
const TIMES = [330, 375, 420, 480, 555, 630, 660, 690, 750]
/** No multiple of the step: versions of Prometheus differ on a sample at the edge of a range. */
const RANGE = '[305s]'

/** The fates of a counter, one sample per step. */
const FATES = {
  steady: '1000+30x50',
  idle: '7x50',
  restarted: '500+9x20 3+20x29',
  'dies after a burst': '100x23 400 700 stale',
  'starts late': '_x22 50+60x28',
  'starts late at zero': '_x22 0+60x28',
  'is away for a while': '100+5x10 stale _x12 900+5x26',
  'has one sample': '_x24 5 stale',
}
const buckets = (name: string, counts: Record<string, number>) =>
  Object.entries(counts).map(([le, count]) => [`h{of="${name}", le="${le}"}`, `${count}x50`])
const SERIES = {
  ...Object.fromEntries(
    Object.entries(FATES).map(([fate, values]) => [`c{fate="${fate}"}`, values]),
  ),
  ...Object.fromEntries([
    ...buckets('spread', { 0.1: 10, 1: 60, 10: 100, '+Inf': 100 }),
    ...buckets('fast', { 0.1: 100, 1: 100, '+Inf': 100 }),
    ...buckets('beyond the last bucket', { 0.1: 1, 1: 2, '+Inf': 100 }),
    ...buckets('empty', { 0.1: 0, 1: 0, '+Inf': 0 }),
    ...buckets('not monotonic', { 0.1: 50, 1: 40, 10: 100, '+Inf': 100 }),
    ...buckets('without +Inf', { 0.1: 50, 1: 100 }),
  ]),
  'x{group="1", replica="0"}': '0x50',
  'x{group="1", replica="1"}': '2.5x50',
  'x{group="2", replica="0"}': '-4+0.25x50',
  'y{group="1", replica="1"}': '2.5x50',
  'y{group="2", replica="0"}': '3x50',
  'y{group="3", replica="0"}': '1x50',
}

const BINARY = ['+', '-', '*', '/', '==', '!=', '<', '<=', '>', '>=']
const EXPRESSIONS = [
  ...['rate', 'increase', 'changes', 'avg_over_time'].map(name => `${name}(c${RANGE})`),
  `predict_linear(c${RANGE}, 4 * 3600)`,
  // x / x has a NaN, as a ratio has without requests.
  ...['sum', 'min', 'max', 'count'].flatMap(name => [`${name}(x)`, `${name} by (group) (x / x)`]),
  ...BINARY.flatMap(name => [`x ${name} y`, `x ${name} 2.5`, `2.5 ${name} y`]),
  ...['and', 'or', 'unless'].flatMap(name => [`x ${name} y`, `x ${name} on (group) y`]),
  'x - on (group) group_left () y',
  'y > on (group) group_right () x',
  'max by (group) (x) < on (group) y',
  'x{replica!="0"} or y{group=~"2|3", replica!~"1.*", other=""}',
  'histogram_quantile(0.55, h)',
  'histogram_quantile(0.99, h)',
  'floor(x)',
  'x - time()',
  'absent(x)',
  'absent(x{group="9", replica=~"1"})',
  'label_replace(x, "peer", "r$1", "replica", "(1.*)")',
  'label_replace(y, "replica", "$1", "other", "(.*)")',
]

/** The functions, aggregations and operators in an expression. */
function operationsIn(expr: string): string[] {
  const found = []
  parser.parse(expr).iterate({
    enter: ({ name, node }) => {
      const own = name === 'BinaryExpr' ? node.firstChild.nextSibling : node
      if (/^(BinaryExpr|FunctionIdentifier|AggregateOp|Group(Left|Right))$/.test(name))
        found.push(expr.slice(own.from, own.to))
    },
  })
  return found
}

/** A test for promtool that expects what the engine gives. */
function expectations(expr: string) {
  const query = new Engine(new Map()).compile(expr)
  return snapshotsOf(SERIES, STEP_SECONDS, TIMES.at(-1))
    .map(snapshot => ({ seconds: snapshot.at / 1000, result: query(snapshot) }))
    .filter(({ seconds }) => TIMES.includes(seconds))
    .map(({ seconds, result }) => ({
      // Rounded, and without NaN, which satisfies no threshold.
      expr: `round(1e4 * (${expr})) < Inf`,
      eval_time: `${seconds}s`,
      exp_samples: result
        .filter(({ value }) => value < Number.POSITIVE_INFINITY)
        .map(({ labels, value }) => ({
          labels: `{${Object.entries(labels).map(([name, text]) => `${name}="${text}"`)}}`,
          value: Math.round(1e4 * value),
        })),
    }))
}

test('the table has every function, aggregation and operator that a rule uses', () => {
  const rules = [...ALERTS, ...RECORDINGS].map(({ expr }) => expr)
  const used = [...rules, ...Object.values({ ...DETAIL_QUERIES, ...NODE_FIGURES })].flatMap(
    operationsIn,
  )
  const compared = EXPRESSIONS.flatMap(operationsIn)
  assert.ok(used.includes('rate') && used.includes('unless') && used.includes('sum'))
  assert.equal(
    used.filter(name => !compared.includes(name)),
    [],
  )
})

test('a rate falls after its node has died', () => {
  const query = new Engine(new Map()).compile('rate(c{fate="dies after a burst"}[5m])')
  const rates = snapshotsOf(SERIES, STEP_SECONDS, 750).map(one => query(one)[0]?.value ?? 0)
  assert.is(rates[25], 2, '600 errors in five minutes')
  assert.is(Math.max(...rates), 2.5, 'with the last samples extrapolated by half a step')
  assert.is(rates.at(-1), 0)
})

test('a clock that is set back begins a new observation', () => {
  const query = new Engine(new Map()).compile('rate(c[5m])')
  const rateAt = (seconds: number, value: number) =>
    query({ at: seconds * 1000, metrics: new Map([['c', [{ labels: {}, value }]]]) })[0]?.value
  const rates = [rateAt(900, 0), rateAt(910, 10), rateAt(100, 20), rateAt(110, 40)]
  assert.equal(rates, [undefined, 1, undefined, 2])
})

if (hasPromtool) {
  test('every expression has the values that promtool gives', () => {
    const checks = EXPRESSIONS.flatMap(expectations)
    assert.is(promtoolFailures({ series: SERIES, stepSeconds: STEP_SECONDS, checks }), '')
  })
} else {
  console.log('SKIPPED: the comparison with Prometheus: promtool is not installed')
}

test.run()
