// The paging of an import, against a model of etcd that adds up the keys that it has to count.

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { pagesOf } from '../../../../ops/procedures/keyspaces/etcd-pages.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'

const KEYS = sized(100_000, 1_000_000)
const random = new Random(1, 'keys')
const bytes = (length: number): string =>
  String.fromCharCode(...Array.from({ length }, () => random.between(0, 255)))

const SHAPES: Record<string, (index: number) => string> = {
  numbered: index => `key/${String(index).padStart(9, '0')}`,
  random: () => bytes(8),
  Kubernetes: index =>
    `/registry/${random.pick(['events', 'events', 'pods', 'secrets'])}/team-${index % 37}/web-${index}`,
  'small folders': index => `/tenants/${index % 150}/${'settings/'.repeat(8)}${index}`,
  'a long prefix': index => `${'\xff'.repeat(1_000)}${index}`,
}

/** Responses hold at most `fitting` keys. */
async function read(keys: readonly string[], value: Buffer, fitting = Number.POSITIVE_INFINITY) {
  const cost = { calls: 0, counted: 0, found: [] as string[] }
  const indexOf = (key: string): number => {
    let low = 0
    for (let high = keys.length; low < high;) {
      const middle = (low + high) >> 1
      if (keys[middle] < key) low = middle + 1
      else high = middle
    }
    return low
  }
  const pages = pagesOf(async ({ key, range_end: end, limit }) => {
    const from = indexOf(key)
    const count = Math.max(0, (end === '\0' ? keys.length : indexOf(end)) - from)
    cost.calls += 1
    cost.counted += count
    const kvs = keys.slice(from, from + Math.min(count, limit)).map(one => ({ key: one, value }))
    return kvs.length > fitting ? null : { kvs, count, more: count > limit }
  })
  for await (const page of pages) for (const { key } of page) cost.found.push(key)
  return cost
}

for (const [shape, keyAt] of Object.entries(SHAPES)) {
  test(`each key is read once, and counted a few dozen times: ${shape}`, async () => {
    const keys = [...new Set(Array.from({ length: KEYS }, (_, index) => keyAt(index)))].sort()
    // A page has about 100 of these, so plain paging would count each key KEYS / 200 times.
    const { found, calls, counted } = await read(keys, Buffer.alloc(10_000))
    assert.ok(found.length === keys.length && found.every((key, at) => key === keys[at]))
    assert.ok(counted < 100 * KEYS, `each key was counted ${counted / KEYS} times`)
    assert.ok(calls < KEYS / 50, `${calls} calls`)
  })
}

test('a page that is too large is asked for again with fewer keys', async () => {
  const keys = Array.from({ length: 100 }, (_, index) => `k${100 + index}`)
  assert.equal((await read(keys, Buffer.alloc(1), 3)).found, keys)
})

test.run()
