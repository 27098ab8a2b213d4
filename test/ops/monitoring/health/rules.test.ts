// The in-process evaluation against the cases that alert-cases.test.ts gives to Prometheus itself.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { CAUSES } from '../../../../ops/monitoring/alerts/inhibitions.ts'
import { RECORDINGS } from '../../../../ops/monitoring/alerts/recording-rules.ts'
import { diagnose } from '../../../../ops/monitoring/health/diagnosis.ts'
import { Engine } from '../../../../ops/monitoring/promql/engine.ts'
import { signatureOf } from '../../../../ops/monitoring/promql/series.ts'
import { durationOf } from '../../../../server/base/duration.ts'
import { CASES } from '../../../support/observe/alert-cases.ts'
import { snapshotsOf } from '../../../support/observe/promtool.ts'

const test = suite('alert rules without Prometheus')
const engine = () => new Engine(new Map(RECORDINGS.map(({ record, expr }) => [record, expr])))

/** The series that have matched for `forSeconds` at the end. */
function firing({ expr, forSeconds = 0 }, { series, at }, stepSeconds = 5) {
  const query = engine().compile(expr)
  const end = durationOf(at) / 1e6
  let holding = []
  for (const snapshot of snapshotsOf(series, stepSeconds, end)) {
    const since = new Map(holding.map(one => [signatureOf(one.labels), one.since]))
    holding = query(snapshot).map(one => ({
      ...one,
      since: since.get(signatureOf(one.labels)) ?? snapshot.at / 1000,
    }))
  }
  return holding.filter(({ since }) => end - since >= forSeconds)
}

for (const { alert: name, stepSeconds, fires, spares, sparesToo = [] } of CASES) {
  test(`${name} holds exactly where Prometheus fires it, and reads as a sentence`, () => {
    const alert = ALERTS.find(one => one.name === name)
    const found = firing(alert, fires, stepSeconds)
    assert.equal(found.length, fires.firing ?? 1, fires.what)
    for (const one of [spares, sparesToo].flat())
      assert.deepEqual(firing(alert, one, stepSeconds), [], one.what)
    const condition = { key: name, alert, series: found[0], since: 0, state: 'confirmed' }
    const [{ text, action }] = diagnose([condition], {
      at: 0,
      targets: [],
      details: () => [],
    }).findings
    // A token's name keeps its case at the start of a sentence.
    assert.match(`${text} ${action}`, /^(?:[A-Z\d]|billing: ).*\. [A-Z].*\.$/)
    assert.doesNotMatch(text + action, /[{}<>]|undefined|null|NaN| {2}/)
  })
}

test('range functions survive a counter reset and forget what left the window', () => {
  const value = (expr, x, at) => firing({ expr }, { series: { x }, at })[0]?.value
  assert.equal(value('increase(x[1m])', '100 110 3 5', '15s'), 15)
  assert.equal(value('rate(x[5m])', '0+10x200', '10m'), 2)
  assert.equal(value('rate(x[5m])', '7', '0s'), undefined)
  assert.equal(value('increase(x[5m])', '0 9x200', '4m'), 9)
  assert.equal(value('increase(x[5m])', '0 9x200', '310s'), 0)
  assert.equal(value('predict_linear(x[1h], 3600)', '100 90', '5s'), 90, 'too short for a trend')
})

test('PromQL outside the subset is rejected and not misread', () => {
  const others = [
    'x offset 5m',
    'x > bool 1',
    'sum without (a) (x)',
    'x / ignoring (a) y',
    'topk(1, x)',
    'irate(x[1m])',
    'abs(x)',
    'x ^ 2',
    'x +',
    'x * on (a) group_left (b) y',
  ]
  for (const expr of others) assert.throws(() => engine().compile(expr), SyntaxError, expr)
})

test('causes and symptoms are declared conditions, and none is its own cause', () => {
  const visit = (name, path) => {
    assert.ok(
      ALERTS.some(alert => alert.name === name),
      name,
    )
    assert.ok(!path.includes(name), [...path, name].join(' → '))
    const effects = CAUSES.filter(one => one.causes.includes(name)).flatMap(one => one.effects)
    for (const effect of effects) visit(effect, [...path, name])
  }
  for (const name of CAUSES.flatMap(({ causes }) => causes)) visit(name, [])
})

test.run()
