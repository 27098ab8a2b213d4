// Several replicas behind the one server, route table and feed of a process.

import { once } from 'node:events'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { appOf } from '../../../server/http/app.ts'
import { Entries } from '../../../server/http/entries.ts'
import { newShared } from '../../../server/http/exchange.ts'
import { createAuth } from '../../../server/http/gate/auth.ts'
import { jsonResponse } from '../../../server/http/route.ts'
import { RouteTable } from '../../../server/http/route-table.ts'
import { Listener } from '../../../server/http/server.ts'
import { AUTH_OPTIONS, rawExchange, TOKENS } from '../../support/http/kv-node.ts'
import { until } from '../../support/until.ts'

const test = suite('entries of a process')

function entryOf(gid, { config = 1, epoch = 0, isReady = true, acts } = {}) {
  return {
    gid,
    shared: newShared({ auth: createAuth(AUTH_OPTIONS), onFault: assert.unreachable, acts }),
    isReady: () => isReady,
    describe: () => ({ config }),
    cluster: () => ({ shards: 1, gids: [gid], epoch }),
    gateway: { call: async () => ({ reply: gid }) },
  }
}

function entriesOf(...all) {
  const entries = new Entries()
  for (const entry of all) entries.add(entry)
  return entries
}

const via = async (entries, gid) => (await entries.gateway.call({ type: 'changes', gid })).reply

test('the feed calls a group through its own replica if that is ready, else through the newest that is', async () => {
  const all = [entryOf(1), entryOf(2, { config: 2 }), entryOf(3, { config: 3, isReady: false })]
  const entries = entriesOf(...all)
  const chosen = () => Promise.all([1, 2, 3, 4].map(gid => via(entries, gid)))
  assert.equal(await chosen(), [1, 2, 2, 2])
  await entries.withdraw(all[1])
  assert.equal(await chosen(), [1, 1, 1, 1])
  entries.remove(all[0])
  assert.equal(await chosen(), [3, 3, 3, 3])
  for (const entry of all.slice(1)) entries.remove(entry)
  assert.is(await via(entries, 1), null)
})

test('the feed follows the newest configuration, and keeps its epoch when the last replica goes', () => {
  const all = [entryOf(1), entryOf(2, { config: 2, epoch: 5, isReady: false })]
  const entries = entriesOf(...all)
  assert.equal(entries.cluster().gids, [2])
  for (const entry of all) entries.remove(entry)
  assert.equal(entries.cluster(), { shards: 0, gids: [], epoch: 5 })
})

test('a group has one entry', () => {
  assert.throws(() => entriesOf(entryOf(1), entryOf(1)), /one replica of a group/)
})

for (const isHot of [true, false]) {
  test(`each port selects its entry, and closes only its own connections, ${isHot ? 'on' : 'off'} the fast path`, async () => {
    const handle = (_, { gid }) => jsonResponse({ gid })
    const table = new RouteTable([{ method: 'GET', path: '/who', role: 'public', isHot, handle }])
    const listener = new Listener()
    const open = gid =>
      listener.open({ app: appOf(table, entryOf(gid)), host: '127.0.0.1', port: 0 })
    const ports = [await open(1), await open(2)]
    const request = 'GET /who HTTP/1.1\r\nHost: localhost\r\n\r\n'
    const sockets = ports.map(({ port }) => connect(port, '127.0.0.1').on('error', () => {}))
    const ask = async socket => String(await once(socket.write(request) && socket, 'data'))
    try {
      assert.match(await ask(sockets[0]), '{"gid":1}')
      assert.match(await ask(sockets[1]), '{"gid":2}')
      await ports[0].close({ graceMs: 60_000 })
      await until('its connection has ended', () => sockets[0].destroyed)
      assert.match(await ask(sockets[1]), '{"gid":2}')
      await ports[1].close({ graceMs: 0 })
      ports.push(await open(3))
      assert.match(
        await rawExchange(ports[2].port, request, text => text.endsWith('}')),
        '{"gid":3}',
      )
    } finally {
      for (const port of ports) await port.close({ graceMs: 0 })
    }
  })
}

for (const [state, result, status] of [
  ['has no result', new Promise(() => {}), 503],
  ['waits for the audit log', jsonResponse({}), 200],
]) {
  test(`a replica that ends answers an administrative request that ${state}`, async () => {
    const recorder = { record: () => new Promise(() => {}) }
    const entry = entryOf(1, { acts: { recorder, name: 'kv1-0' } })
    const entries = entriesOf(entry)
    const route = {
      method: 'POST',
      path: '/v1/upgrade/finish',
      role: 'admin',
      handle: () => result,
    }
    const app = appOf(new RouteTable([route]), entry)
    const port = await new Listener().open({ app, host: '127.0.0.1', port: 0 })
    try {
      const headers = { authorization: `Bearer ${TOKENS.admin}` }
      const url = `http://127.0.0.1:${port.port}${route.path}`
      const response = fetch(url, { method: 'POST', headers })
      await until('the request has begun', () => entry.shared.open.size === 1)
      entries.remove(entry)
      assert.is((await response).status, status)
    } finally {
      await port.close({ graceMs: 0 })
    }
  })
}

test.run()
