import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Group } from '../../../ops/procedures/backup/capture/group.ts'
import { AdminCalls, jsonPost } from '../../../ops/procedures/restore/admin-calls.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'
import { configOf, refusal, scriptedNode } from './scripted-node.ts'

const test = suite('a client that cannot reach a leader')
runInVirtualTime(test)
const OK = { status: 204, headers: { etag: '"7"' } }
const REDIRECT = refusal(421, 'wrong-group', {
  config: 1,
  gid: 1,
  leader: 0,
  outcome: 'not_applied',
})
const open = []

test.after.each(() => Promise.all(open.splice(0).map(one => one.close())))

function keep(one) {
  open.push(one)
  return one
}
const node = async answer => keep(await scriptedNode(answer))

test('a Clerk writes through a follower, and returns to the leader once that responds', async () => {
  let isCut = true
  const leader = await node(() => (isCut ? 'silence' : OK))
  const follower = await node(({ headers }) => (headers['shardglass-direct'] ? REDIRECT : OK))
  const master = await node(() => configOf(1, [1], { 1: [leader.url, follower.url] }))
  const clerk = keep(new Clerk({ shardmasters: [master.url], token: 't', timeoutMs: 1_000 }))
  const puts = () => leader.got.filter(({ method }) => method === 'PUT')
  await until('a second probe', () => clerk.put('a', 'x').then(() => leader.got.length > 2))
  assert.is(puts().length, 1)
  assert.is(follower.got[1].headers['idempotency-key'], puts()[0].headers['idempotency-key'])
  isCut = false
  await until('a direct put', () => clerk.put('a', 'x').then(() => puts().length > 1), 3_000)
})

test('a Clerk whose requests all succeed learns new addresses before the old ones are gone', async () => {
  const old = await node(() => ({ ...OK, headers: { ...OK.headers, 'shardglass-config': '2' } }))
  const successor = await node(() => OK)
  const master = await node((_, count) =>
    configOf(count, [1], { 1: [(count > 1 ? successor : old).url] }),
  )
  const clerk = keep(new Clerk({ shardmasters: [master.url], token: 't' }))
  await until(
    'the new address',
    () => clerk.put('a', 'x').then(() => successor.got.length > 0),
    3_000,
  )
  assert.is(master.got.length, 2)
})

test('concurrent calls that miss one shardmaster all move on to the next', async () => {
  const [silent, other] = [await node(() => 'silence'), await node(() => configOf(1, [0], {}))]
  const shardmasters = [silent.url, other.url]
  const client = keep(new ShardmasterClient({ shardmasters, token: 't', timeoutMs: 1_500 }))
  await Promise.all([client.query(), client.query()])
  assert.is(other.got.filter(({ target }) => target === '/v1/config').length, 2)
})

test('a restore lets a follower forward once the leader has not responded', async () => {
  const leader = await node(() => 'reset')
  const loaded = configOf(1, [0], {})
  const follower = await node(({ headers }) =>
    headers['shardglass-direct'] === '0' ? loaded : REDIRECT,
  )
  const calls = keep(new AdminCalls({ token: 't', timeoutMs: 1_000 }))
  const post = () => calls.post([leader.url, follower.url], () => jsonPost('/v1/restore', {}))
  await post()
  await post()
  assert.equal([leader.got.length, follower.got.length], [2, 3])
})

test('a backup calls the leader through a follower, and tries it again only in a survey', async () => {
  const [calls, state] = [[], { now: 0, isCut: true }]
  const call = async ({ url, relayTo }) => {
    calls.push(url + (relayTo ?? ''))
    if (url === 'a' && state.isCut) return { type: 'silent', cause: 'timeout' }
    return url === 'a' || relayTo === 0 ? { type: 'tracked' } : { type: 'redirect', leader: 0 }
  }
  const group = new Group(1, { call, now: () => state.now })
  group.learn(['a', 'b', 'c'], true)
  await group.callAny({ op: 'track' }, 100)
  Object.assign(state, { now: 60_000, isCut: false })
  await group.callLeader({ op: 'fence' }, 100)
  await group.callAny({ op: 'track' }, 100)
  assert.equal(calls, ['a', 'b', 'b0', 'b0', 'a'])
})

test.run()
