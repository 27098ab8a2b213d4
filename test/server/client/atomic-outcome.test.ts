import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { commitAtomic } from '../../../server/client/atomic/atomic.ts'
import { Numbering } from '../../../server/client/calls/numbering.ts'

const test = suite('the outcome of a failed transaction')

const TIMEOUT = { type: 'urn:shardglass:timeout', detail: 'late', outcome: 'unknown' }
const FAILURES = [
  { type: 'answer', status: 504, body: Buffer.from(JSON.stringify(TIMEOUT)) },
  { type: 'answer', status: 502, body: Buffer.from('Bad Gateway') },
]

/** Commits a check and the operations. The caller gives up after the first attempt. */
async function outcomeAfter(failure, operations): Promise<string> {
  const control = new AbortController()
  const sources = {
    connections: { exchange: async () => failure },
    numbering: new Numbering(),
    router: {
      ready: async () => undefined,
      onRefused: () => undefined,
      coordinatorKey: () => 'a',
      target: () => ({ base: 'node' }),
      headersFor: () => ({}),
      learn: () => control.abort(),
    },
    timeoutMs: 60_000,
  }
  const checks = [{ key: 'a', version: 1 }]
  return commitAtomic(checks, operations, { signal: control.signal }, sources).catch(
    error => error.outcome ?? error.stack,
  )
}

test('only a transaction with a write can end as unknown', async () => {
  for (const failure of FAILURES) {
    assert.is(await outcomeAfter(failure, []), 'not_applied')
    assert.is(await outcomeAfter(failure, [{ op: 'get', key: 'b' }]), 'not_applied')
    assert.is(await outcomeAfter(failure, [{ op: 'delete', key: 'b' }]), 'unknown')
  }
})

test.run()
