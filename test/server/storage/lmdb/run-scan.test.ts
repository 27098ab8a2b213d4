// Reading a range of all runs at once: the newest change of each key, and no block more than once.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ByteString } from '../../../../server/base/bytes.ts'
import { dataKey, dueRange } from '../../../../server/shardkv/layout.ts'
import { packBlocks } from '../../../../server/storage/lmdb/block.ts'
import type { Change } from '../../../../server/storage/lmdb/change.ts'
import { Layer } from '../../../../server/storage/lmdb/layer.ts'
import { packedChanges, packPieces } from '../../../../server/storage/lmdb/piece.ts'
import { RunIndex } from '../../../../server/storage/lmdb/run-index.ts'
import { changesOfRuns, type Marks } from '../../../../server/storage/lmdb/run-scan.ts'
import type { Run } from '../../../../server/storage/lmdb/runs.ts'
import { Random } from '../../../support/random.ts'

const test = suite('ranges of runs')
const ALL = { from: '', to: '\xff' }

/** A run for each layer, the oldest first. */
class Runs {
  readonly list: Run[] = []
  readonly blocks: Buffer[] = []
  reads = 0

  constructor(layers: readonly Layer[]) {
    for (const layer of layers) {
      const first = this.blocks.length
      this.blocks.push(...packBlocks(packedChanges(Buffer.concat([...packPieces(layer)]))))
      this.list.push({ first, end: this.blocks.length, changes: layer.size })
    }
  }

  readonly read = (block: number): Buffer => {
    this.reads += 1
    return this.blocks[block] ?? Buffer.alloc(0)
  };

  in(range: { readonly from: ByteString; readonly to: ByteString }): readonly Change[] {
    return [...changesOfRuns(this.list, this, range)]
  }
}

test('a scan returns the newest change of each key, in key order', () => {
  const random = new Random(7, 'runs')
  for (let round = 0; round < 30; round++) {
    const newest = new Map<ByteString, string | null>()
    const layers = Array.from({ length: random.between(1, 9) }, (_, age) => {
      const layer = new Layer()
      for (let count = random.between(1, 400); count > 0; count--) {
        const key = `key ${random.between(100, 999)}`
        const value = random.chance(0.4) ? null : `${age}`
        layer.set(key, value === null ? null : Buffer.from(value))
        newest.set(key, value)
      }
      return layer
    })
    const [from, to] = [random.between(100, 500), random.between(500, 999)].map(n => `key ${n}`)
    const range = { from: from ?? '', to: to ?? '' }
    const expected = [...newest].filter(([key]) => key >= range.from && key < range.to).sort()
    const found = new Runs(layers).in(range)
    assert.equal(
      found.map(([key, value]) => [key, value?.toString() ?? null]),
      expected,
    )
  }
})

test('where everything was deleted, each block is read once', () => {
  const layers = Array.from({ length: 50 }, (_, age) => {
    const key = (index: number) => `key ${String(50 * index + age).padStart(8, '0')}`
    return new Layer(Array.from({ length: 1_000 }, (_, index) => [key(index), null]))
  })
  const runs = new Runs(layers)
  assert.is(runs.in(ALL).length, 50_000)
  const searches = 50 * Math.ceil(Math.log2(runs.blocks.length / 50) + 1)
  assert.ok(runs.reads <= runs.blocks.length + searches, `${runs.reads} of ${runs.blocks.length}`)
})

test('a range begins with few blocks of each run, also where older runs were merged since', () => {
  const key = (index: number) => `key ${String(index).padStart(8, '0')}`
  const layers = Array.from({ length: 20 }, (_, age) => {
    const entries = Array.from({ length: 9_000 }, (_, at) => [key(20 * at + age), null] as const)
    return new Layer(entries)
  })
  const runs = new Runs(layers)
  const index = new RunIndex()
  index.follow({ runs: runs.list, next: runs.blocks.length }, runs.read)
  const perRun = runs.blocks.length / 20
  assert.ok(perRun > 50)
  const near = index.near.bind(index)
  const first = (from: ByteString) => {
    runs.reads = 0
    const blocks = { read: runs.read, near }
    const { value } = changesOfRuns(runs.list, blocks, { from, to: '~' }).next()
    return value?.[0]
  }
  for (const at of [0, 1, 77_777, 179_999]) {
    assert.is(first(key(at)), key(at))
    assert.ok(runs.reads <= 20 * 5, `${runs.reads} blocks`)
  }
  assert.is(first(''), key(0))
  assert.is(first('z'), undefined)
  index.forgetBefore(runs.list[10]?.first ?? 0)
  assert.is(first(key(77_777)), key(77_777), 'who holds a state reads all of its runs')
})

