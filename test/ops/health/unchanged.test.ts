import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SnapshotReader } from '../../../ops/alerts/snapshot-reader.ts'
import { Engine } from '../../../ops/promql/engine.ts'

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

test.run()
