// The HTTP routes of the fleet, and the client's calls to them.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { ShardmasterClient } from '../../../../server/client/shardmaster/client.ts'
import { probeAgent } from '../../../../server/runtime/discovery/agent-probe.ts'
import { shardmasterCalls } from '../../../../server/shardmaster/calls.ts'
import { fromJson } from '../../../../server/shardmaster/config/schema.ts'
import { fixedRules } from '../../../support/core/fixed-rules.ts'
import { TOKENS, withServer } from '../../../support/http/kv-node.ts'
import { ShardmasterNode } from '../../../support/http/shardmaster-node.ts'
import { reportOf } from '../../shardmaster/fleet/agents.ts'

const test = suite('machine routes')

/** A follower, whose probes find what `found` returns. */
function follower(found = () => ({ type: 'reached', ...reportOf(1) })) {
  const probed = []
  const node = new ShardmasterNode(2, {
    probeAgent: async url => {
      probed.push(url)
      return found()
    },
  })
  node.group.rules = fixedRules(RULES.at(-1))
  const ask = async (method, path, init) => {
    const response = await node.request(method, `/v1/machines${path}`, init)
    return { status: response.status, ...(await response.json()) }
  }
  const report = (json, token = TOKENS.peer) => ask('POST', '/report', { json, token })
  return { node, probed, ask, report }
}

test('any shardmaster verifies an agent once, and returns its orders', async () => {
  const { probed, ask, report } = follower()
  for (const _ of [1, 2]) {
    const { type, assignment } = await report({ ...reportOf(1), fromLaterRelease: true })
    assert.equal([type, assignment.record.name], ['assigned', 'm1'])
  }
  assert.equal(probed, ['https://m1.test:4000'])
  const { machines, history } = await ask('GET', '', { token: TOKENS.reader })
  assert.equal([machines[0].last.version, history[0].op], ['0.4.0', 'admit'])
  assert.equal((await ask('GET', '?history=0')).history, [])
})

test('a machine behind a wrong address learns the cause, and shows as an applicant', async () => {
  const cases = [
    [{ type: 'failed', cause: 'timed out' }, 'waiting', 'timed out'],
    [{ type: 'reached', ...reportOf(2) }, 'refused', 'another machine responds'],
  ]
  for (const [found, state, cause] of cases) {
    const { ask, report } = follower(() => found)
    const { type, reason } = await report(reportOf(1))
    assert.is(type, state)
    assert.match(reason, cause)
    const { applicants } = await ask('GET', '')
    assert.equal(applicants, [{ name: 'm1', id: reportOf(1).id, state, reason }])
  }
})

test('only the peer token can have a host probed that is not allowed', async () => {
  const { probed, report } = follower()
  const { status, detail } = await report(reportOf(1), TOKENS.admin)
  assert.equal([status, probed], [400, []])
  assert.match(detail, 'not allowed here')
})

test('bad input is rejected with its cause', async () => {
  const { ask, report } = follower()
  const act = (json, query = '') => ask('POST', query, { json })
  const cases = [
    [() => report({ ...reportOf(1), id: 'short' }), 400, 'the report is not valid: id'],
    [() => report({ ...reportOf(1), name: 'two\nlines' }), 400, 'the report is not valid: name'],
    [() => report({ type: 'problem' }), 400, 'the report is not valid'],
    [() => report([]), 400, 'must be of type object'],
    [() => ask('GET', '?history=1001'), 400, 'history must be 0 to 1000'],
    [() => act({ op: 'pause' }, '?preview=yes'), 400, 'preview must be true or false'],
    [() => act({ op: 'reboot' }), 400, 'op is not valid'],
    [() => act({ op: 'drain', name: 'm1' }), 400, 'forMs must be of type number'],
    [() => act({ op: 'repairAfter', ms: 5 }), 400, 'from 1 s to 30 d'],
    [() => act({ op: 'decommission', name: 'm1' }), 404, 'there is no machine m1'],
    [() => act({ op: 'addGroup' }, '?preview=true'), 409, 'no machine runs under an agent'],
  ]
  for (const [send, expected, cause] of cases) {
    const { status, detail } = await send()
    assert.is(status, expected, cause)
    assert.match(detail, cause)
  }
})

test('the client reads the fleet, previews an action, and takes it', async () => {
  const { node, report } = follower()
  await report(reportOf(1))
  await withServer(node.app, async ({ port }) => {
    const shardmasters = [`http://127.0.0.1:${port}`]
    const client = new ShardmasterClient({ shardmasters, token: TOKENS.admin })
    try {
      const preview = await client.changeMachines({ op: 'pause' }, { isPreview: true })
      assert.is((await client.machines()).pausedBy, null)
      assert.equal(await client.changeMachines({ op: 'pause' }), preview)
      const { pausedBy, machines, history } = await client.machines(1)
      assert.equal([pausedBy, machines.length, history.length], ['boss', 1, 1])
    } finally {
      await client.close()
    }
  })
})

test('requests and replies survive the way between shardmasters', async () => {
  const identity = { type: 'reached', name: 'm1', id: reportOf(1).id, boot: 'first' }
  const { node, ask, report } = follower(() => identity)
  await report(reportOf(1))
  await ask('POST', '', { json: { op: 'addGroup', gid: 1, size: 1 } })
  await ask('GET', '')
  const sent = (schema, value) => fromJson(schema, JSON.parse(JSON.stringify(value)))
  for (const request of node.backend.seen) {
    const reply = node.group.ask(request)
    assert.equal(sent(shardmasterCalls.request, request), request)
    assert.equal(sent(shardmasterCalls.reply, reply), reply)
  }
})

test('a probe presents the peer token, and tells an agent from anything else', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'probe-'))
  const caller = { cluster: 'test', peerTokenFile: join(folder, 'peer.token') }
  writeFileSync(caller.peerTokenFile, TOKENS.peer, { mode: 0o600 })
  const identity = { name: 'm1', id: reportOf(1).id, boot: 'first' }
  let body = JSON.stringify(identity)
  const server = createServer(({ url, headers }, response) => {
    const isRight = url === '/v1/agent' && headers.authorization === `Bearer ${TOKENS.peer}`
    response.writeHead(isRight ? 200 : 401).end(body)
  })
  await new Promise(resolve => server.listen(0, '127.0.0.1', resolve))
  const probe = () => probeAgent(`http://127.0.0.1:${server.address().port}`, caller)
  try {
    assert.equal(await probe(), { type: 'reached', ...identity })
    body = '<html>'
    assert.match((await probe()).cause, 'no agent of this cluster')
    server.on('connection', socket => socket.destroy())
    assert.is((await probe()).type, 'failed')
  } finally {
    server.close()
    rmSync(folder, { recursive: true })
  }
})

test.run()
