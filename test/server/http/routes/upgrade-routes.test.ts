// The HTTP routes that show and finish an upgrade of the cluster version.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { RulesView } from '../../../../server/base/machine.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { TOKENS } from '../../../support/http/kv-node.ts'
import { ShardmasterNode } from '../../../support/http/shardmaster-node.ts'

const test = suite('upgrade routes')
const NEWEST = RULES.length - 1

type Wanted = Parameters<RulesView['change']>[0]

/** Three shardmasters that know newer rules, and group 1 of two replicas, which has not told anything. */
function upgrading(): { readonly node: ShardmasterNode; readonly wanted: readonly Wanted[] } {
  const node = new ShardmasterNode(2)
  const wanted: Wanted[] = []
  node.group.join(1)
  node.group.rules = {
    current: RULES[0],
    newest: NEWEST,
    without: [],
    members: () => [0, 1, 2].map(replica => ({ replica, knows: NEWEST, marked: 0 })),
    change: change => void wanted.push(change),
  }
  return { node, wanted }
}

async function ask(node: ShardmasterNode, method: string, path: string, init: object = {}) {
  const response = await node.request(method, path, init)
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

const finish = (node: ShardmasterNode, json: unknown) =>
  ask(node, 'POST', '/v1/upgrade/finish', { json })

test('a reader sees what the cluster waits for, at any shardmaster', async () => {
  const { node } = upgrading()
  const { status, body } = await ask(node, 'GET', '/v1/upgrade', { token: TOKENS.reader })
  assert.is(status, 200)
  const { groups, ...told } = body
  assert.equal(told, {
    rules: 0,
    newest: NEWEST,
    waitsFor: ['1/0', '1/1'],
    without: [],
    isHeld: false,
    startsInMs: null,
  })
  assert.equal((groups as unknown[])[1], {
    gid: 1,
    rules: null,
    members: [0, 1].map(replica => ({ replica, knows: null, marked: 0 })),
  })
})

test('only an admin finishes an upgrade', async () => {
  const { node, wanted } = upgrading()
  for (const token of [TOKENS.reader, TOKENS.writer, TOKENS.prefixed]) {
    const { status } = await ask(node, 'POST', '/v1/upgrade/finish', { token, json: {} })
    assert.is(status, 403)
  }
  assert.equal(wanted, [])
})

test('finishing skips replicas that were given up, and names all others', async () => {
  const { node, wanted } = upgrading()
  const refused = await finish(node, { without: ['1/1'] })
  assert.equal([refused.status, refused.body.outcome], [409, 'not_applied'])
  assert.match(String(refused.body.detail), /: 1\/0$/)
  assert.equal(wanted, [])
  assert.is((await finish(node, { without: ['1/0', '1/1'] })).status, 200)
  const without = [0, 1].map(replica => ({ gid: 1, replica }))
  assert.equal(wanted, [{ rules: NEWEST, without }])
})

test('a replica that does not exist cannot be given up', async () => {
  const { node, wanted } = upgrading()
  for (const name of ['1/2', '7/0', '0/3']) {
    const { status, body } = await finish(node, { without: ['1/0', '1/1', name] })
    assert.equal([status, body.detail], [400, `there is no replica ${name}`])
  }
  for (const body of [{ without: '1/1' }, { without: ['1'] }, { without: ['1/-1'] }, { all: 1 }]) {
    assert.is((await finish(node, body)).status, 400, JSON.stringify(body))
  }
  assert.equal(wanted, [])
})

test('finishing needs no body; one of another kind is refused', async () => {
  const node = new ShardmasterNode()
  assert.is((await ask(node, 'POST', '/v1/upgrade/finish')).status, 200)
  const headers = { 'content-type': 'text/plain' }
  const { status } = await ask(node, 'POST', '/v1/upgrade/finish', { headers, body: '{}' })
  assert.is(status, 415)
})

test.run()
