// Streaming responses end when their token does, and leave connections for other clients.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CONNECTIONS_MAX } from '../../../server/base/limits.ts'
import { createApp } from '../../../server/http/app.ts'
import { createAuth } from '../../../server/http/gate/auth.ts'
import { WATCHERS_MAX } from '../../../server/http/gate/bounds.ts'
import type { Route } from '../../../server/http/route.ts'
import { BOUNDS } from '../../../server/http/server.ts'
import {
  hasReserveFor,
  WATCH_CAPACITY,
  watchCapacityOf,
} from '../../../server/http/watch/capacity.ts'
import { AUTH_OPTIONS, TOKENS, withServer } from '../../support/http/kv-node.ts'

const test = suite('streams')

/** What a reader gets of two events, between which the tokens become these. */
async function heardAcross(tokens: Parameters<typeof createAuth>[0]['tokens']): Promise<string> {
  const auth = createAuth(AUTH_OPTIONS)
  let goOn = (): void => undefined
  async function* events(): AsyncGenerator<string> {
    const changed = new Promise<void>(resolve => {
      goOn = resolve
    })
    yield 'before'
    await changed
    yield ' after'
  }
  const handle = () => ({ status: 200, headers: [], body: { events } })
  const route: Route = { method: 'GET', path: '/s', role: 'reader', doc: { summary: '' }, handle }
  let heard = ''
  await withServer(createApp({ auth, onFault: () => undefined }, [route]), async ({ port }) => {
    const headers = { authorization: `Bearer ${TOKENS.reader}` }
    const { body } = await fetch(`http://127.0.0.1:${port}/s`, { headers })
    try {
      for await (const chunk of body!) {
        heard += Buffer.from(chunk)
        auth.replaceTokens(tokens)
        goOn()
      }
    } catch {
      heard += ' broken'
    }
  })
  return heard
}

test('a stream sends nothing more once its token is revoked, or is for other keys', async () => {
  const [reader, ...others] = AUTH_OPTIONS.tokens
  assert.is(await heardAcross(others), 'before broken')
  assert.is(await heardAcross([{ ...reader, prefix: 'tenant/' }]), 'before broken')
  assert.is(await heardAcross([reader]), 'before after')
})

test('beyond its capacity a node has a reserve of watches for the tokens that have few', () => {
  const reserveAt = (size: number, own: number): boolean =>
    hasReserveFor(
      { watches: { size }, waits: { size: 0 }, inProcess: { size: 1, *[Symbol.iterator]() {} } },
      own,
    )
  const full = WATCH_CAPACITY
  assert.equal(
    [reserveAt(full, 0), reserveAt(full, full), reserveAt(2 * full, 0)],
    [true, false, false],
  )
})

test('a node with all its watchers has connections left for requests and peers', () => {
  assert.ok(BOUNDS.connectionsMax - WATCHERS_MAX >= CONNECTIONS_MAX)
})

test('watchers leave file descriptors free under any limit', () => {
  const under = files =>
    watchCapacityOf(`Max processes  99  99\nMax open files  ${files}  ${files}\n`)
  assert.equal([256, 1_024, 65_536, 'unlimited'].map(under), [128, 768, WATCHERS_MAX, WATCHERS_MAX])
  assert.is(watchCapacityOf(''), WATCHERS_MAX)
})

test.run()
