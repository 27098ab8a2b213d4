// A program in plain JavaScript as it was written against the first release, run by Node alone:
// node clerk-program.mjs NODES TOKEN. See clerk-program.ts.

import assert from 'node:assert/strict'
import { Clerk, ShardglassError } from 'shardglass'

const [nodes = '', token = ''] = process.argv.slice(2)
const clerk = new Clerk({ endpoints: nodes.split(','), token, timeoutMs: 30_000 })
assert.equal(await clerk.config(), null)

await Promise.all(Array.from({ length: 200 }, (_, at) => clerk.put(`js/${at}`, String(at))))
const found = await Promise.all(Array.from({ length: 200 }, (_, at) => clerk.get(`js/${at}`)))
assert.deepEqual(
  found.map(entry => entry.value.toString()),
  Array.from({ length: 200 }, (_, at) => String(at)),
)
assert.equal((await clerk.cas('js/0', 'x', found[0].version)).isWritten, true)
assert.equal(await clerk.delete('js/0'), true)
assert.equal(await clerk.get('js/0'), null)

const wrong = new Clerk({ endpoints: nodes.split(','), token: 'x'.repeat(32) })
try {
  await wrong.put('js/1', 'x')
  assert.fail('a wrong token wrote')
} catch (error) {
  assert.ok(error instanceof ShardglassError && error instanceof Error)
  assert.deepEqual([error.code, error.outcome, error.status], ['unauthorized', 'not_applied', 401])
  assert.equal(typeof error.detail, 'string')
}
assert.throws(() => new Clerk({ endpoints: [], token }), TypeError)
await Promise.all([clerk.close(), wrong.close()])
console.log('done')
