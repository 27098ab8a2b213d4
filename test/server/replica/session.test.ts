// Which replies an open session keeps.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { OpenSession, type ReplyCodec } from '../../../server/replica/session.ts'

const test = suite('an open session')
const BOUNDS = { replies: 100, bytes: 25 }
const AS_TEXT: ReplyCodec<string> = {
  lengthOf: reply => reply.length,
  write: (writer, reply) => void writer.raw(Buffer.from(reply)),
  decode: bytes => Buffer.from(bytes).toString(),
}

test('acknowledged replies free their space for later ones', () => {
  const session = new OpenSession(null, AS_TEXT)
  for (let acked = 0; acked < 10; acked += 2) {
    const batch = [1, 2].map(more => ({ client: 'c', number: acked + more, acked, fingerprint: 7 }))
    for (const id of batch) session.remember(id, { reply: 'ten bytes.', at: 0 }, BOUNDS)
    assert.equal(
      batch.map(id => session.lookUp(id, 7).type),
      ['repeated', 'repeated'],
    )
  }
})

test.run()
