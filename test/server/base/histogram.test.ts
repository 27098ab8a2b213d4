import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  ExemplarHistogram,
  Histogram,
  LATENCY_SECONDS,
  powers,
} from '../../../server/base/histogram.ts'

const test = suite('histogram')

test('a value counts in the first interval whose bound it does not exceed', () => {
  const histogram = new Histogram([1, 2, 4])
  const places = [0, 1, 1.01, 2, 4, 4.01, 1e9].map(value => histogram.add(value))
  assert.equal(places, [0, 0, 1, 1, 2, 3, 3])
  assert.equal([...histogram.counts], [2, 2, 1, 2])
  assert.is(histogram.sum, 0 + 1 + 1.01 + 2 + 4 + 4.01 + 1e9)
})

test('each interval keeps the latest value that came with an exemplar', () => {
  const histogram = new ExemplarHistogram([1, 2])
  histogram.addMarked(0.5, 7, 1000)
  histogram.addMarked(0.7, 8, 2000)
  histogram.add(0.9)
  histogram.addMarked(3, 9, 3000)
  assert.equal([...histogram.counts], [3, 0, 1])
  assert.equal([...histogram.marks], [8, 0, 9])
  assert.equal([...histogram.values], [0.7, 0, 3])
  assert.equal([...histogram.times], [2000, 0, 3000])
})

test('the bucket bounds are as declared', () => {
  assert.equal(powers({ first: 1, factor: 4, count: 3 }), [1, 4, 16])
  assert.is(LATENCY_SECONDS[0], 0.00025)
  assert.is(LATENCY_SECONDS.at(-1), 4.096)
})

test.run()
