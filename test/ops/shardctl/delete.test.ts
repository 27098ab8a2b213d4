// How `shardctl del --prefix` goes through many keys, and what it says when it breaks off.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { deleteKeys } from '../../../ops/shardctl/delete-prefix.ts'
import { CODE, type Session } from '../../../ops/shardctl/session.ts'
import { Clerk, type ListOptions, ShardglassError } from '../../../server/client/clerk.ts'
import { printed } from '../../support/printed.ts'

const test = suite('shardctl del --prefix')
const { deletePrefix } = Clerk.prototype

test('many keys are deleted shard by shard, a few of each in turn', async () => {
  const keys = Array.from({ length: 1_000 }, (_, index) => String(1_000 + index))
  const turns: (number | undefined)[] = []
  async function* list({ after = '', shard, limit }: ListOptions) {
    turns.push(shard)
    const own = keys.filter(key => key > after && (shard ?? Number(key) % 2) === Number(key) % 2)
    for (const key of own.slice(0, limit)) yield { key }
  }
  const deleted: string[] = []
  const batch = async (operations: readonly { readonly key: string }[]) => {
    deleted.push(...operations.map(({ key }) => key))
    return []
  }
  const clerk = { deletePrefix, list, batch, router: { ready: async () => ({ shards: [1, 1] }) } }
  await deleteKeys({ clerk } as unknown as Session, '1', { yes: true, fast: true })
  assert.equal(deleted.sort(), keys)
  assert.equal(turns, [undefined, 0, 1, 0, 1, 0, 1])
})

test('an interrupted delete says how many keys are gone', async () => {
  async function* list() {
    for (let index = 0; index < 250; index++) yield { key: `many/${index}` }
    throw new ShardglassError({ code: 'timeout', detail: 'no next page', outcome: 'not_applied' })
  }
  const clerk = { deletePrefix, list, batch: async () => [], router: { ready: async () => null } }
  const session = { clerk, isJson: true } as unknown as Session
  const { code, err } = await printed(() => deleteKeys(session, 'many/', { yes: true }))
  assert.is(code, CODE.unavailable)
  const { outcome, detail } = JSON.parse(err)
  assert.is(outcome, 'unknown')
  assert.match(detail, /^timeout: no next page; at least 200 keys are deleted/)
})

test('a delete that is refused from its first key reports only the reason', async () => {
  async function* list() {
    yield { key: 'many/0' }
  }
  const error = Object.assign(new Error('no writer'), { outcome: 'not_applied' })
  const clerk = {
    deletePrefix,
    list,
    batch: async () => [{ type: 'failed', error }],
    router: { ready: async () => null },
  }
  const session = { clerk } as unknown as Session
  assert.is(await deleteKeys(session, 'many/', { yes: true }).catch(String), 'Error: no writer')
})

test.run()
