import { once } from 'node:events'
import { createServer } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as z from 'zod'
import { callJson, closeKeptConnections } from '../../../server/client/connection/call-node.ts'
import { type Said, scriptedNode } from './scripted-node.ts'

const test = suite('callJson')
const CALL = { path: '/v1/x', token: 'secret', timeoutMs: 5_000 }
const SHAPE = z.object({ n: z.number() })
const DENIED = JSON.stringify({ type: 'urn:shardglass:unauthorized', detail: 'unknown token' })

/** The response, the error's fault, status and code, and the outcome of a write. */
const CASES: readonly (readonly [Said, string, string])[] = [
  ['silence', 'timeout null timeout', 'unknown'],
  ['reset', 'unreachable null unreachable', 'unknown'],
  [{ status: 401, body: DENIED }, 'refused 401 unauthorized', 'not_applied'],
  [{ status: 404, body: '{"n":1}' }, 'refused 404 http-404', 'not_applied'],
  [{ status: 502, body: '<html>' }, 'refused 502 http-502', 'unknown'],
  [{ status: 200, body: '<html>' }, 'not-json 200 bad-answer', 'unknown'],
  [{ status: 200, body: '{}' }, 'odd 200 bad-answer', 'unknown'],
]

test('each failure has its fault, and only a write can have an unknown outcome', async () => {
  for (const [said, expected, ofWrite] of CASES) {
    const node = await scriptedNode(() => said)
    const call = { ...CALL, ...(said === 'silence' && { timeoutMs: 500 }) }
    const seen = []
    for (const more of [{}, { method: 'POST', isWrite: false }, { method: 'POST' }]) {
      const { error } = await callJson(node.url, { ...call, ...more }, SHAPE)
      seen.push(`${error.fault} ${error.status} ${error.code} ${error.outcome}`)
    }
    await node.close()
    const outcomes = ['not_applied', 'not_applied', ofWrite].map(one => `${expected} ${one}`)
    assert.equal(seen, outcomes)
  }
})

test('a write that is withdrawn, or meets no TLS or no listener, says so', async () => {
  const node = await scriptedNode(() => 'silence')
  const post = async (url: string, more = {}): Promise<string> => {
    const { error } = await callJson(url, { ...CALL, method: 'POST', ...more })
    return `${error.fault} ${error.outcome}`
  }
  const onStart = (cancel: () => void): void => {
    node.answer = () => cancel() ?? 'silence'
  }
  const seen = [await post(node.url, { onStart }), await post(node.url.replace('http', 'https'))]
  await node.close()
  seen.push(await post(node.url))
  assert.equal(seen, ['aborted unknown', 'tls not_applied', 'unreachable not_applied'])
})

test("the dashboard's redirect to its login names the mistake", async () => {
  const node = await scriptedNode(() => ({ status: 303, body: '' }))
  const { error } = await callJson(node.url, CALL)
  await node.close()
  assert.match(error.reason, 'the port of the dashboard')
})

test('the token and the JSON body are sent, and the response is decoded', async () => {
  const node = await scriptedNode(({ headers, body }) => ({
    status: 200,
    body: `["${headers.authorization}", "${headers['content-type']}", ${body}]`,
  }))
  const call = { ...CALL, method: 'PUT', json: { n: 1 } }
  const results = [await callJson(node.url, call), await callJson(node.url, call, () => null)]
  await node.close()
  assert.equal(results[0].value, ['Bearer secret', 'application/json', { n: 1 }])
  assert.is(results[1].error.fault, 'odd')
})

test('closing the shared pool ends its requests to a frozen node', async () => {
  const frozen = createServer(socket => socket.on('error', () => {}).resume())
  await once(frozen.listen(0, '127.0.0.1'), 'listening')
  const call = callJson(`https://127.0.0.1:${frozen.address().port}`, CALL)
  await once(frozen, 'connection')
  await closeKeptConnections()
  assert.is((await call).error.fault, 'aborted')
  frozen.close()
})

test.run()
