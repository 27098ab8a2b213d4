// What a peer token has opened ends when it leaves the file, with or without TLS.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  followPeerTokens,
  followRetiredTokens,
  RETIRED_TOKENS_MAX,
} from '../../../server/credentials/peer-tokens.ts'
import { dashboardToken } from '../../../server/http/gate/auth.ts'
import { AcceptedTokens } from '../../../server/http/tokens/accepted-tokens.ts'
import { KvNode, withServer } from '../../support/http/kv-node.ts'
import { until } from '../../support/until.ts'

const test = suite('a removed peer token')
const folder = mkdtempSync(join(tmpdir(), 'removed-token-'))
const write = (name, text) => writeFileSync(join(folder, name), text, { mode: 0o600 })
const path = join(folder, 'peer.token')
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: shardglass-peer\r\n'
const STREAM = {
  ...{ method: 'GET', path: '/v1/stream', role: 'reader', isForPeers: true, doc: {} },
  handle: () => ({ status: 200, headers: [], body: { events } }),
}

async function* events(signal) {
  yield 'open'
  await once(signal, 'abort')
}

test.after(() => rmSync(folder, { recursive: true }))

test('its channels, relays and streams end, and those of the other token stay', async () => {
  write('peer.token', 'new\nold\n')
  write('tokens.json', '[]')
  const reloads = []
  const lifecycle = { log() {}, onReload: reload => reloads.push(reload) }
  const peerTokens = followPeerTokens(path, lifecycle)
  const tokens = new AcceptedTokens(join(folder, 'tokens.json'), peerTokens, lifecycle)
  const { app } = new KvNode({ auth: tokens.auth, moreRoutes: [STREAM] })
  const onUpgrade = (_, socket) => socket.resume().write('HTTP/1.1 101 Switching Protocols\r\n\r\n')
  const work = async ({ port }) => {
    const open = async (target, token, more = 'Connection: close\r\n') => {
      const socket = connect(port, '127.0.0.1').on('error', () => {})
      socket.write(
        `GET ${target} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${token}\r\n${more}\r\n`,
      )
      assert.match(String(await once(socket, 'data')), / (101|200) /)
      return socket.resume()
    }
    const openAll = token =>
      Promise.all([
        open('/peer/channel', token, UPGRADE),
        open('/peer/relay', token, UPGRADE),
        open('/v1/stream', token),
        open('/v1/stream', dashboardToken(token)),
      ])
    const [old, current] = [await openAll('old'), await openAll('new')]
    write('peer.token', 'new\n')
    // Only the peer token's file is read again: a reload of the other would close them too.
    reloads[0]()
    await until('all of the old token have ended', () => old.every(one => one.closed), 10_000)
    assert.not.ok(current.some(one => one.closed))
    for (const socket of current) socket.destroy()
  }
  await withServer(app, work, { onUpgrade }).finally(() => tokens.stop())
})

test('the newest retired tokens are kept for the history, and their file may come and go', () => {
  const levels = []
  const retired = followRetiredTokens(path, level => levels.push(level))
  assert.equal(retired(), [])
  const tokens = Array.from({ length: RETIRED_TOKENS_MAX + 1 }, (_, at) => `token${at}\n`)
  write('peer.token.retired', tokens.reverse().join(''))
  assert.equal([retired().length, retired().at(-1)], [RETIRED_TOKENS_MAX, 'token1'])
  write('peer.token.retired', '')
  assert.equal([retired(), levels], [[], ['error']])
})

test.run()
