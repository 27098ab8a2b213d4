import { test } from 'uvu'
import * as assert from 'uvu/assert'
import * as form from '../../../../server/shardkv/keyspaces/form.ts'
import { Packer } from '../../../../server/shardkv/keyspaces/packer.ts'

const filled = (number, size) => Buffer.alloc(size, number)
const bytesOf = ({ source, start, end }) => source.subarray(start, end)
const heldBy = rows =>
  [...new Set(rows.map(({ source }) => source))].reduce((sum, one) => sum + one.length, 0)

test('rows of any size keep their bytes, also if their size was underestimated', () => {
  const packer = new Packer()
  const values = Array.from({ length: 3_000 }, (_, at) => filled(at, (at * at) % 6_000))
  const rows = values.map((value, at) =>
    packer.pack(form.bytes, value, at % 7 ? value.length + 8 : 1),
  )
  for (const [at, row] of rows.entries())
    assert.ok(values[at].equals(form.decode(form.bytes, bytesOf(row))), `row ${at}`)
})

test('many rows share a few buffers, and any number of them holds about twice its size at most', () => {
  const packer = new Packer()
  const rows = []
  for (let count = 1; count <= 1_000; count++) {
    rows.push(packer.pack(form.bytes, filled(count, 298), 364))
    assert.ok(heldBy(rows) <= 2.1 * 300 * count, `${count} rows`)
  }
  assert.ok(new Set(rows.map(({ source }) => source)).size < 30)
})

test.run()