/** As the main thread gets it from the writer. */
function nearIn(runs: Runs): RunIndex['near'] {
  const written = new RunIndex()
  written.follow({ runs: runs.list, next: runs.blocks.length }, runs.read)
  const index = new RunIndex(structuredClone(written.parts))
  return index.near.bind(index)
}

test('one or two blocks of each run show that a shard has no expiring keys', () => {
  const entries = Array.from(
    { length: 800 },
    (_, at) => [dataKey(at % 8, `key ${at}`), Buffer.alloc(1_000)] as const,
  )
  const runs = new Runs(Array.from({ length: 5 }, () => new Layer(entries)))
  const blocks = { read: runs.read, near: nearIn(runs) }
  for (let shard = 0; shard < 8; shard++) {
    runs.reads = 0
    assert.equal([...changesOfRuns(runs.list, blocks, dueRange(shard))], [])
    assert.ok(runs.reads <= 2 * runs.list.length, `${runs.reads} blocks`)
  }
})

test('a range misses no key, however short, and however many begin alike', () => {
  const random = new Random(5, 'heads')
  const draw = () => {
    const rest = Array.from({ length: random.between(1, 7) }, () => random.pick([...'\0a\xff']))
    return random.pick(['', 'aaaa', 'aaaaaa']) + rest.join('')
  }
  const drawn = Array.from({ length: 3 }, () => Array.from({ length: 200 }, draw))
  const entryOf = (key: string) => [key, Buffer.alloc(random.between(500, 3_000))] as const
  const runs = new Runs(drawn.map(keys => new Layer(keys.map(entryOf))))
  const blocks = { read: runs.read, near: nearIn(runs) }
  const all = [...new Set(drawn.flat())].sort()
  for (const from of ['', ...all, ...Array.from({ length: 200 }, draw)]) {
    const found = changesOfRuns(runs.list, blocks, { from, to: '\xff'.repeat(8) })
    assert.equal(
      Array.from(found, ([key]) => key),
      all.filter(key => key >= from),
    )
  }
})

/** Each run has a stretch of keys of its own, as an import leaves them. */
function stretches(): Runs {
  const layers = Array.from({ length: 40 }, (_, age) => {
    const keys = Array.from({ length: 500 }, (_, at) => `key ${10_000 + 500 * age + at}`)
    return new Layer(keys.map(key => [key, Buffer.from(key)]))
  })
  return new Runs(layers)
}

function pageOf(runs: Runs, from: ByteString, marks: Marks): readonly string[] {
  const page: string[] = []
  for (const [key, value] of changesOfRuns(runs.list, { ...runs, marks }, { from, to: '~' })) {
    if (page.push(`${key}=${value}`) === 20) break
  }
  return page
}

test("marks do not change a scan's results, wherever its range begins", () => {
  const random = new Random(3, 'marks')
  const runs = stretches()
  const marks: Marks = new Map()
  for (let round = 0; round < 300; round++) {
    const from = `key ${random.between(9_900, 30_100)}`.slice(0, random.between(7, 12))
    assert.equal(pageOf(runs, from, marks), pageOf(runs, from, new Map()), from)
  }
})

test('the next page reads no run that it takes nothing from', () => {
  const runs = stretches()
  const marks: Marks = new Map()
  pageOf(runs, 'key 20100', marks)
  assert.ok(runs.reads >= 40)
  runs.reads = 0
  assert.is(pageOf(runs, 'key 20120', marks)[0], 'key 20120=key 20120')
  assert.ok(runs.reads <= 5, `${runs.reads} blocks`)
})

/** All runs have keys everywhere, as random puts leave them. */
function interleaved(): Runs {
  const layers = Array.from({ length: 10 }, (_, age) => {
    const keys = Array.from({ length: 2_000 }, (_, at) => `key ${10_000 + 9 * at + age}`)
    return new Layer(keys.map(key => [key, Buffer.from(`${age}`.repeat(50))]))
  })
  return new Runs(layers)
}

test('a page that goes on where the last one ended searches no run', () => {
  const runs = interleaved()
  const marks: Marks = new Map()
  pageOf(runs, 'key 20100', marks)
  runs.reads = 0
  assert.match(pageOf(runs, 'key 20119', marks).at(-1) ?? '', 'key 20138=')
  assert.ok(runs.reads <= 2 * runs.list.length, `${runs.reads} blocks`)
})

test('a page may begin anywhere in or near the last one', () => {
  const random = new Random(4, 'marks')
  const runs = interleaved()
  const marks: Marks = new Map()
  for (let at = 22_000; at < 28_100; at += random.between(0, 30) - 5) {
    const from = `key ${at}${random.pick(['', '\0'])}`
    assert.equal(pageOf(runs, from, marks), pageOf(runs, from, new Map()), from)
  }
})

test.run()
