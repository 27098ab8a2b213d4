// Cursors as text.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KEY_BYTES_MAX, WATCH_SHARDS_MAX } from '../../../../server/base/limits.ts'
import {
  CURSOR_BYTES_MAX,
  parseCursor,
  START,
  UNKNOWN,
  VersionVector,
} from '../../../../server/http/watch/cursor.ts'
import { Random } from '../../../support/random.ts'
import { cursorAt, ORIGIN } from './groups.ts'

const test = suite('cursors')
const random = new Random(1, 'versions')
const spread = (from, width) =>
  Array.from({ length: WATCH_SHARDS_MAX }, () => from + Math.floor(random.next() * width))

test('every cursor is read back as it was written, needs no escaping, and fits in a request body', () => {
  for (const versions of [[0], [UNKNOWN, 5, 2 ** 50], spread(0, 1), spread(0, 2 ** 52)]) {
    for (const listedTo of [null, 'a.b', '\xff'.repeat(KEY_BYTES_MAX)]) {
      const text = new VersionVector(versions, 3).cursor(ORIGIN, listedTo)
      assert.equal(parseCursor(text), {
        origin: ORIGIN,
        vector: new VersionVector(versions, 3),
        listedTo,
      })
      assert.is(encodeURIComponent(text), text)
      assert.ok(text.length <= CURSOR_BYTES_MAX)
    }
  }
})

test('4,096 shards with about a thousand writes each fit in the 8 KB that proxies allow', () => {
  assert.ok(cursorAt(...spread(900, 200)).length < 8_000)
})

test('malformed and truncated texts are not cursors', () => {
  const cut = [cursorAt(1, 2, 3), cursorAt(...spread(0, 99))].map(text => text.slice(0, -2))
  for (const text of ['', START, 'a', 'b1.2.3', 'a1.2.', 'a1.-2.3', ...cut]) {
    assert.is(parseCursor(text), null, text)
  }
})

test.run()
