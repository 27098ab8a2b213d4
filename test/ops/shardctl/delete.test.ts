// How `shardctl del --prefix` goes through many keys, and what it says when it breaks off.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { deleteKeys } from '../../../ops/shardctl/keys/delete-prefix.ts'
import { CODE, type Session } from '../../../ops/shardctl/session.ts'
import { BULK_KEYS } from '../../../server/client/bulk/bulk-keys.ts'
import { Clerk, type ListOptions, ShardglassError } from '../../../server/client/clerk.ts'
import { printed } from '../../support/printed.ts'

const test = suite('shardctl del --prefix')
const { deletePrefix } = Clerk.prototype

const keys = Array.from({ length: 1_000 }, (_, index) => String(1_000 + index))
const SHARDS = 5
const TIMEOUT = new ShardglassError({
  code: 'timeout',
  detail: 'no next page',
  outcome: 'not_applied',
})

async function pageOf({ after = '', shard }: ListOptions) {
  const own = keys.filter(
    key => key > after && (shard === undefined || Number(key) % SHARDS === shard),
  )
  return { keys: own.slice(0, 100).map(key => ({ key })), next: own.length > 100 ? own[99] : null }
}

function sessionWith(calls: object): Session {
  const config = async () => ({ shards: Array(SHARDS).fill(1) })
  const clerk = { deletePrefix, [BULK_KEYS]: () => ({ config, page: pageOf, ...calls }) }
  return { clerk, isJson: true } as unknown as Session
}

test('many keys are deleted in several shards at once, a page of each in turn', async () => {
  const turns: (number | undefined)[] = []
  const page = (options: ListOptions) => {
    turns.push(options.shard)
    return pageOf(options)
  }
  const deleted: string[] = []
  let [inFlight, inFlightMax] = [0, 0]
  const batch = async (operations: readonly { readonly key: string }[]) => {
    inFlightMax = Math.max(inFlightMax, ++inFlight)
    await new Promise(setImmediate)
    inFlight -= 1
    deleted.push(...operations.map(({ key }) => key))
    return []
  }
  await deleteKeys(sessionWith({ page, batch }), '1', { yes: true })
  assert.equal(deleted.sort(), keys)
  assert.equal(turns, [undefined, 0, 1, 2, 3, 4, 0, 1, 2, 3, 4])
  assert.is(inFlightMax, 4)
})

test('an interrupted delete says how many keys are gone, with the batches in flight', async () => {
  const page = (options: ListOptions) =>
    options.shard === 1 ? Promise.reject(TIMEOUT) : pageOf(options)
  const session = sessionWith({
    page,
    batch: () => new Promise(resolve => setImmediate(resolve, [])),
  })
  const { code, err } = await printed(() => deleteKeys(session, 'many/', { yes: true }))
  assert.is(code, CODE.unavailable)
  const { outcome, detail } = JSON.parse(err)
  assert.is(outcome, 'unknown')
  assert.match(detail, /^timeout: no next page; at least 400 keys are deleted/)
})

test('a delete that is refused from its first key reports only the reason', async () => {
  const error = new ShardglassError({
    code: 'forbidden',
    detail: 'no writer',
    outcome: 'not_applied',
  })
  const session = sessionWith({ batch: async all => all.map(() => ({ type: 'failed', error })) })
  assert.is(await deleteKeys(session, 'many/', { yes: true }).catch(thrown => thrown), error)
})

test.run()
