// The filter that spares the archive a query for each new span.

import { randomBytes } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SpanIdFilter } from '../../../ops/archive/span-id-filter.ts'

const test = suite('span id filter')

const SPANS = 10_000
const SPAN_BYTES = 80

for (const [kind, idOf] of [
  ['random', () => randomBytes(8).toString('hex')],
  ['consecutive', index => index.toString(16).padStart(16, '0')],
] as const) {
  test(`a full segment's filter has all its ${kind} ids, and few others`, () => {
    const ids = Array.from({ length: 2 * SPANS }, (_, index) => idOf(index))
    const others = ids.splice(SPANS)
    const filter = new SpanIdFilter(SPANS * SPAN_BYTES, ids)
    assert.ok(ids.every(id => filter.mayHave(id)))
    const mistaken = others.filter(id => filter.mayHave(id)).length
    assert.ok(mistaken < 0.025 * SPANS, `${mistaken} false positives`)
  })
}

test.run()
