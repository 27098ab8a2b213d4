// A program written against fa4d86b that uses every feature which that release added to the client
// library. It takes the library as an argument, so that any release's can run it. Do not update it.

import assert from 'node:assert/strict'
import type * as Shardglass from '../../../server/client/clerk.ts'

type Clerk = Shardglass.Clerk
type Place = { readonly shardmasters: readonly string[]; readonly token: string }

const TIMEOUT_MS = 60_000
const HOUR_MS = 3_600_000
let runs = 0

/** Needs groups 1 and 2. Leaves no key behind, and every shard with its group. */
export async function featuresProgram(library: typeof Shardglass, place: Place): Promise<void> {
  const clerk = new library.Clerk({ ...place, timeoutMs: TIMEOUT_MS, refreshMs: 30_000 })
  const masters = new library.ShardmasterClient({ ...place, timeoutMs: TIMEOUT_MS })
  const prefix = `features-${++runs}/`
  // Enough to fall into both groups.
  const keys = Array.from({ length: 24 }, (_, at) => `${prefix}n/${10 + at}`)
  try {
    await transactions(clerk, keys)
    await moves(masters)
    assert.deepEqual(
      await valuesOf(clerk, keys),
      keys.map(() => '10'),
    )
    await lists(clerk, `${prefix}n/`, keys)
    await ttlsAndWatches(clerk, `${prefix}ttl`)
    await locks(clerk, `${prefix}lock`)
    await assert.rejects(async () => clerk.put(prefix, '', { ttlMs: -1 }), library.ArgumentError)
    await Promise.all(keys.map(key => clerk.delete(key)))
  } finally {
    await Promise.all([clerk.close(), masters.close()])
  }
}

async function transactions(clerk: Clerk, keys: readonly string[]): Promise<void> {
  const [first = ''] = keys
  const added = await clerk.add(first)
  assert.equal(added.value, 1)
  const { value, version } = await clerk.add(first, -1)
  assert.equal(value, 0)
  const adds = keys.map(key => ({ op: 'add', key, amount: 5 }) as const)
  const refused = await clerk.atomic([{ key: first, version: added.version }], adds)
  assert.deepEqual(refused, { isDone: false, key: first, version })
  assert.equal((await clerk.atomic([{ key: first, version }], adds)).isDone, true)
  await clerk.transact(async t => {
    for (const key of keys) t.put(key, String(2 * Number(await t.get(key))))
  })
}

/** One shard in each direction, and back. */
async function moves(masters: Shardglass.ShardmasterClient): Promise<void> {
  const { shards } = await masters.query()
  const back = [1, 2]
    .filter(gid => shards.includes(gid))
    .map(gid => ({ shard: shards.indexOf(gid), gid }))
  const away = back.map(({ shard, gid }) => ({ shard, gid: 3 - gid }))
  assert.notDeepEqual((await masters.moves(away, { pin: true })).shards, shards)
  assert.deepEqual((await masters.moves(back, { pin: false })).shards, shards)
  assert.ok((await masters.upgrade()).rules >= 2)
}

async function lists(clerk: Clerk, prefix: string, keys: readonly string[]): Promise<void> {
  const all = await collect(clerk.list({ prefix, values: true }))
  assert.deepEqual(
    all.map(({ key, value, ttlMs }) => [key, String(value), ttlMs]),
    keys.map(key => [key, '10', null]),
  )
  const page = await collect(clerk.list({ prefix, after: keys[1], limit: 2 }))
  assert.deepEqual(
    page.map(({ key, value }) => [key, value]),
    keys.slice(2, 4).map(key => [key, null]),
  )
  assert.equal(await clerk.count({ from: keys[3], to: keys[9] }), 6)
}

async function ttlsAndWatches(clerk: Clerk, key: string): Promise<void> {
  const signal = AbortSignal.timeout(2 * TIMEOUT_MS)
  const { version } = await clerk.put(key, 'a', { ttlMs: HOUR_MS })
  const [listed] = await collect(clerk.list({ prefix: key }))
  assert.ok(listed?.ttlMs > HOUR_MS / 2)
  const listing = await collect(
    clerk.watch({ prefix: key, signal }),
    ({ type }) => type === 'current',
  )
  const [reset, put, current] = listing.slice(-3)
  assert.deepEqual(
    [reset.type, put.type, put.key, put.version, String(put.value)],
    ['reset', 'put', key, version, 'a'],
  )
  // The key expires once the resumed watch is known to be running.
  await clerk.put(key, 'b')
  for await (const event of clerk.watch({ prefix: key, after: current.cursor, signal })) {
    if (event.type === 'put')
      assert.deepEqual([String(event.value), await clerk.touch(key, 1_000)], ['b', true])
    if (event.type !== 'delete') continue
    assert.deepEqual([event.isExpired, await clerk.get(key)], [true, null])
    return
  }
  assert.fail('the watch did not report the expiry')
}

async function locks(clerk: Clerk, name: string): Promise<void> {
  const first = await clerk.lock(name, { ttlMs: HOUR_MS, value: 'holder' })
  assert.deepEqual([await valuesOf(clerk, [name]), first.signal.aborted], [['holder'], false])
  await assert.rejects(clerk.lock(name, { timeoutMs: 0 }), {
    code: 'timeout',
    outcome: 'not_applied',
  })
  const waiting = clerk.lock(name, { ttlMs: HOUR_MS })
  await first.release()
  const second = await waiting
  assert.ok(second.version > first.version)
  await second.release()
}

function valuesOf(clerk: Clerk, keys: readonly string[]): Promise<string[]> {
  return Promise.all(keys.map(async key => String((await clerk.get(key))?.value)))
}

async function collect<T>(items: AsyncIterable<T>, isLast = (_: T) => false): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) {
    found.push(item)
    if (isLast(item)) break
  }
  return found
}
