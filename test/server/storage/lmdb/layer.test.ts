// The in-memory layer of recent changes behaves like a map under any writes and rollbacks.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Layer, type LayerValue } from '../../../../server/storage/lmdb/layer.ts'
import { MergedCursor } from '../../../../server/storage/lmdb/merged-cursor.ts'
import { Random } from '../../../support/random.ts'

const test = suite('store layer')

const KEYS = 3_000

function within(layer: Layer, range: { from: string; to: string; isReverse?: boolean }) {
  const cursor = new MergedCursor(layer.cursors(range), range)
  const entries = []
  while (cursor.nextChange()) entries.push([cursor.key, cursor.isDeleted ? null : cursor.value])
  return entries
}

/** Scans the layer so often that it sorts its keys. */
function sorted(layer: Layer): Layer {
  for (let scan = 0; scan < 20; scan++) layer.cursors({ from: '', to: '\0' })
  return layer
}

test('a layer matches a Map, also after rollbacks', () => {
  for (let seed = 0; seed < 20; seed++) {
    const random = new Random(seed, 'layer')
    const layer = new Layer()
    const model = new Map<string, LayerValue>()
    const drawn = () => `key ${random.between(0, KEYS)}`
    for (let transaction = 0; transaction < 100; transaction++) {
      const undo: (readonly [string, LayerValue | undefined])[] = []
      for (let count = random.between(1, 200); count > 0; count--) {
        const [key, value] = [drawn(), random.chance(0.2) ? null : Buffer.from(`${count}`)]
        undo.push([key, layer.set(key, value)])
        if (transaction % 3 !== 0) model.set(key, value)
      }
      if (transaction % 3 === 0) {
        for (const [key, before] of undo.reverse()) layer.restore(key, before)
      }
    }
    assert.is(layer.size, model.size)
    for (let number = 0; number <= KEYS; number++) {
      assert.is(layer.get(`key ${number}`), model.get(`key ${number}`), `seed ${seed}`)
    }
    assert.equal(new Map(layer.entries()), model)
    assert.equal(new Map(layer.copy().entries()), model)
    const range = { from: 'key 2', to: 'key 4' }
    const wanted = [...model].filter(([key]) => key >= range.from && key < range.to)
    wanted.sort(([left], [right]) => (left < right ? -1 : 1))
    assert.equal(within(layer, range), wanted)
    assert.equal(within(sorted(layer), range), wanted)
    assert.equal(within(layer, { ...range, isReverse: true }), wanted.toReversed())
    assert.equal(new Map(layer.copy(range).entries()), new Map(wanted))
  }
})

test('a cached key order does not outlast a change or its rollback', () => {
  const layer = new Layer([['b', null]])
  const keys = () => within(layer, { from: 'a', to: 'z' }).map(([key]) => key)
  sorted(layer)
  layer.set('a', null)
  assert.equal(keys(), ['a', 'b'])
  sorted(layer).restore('a', undefined)
  assert.equal(keys(), ['b'])
})

test('the key order reflects changes made between range scans', () => {
  const random = new Random(1, 'order')
  const layer = new Layer()
  const model = new Map<string, LayerValue>()
  for (let page = 0; page < 200; page++) {
    for (let count = random.between(0, page % 50 === 49 ? 900 : 20); count > 0; count--) {
      const value = random.chance(0.2) ? null : Buffer.from(`${page}`)
      const key = `key ${random.between(0, 500)}`
      layer.set(key, value)
      model.set(key, value)
    }
    const wanted = [...model].sort(([left], [right]) => (left < right ? -1 : 1))
    assert.equal(within(layer, { from: '', to: 'z' }), wanted, `page ${page}`)
    sorted(layer)
  }
})

test('scans between single changes see each of them, before and after the layer is sorted', () => {
  const random = new Random(1, 'follow')
  const layer = new Layer()
  const model = new Map<string, LayerValue>()
  const range = { from: 'key 2', to: 'key 4' }
  for (let change = 0; change < 1_000; change++) {
    const value = random.chance(0.2) ? null : Buffer.from(`${change}`)
    const key = `key ${random.between(0, 500)}`
    layer.set(key, value)
    if (key >= range.from && key < range.to) model.set(key, value)
    const wanted = [...model].sort(([left], [right]) => (left < right ? -1 : 1))
    assert.equal(within(layer, range), wanted, `change ${change}`)
  }
})

test('rolled-back changes add nothing to the size', () => {
  const layer = new Layer()
  layer.set('a', Buffer.alloc(10))
  const { bytes } = layer
  const before = [layer.set('b', Buffer.alloc(100)), layer.set('a', null)]
  layer.restore('a', before[1])
  layer.restore('b', before[0])
  assert.is(layer.bytes, bytes)
})

test.run()
