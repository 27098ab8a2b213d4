// Every reader of a duration or an age, apart from shardctl's flags, which flags.test.ts walks.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { operationOf } from '../../dashboard/model/key-form.ts'
import { momentOf } from '../../ops/procedures/restore/moment.ts'
import { readTtlMs } from '../../ops/shardctl/import/fields.ts'
import { microsOf } from '../../ops/shardctl/session.ts'
import { durationOf } from '../../server/base/duration.ts'
import { expiryOf } from '../../server/http/routes/single-write.ts'

const test = suite('durations')
const NOW = Date.UTC(2026, 10, 25)
const DAY_MS = 86_400_000

const fail = message => assert.fail(message)
const overHttp = (query, header) => {
  const found = expiryOf(
    { query, header: name => (name === 'shardglass-ttl' ? header : undefined) },
    'put',
  )
  return found.ttlMs ?? fail(found.detail)
}

/** Each returns ms, or throws its message. */
const READERS = {
  '?ttl=': text => overHttp(new Map([['ttl', text]])),
  'Shardglass-TTL': text => overHttp(new Map(), text),
  "the dashboard's TTL": ttl => {
    const found = operationOf('k', new URLSearchParams({ op: 'put', condition: 'any', ttl }))
    return found.problem ? fail(found.problem) : durationOf(found.ttl) / 1000
  },
  "an import's ttl": ttl => readTtlMs({ ttl }, 'line 1'),
  '--wait-seconds and its like': text => microsOf(text, 1e6, 'it must be seconds') / 1000,
  '--at': text => NOW - momentOf(text, NOW),
}

test('M is minutes everywhere, weeks and years are read, and months are refused with what to write', () => {
  for (const [name, read] of Object.entries(READERS)) {
    assert.deepEqual(
      ['6m', '30M', '1M30S', '2w', '1y'].map(text => read(text)),
      [360_000, 1_800_000, 90_000, 14 * DAY_MS, 365 * DAY_MS],
      name,
    )
    assert.throws(() => read('1y 6M'), /6M is ambiguous: write 6min for minutes, or 186d/, name)
    assert.throws(() => read('6 months'), /write days, such as 186d/, name)
  }
})

test.run()
