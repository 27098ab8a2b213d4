// Watches of the client against nodes that freeze or stall.

import '../../support/steady-clock.ts'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { configOf } from './scripted-node.ts'

const test = suite('failover of watches')
runInVirtualTime(test)
const cleanups = []
test.after.each(() => Promise.all(cleanups.splice(0).map(cleanup => cleanup())))

const PING = ': ping\n\n'
const STALLED = 'event: stalled\ndata: {"detail":"no group"}\n\n'
const current = id => `id: ${id}\nevent: current\ndata: {}\n\n`
const frozen = () => undefined
const sends = chunk => response => response.write(chunk)
const refuses = (status, detail) => response =>
  response.writeHead(status).end(JSON.stringify({ detail }))

async function node(serve) {
  const requests = []
  const server = createServer(async (request, response) => {
    requests.push(`${request.method} ${request.url} ${await text(request)}`.trim())
    serve(response, request)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  cleanups.push(() => server.close().closeAllConnections())
  return { url: `http://127.0.0.1:${server.address().port}`, requests }
}

async function clerkOf(...serves) {
  const nodes = await Promise.all(serves.map(node))
  const clerk = new Clerk({ endpoints: nodes.map(({ url }) => url), token: 't' })
  cleanups.push(() => clerk.close())
  return { clerk, nodes }
}

/** The first cursors that arrive within 5 s of the steady clock. */
async function cursors(clerk, count, { onEvent, ...options } = {}) {
  const all = []
  for await (const { cursor } of clerk.watch({ ...options, signal: AbortSignal.timeout(5_000) })) {
    if (all.push(cursor) === count) break
    await onEvent?.()
  }
  return all
}

test('a watch leaves a frozen group within 5 s, and the next watch avoids it', async () => {
  const { clerk, nodes } = await clerkOf(
    sends(PING + current(1)),
    frozen,
    frozen,
    sends(current(2)),
  )
  const onStalled = assert.unreachable
  assert.equal(await cursors(clerk, 2, { onStalled }), ['1', '2'])
  assert.equal(await cursors(clerk, 1), ['2'])
  assert.equal(nodes[3].requests, ['GET /v1/watch?after=1', 'GET /v1/watch?'])
})

test('a slow consumer causes no failover', async () => {
  const { clerk } = await clerkOf(response => {
    response.write(PING + current(1))
    setTimeout(() => response.write(current(2)), 2_800)
  })
  assert.equal(await cursors(clerk, 2, { onEvent: () => pause(2_700) }), ['1', '2'])
})

test('a stall is reported once and is no event; if it lasts, another node is tried', async () => {
  const { clerk } = await clerkOf(sends(STALLED + STALLED), sends(STALLED + current(1)))
  const stalls = []
  assert.equal(await cursors(clerk, 1, { onStalled: detail => stalls.push(detail) }), ['1'])
  assert.equal(stalls, ['no group'])
})

test('a watch that reaches no node reports it, and ends with what its callback throws', async () => {
  const { clerk, nodes } = await clerkOf(response => response.destroy())
  const onStalled = detail => {
    throw new Error(`gave up: ${detail}`)
  }
  assert.match(await cursors(clerk, 1, { onStalled }).catch(String), `gave up: ${nodes[0].url}`)
})

test('a long cursor travels as a body', async () => {
  const after = 'a'.repeat(5_000)
  const { clerk, nodes } = await clerkOf(sends(current(1)))
  assert.equal(await cursors(clerk, 1, { after }), ['1'])
  assert.equal(nodes[0].requests, [`POST /v1/watch? ${after}`])
})

test('a watch of configurations leaves a frozen shardmaster, and throws if its token is refused', async () => {
  const config = num => `${PING}data: ${configOf(num, [0], {}).body}\n\n`
  const serves = [sends(config(1)), response => response.end(config(2)), refuses(401)]
  const shardmasters = (await Promise.all(serves.map(node))).map(({ url }) => url)
  const client = new ShardmasterClient({ shardmasters, token: 't' })
  cleanups.push(() => client.close())
  const configs = client.watch(0, AbortSignal.timeout(5_000))
  assert.equal([(await configs.next()).value?.num, (await configs.next()).value?.num], [1, 2])
  assert.is(await configs.next().catch(error => error.status), 401)
})

test.run()
