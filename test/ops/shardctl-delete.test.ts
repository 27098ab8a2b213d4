// What `shardctl del --prefix` says when it breaks off.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { deleteKeys } from '../../ops/shardctl/lists.ts'
import type { Session } from '../../ops/shardctl/session.ts'

const test = suite('shardctl del --prefix')

test('one that breaks off says how many keys are gone', async () => {
  async function* list() {
    for (let index = 0; index < 250; index++) yield { key: `many/${index}` }
    throw new Error('no next page')
  }
  const session = { clerk: { list, batch: async () => [] }, isJson: false } as unknown as Session
  const { write } = process.stderr
  let said = ''
  process.stderr.write = text => {
    said += String(text)
    return true
  }
  const failure = await deleteKeys(session, 'many/', { yes: true }).catch(String)
  process.stderr.write = write
  assert.is(failure, 'Error: no next page')
  assert.match(said, /at least 200 keys are deleted/)
})

test.run()
