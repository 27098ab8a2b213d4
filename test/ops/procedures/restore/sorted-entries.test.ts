import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { suite } from 'uvu'
import { SortedEntries } from '../../../../ops/procedures/restore/sorted-entries.ts'
import { fnv1a } from '../../../../server/base/bytes.ts'

const test = suite('sorted entries')

test('the last entry of each key comes in order: from memory, a few runs, or many', async () => {
  const entries = Array.from({ length: 1500 }, (_, n) => ({
    key: String.fromCharCode(fnv1a(`${n}`) % 251),
    ...(n % 7 === 0 ? { value: null, ttlMs: 0 } : { value: Buffer.alloc(n, n), ttlMs: n }),
  }))
  const last = [...new Map(entries.map(entry => [entry.key, entry])).values()]
  const expected = last.sort((one, other) => one.key.charCodeAt(0) - other.key.charCodeAt(0))
  for (const runBytes of [1e9, 200_000, 15_000]) {
    const sorted = new SortedEntries(runBytes)
    for (const entry of entries) await sorted.add([entry])
    for (const _ of [1, 2]) assert.deepEqual(await Readable.from(sorted.all()).toArray(), expected)
    await sorted.close()
  }
})

test.run()
