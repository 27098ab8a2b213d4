// The parser of `/metrics` that the health check and the dashboard share.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseLabels, sampleParser } from '../../../ops/health/exposition.ts'

const test = suite('metrics text')

test('the samples of the named metrics are read, and every other line is skipped', () => {
  const lines = [
    ['# TYPE a counter', null],
    ['a 1', [{}, 1]],
    ['a{} 2e3', [{}, 2000]],
    ['a{op="get",le="+Inf"} 3', [{ op: 'get', le: '+Inf' }, 3]],
    ['a{op="get"} 4 # {trace_id="ab"} 0.5 1700000000', [{ op: 'get' }, 4]],
    ['a{path="x} 9 \\"y"} 5', [{ path: 'x} 9 \\"y' }, 5]],
    ['a_total 6', null],
    ['a NaN', null],
    ['a{op="get 7', null],
  ]
  const samples = [...sampleParser(['a'])(lines.map(([line]) => line).join('\n'))]
  assert.equal(
    samples.map(({ labelText, value }) => [parseLabels(labelText), value]),
    lines.map(([, expected]) => expected).filter(Boolean),
  )
})

test.run()
