// `shardctl export` and `del --prefix` meet a key that a committed transaction has not written yet.

import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { deleteKeys } from '../../../ops/shardctl/keys/delete-prefix.ts'
import { exportKeys } from '../../../ops/shardctl/keys/lists.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { DirectedShards } from '../../support/core/directed-shards.ts'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'

const test = suite('prefix commands after a transaction')

/** Group 2 has acknowledged a transaction; its commit is still on the way to group 1, which serves `g/new`. */
function afterCommit(): DirectedShards {
  const world = new DirectedShards(2)
  world.configure(2, 1, 1, 1)
  world.settle()
  const write = { op: 'put', value: Buffer.from('v') }
  const items = ['d', 'g/new'].map(key => ({ key, condition: { type: 'none' }, write }))
  const id = world.request(2, {
    type: 'atomic',
    items,
    session: { client: 't', number: 1, acked: 0 },
  })
  for (let turn = 0; turn < 9; turn++) {
    world.deliver(({ message }) => message.task?.type !== 'finish')
    for (const gid of world.gids) world.sync(gid)
  }
  assert.is(world.said(id), 'ok()')
  return world
}

/** The command's output. The commit arrives only after the command's first request to group 1. */
async function printed(world: DirectedShards, command): Promise<string> {
  const node = new KvNode({ cluster: () => ({ shards: 4, gids: [1, 2] }) })
  node.backend.submit = (request, done) => {
    const { gid = 1 } = request
    const id = world.request(gid, request)
    if (gid === 1) world.settle()
    done(world.replies.get(id))
  }
  let text = ''
  await withServer(node.app, async ({ port }) => {
    const clerk = new Clerk({
      endpoints: [`http://127.0.0.1:${port}`],
      token: TOKENS.admin,
      timeoutMs: 60_000,
    })
    mock.method(process.stdout, 'write', (chunk, done) => {
      text += chunk
      done?.()
      return true
    })
    try {
      await command({ clerk, isJson: false })
    } finally {
      mock.restoreAll()
      await clerk.close()
    }
  })
  return text
}

test('an export includes a key that a committed transaction still locks', async () => {
  const text = await printed(afterCommit(), session => exportKeys(session, 'g/', {}))
  assert.is(text, '{"key":"g/new","value":"v"}\n')
})

test('a delete by prefix removes a key that a committed transaction still locks', async () => {
  const world = afterCommit()
  const text = await printed(world, session => deleteKeys(session, 'g/', { yes: true }))
  assert.match(text, /^1 key/)
  assert.is(world.read(1, 'g/new'), 'noSuchKey')
})

test.run()
