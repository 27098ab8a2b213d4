import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  LABEL_SETS_MAX,
  SnapshotReader,
} from '../../../../ops/monitoring/alerts/snapshot-reader.ts'
import { Engine } from '../../../../ops/monitoring/promql/engine.ts'

const test = suite('the health check on unchanged input')
const TARGET = { url: 'http://m1:1', name: 'kv1', role: 'shardkv', gid: 1, replica: 0, type: 'up' }

test('only the families that have changed are parsed, and only the rules on them evaluated', () => {
  const engine = new Engine(new Map())
  const queries = ['sum by (group) (rate(steady{a="1"}[1m])) + 1', 'max(steady) * 2', 'sum(rising)']
  const compiled = queries.map(expr => engine.compile(expr))
  const reader = new SnapshotReader(engine.metrics)
  const evaluate = (step: number, steady = 5) => {
    const text = `steady{a="1"} ${steady}\n\nrising ${step}\n`
    const snapshot = reader.read(step * 10_000, [{ ...TARGET, text }])
    return [snapshot.metrics.get('steady')[0], ...compiled.map(query => query(snapshot)[0])]
  }
  evaluate(0)
  const first = evaluate(1)
  const second = evaluate(2)
  assert.equal(
    second.map((series, at) => series === first[at]),
    [true, true, true, false],
  )
  assert.equal(
    evaluate(3, 35).map(({ value }) => value),
    [35, 2, 70, 3],
  )
})

test('the labels of series that have gone are not kept for ever', () => {
  const reader = new SnapshotReader(['calls'])
  const labelsOf = (token: number) => {
    const snapshot = reader.read(0, [{ ...TARGET, text: `calls{token="${token}"} 1\n` }])
    return snapshot.metrics.get('calls')[0].labels
  }
  const first = labelsOf(0)
  labelsOf(1)
  assert.is(labelsOf(0), first)
  for (let token = 1; token <= LABEL_SETS_MAX; token++) labelsOf(token)
  assert.is.not(labelsOf(0), first)
})

test.run()
