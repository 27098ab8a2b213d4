// A program in TypeScript as it was written against the first release: every method, option and result
// of the client library, by the names and types that were published. It is not to be brought up to
// date: what no longer compiles or holds here breaks the programs of others.

import assert from 'node:assert/strict'
import {
  type BatchResult,
  Clerk,
  type ClerkOptions,
  type ConfigView,
  type Entry,
  type Operation,
  type Outcome,
  type PlanView,
  ShardglassError,
  ShardmasterClient,
  type ShardmasterClientOptions,
  type WriteCondition,
} from 'shardglass'

export type Place = {
  readonly shardmasters: readonly string[]
  readonly nodes: readonly string[]
  readonly token: string
}

const TRACE = `00-${'ab'.repeat(16)}-${'cd'.repeat(8)}-00`
const GENEROUS_MS = 30_000

export async function keysProgram({ shardmasters, token }: Place): Promise<void> {
  const options: ClerkOptions = {
    ...{ shardmasters, token, timeoutMs: GENEROUS_MS },
    ...{ attemptTimeoutMs: 5_000, traceParent: TRACE },
  }
  const clerk = new Clerk(options)
  const { signal } = new AbortController()
  const { version } = await clerk.put('ts/a', 'hello')
  assert.ok(Number.isSafeInteger(version) && version > 0)
  const found: Entry | null = await clerk.get('ts/a', { timeoutMs: GENEROUS_MS, signal })
  assert.deepEqual([found?.value.toString(), found?.version], ['hello', version])
  const bytes = new Uint8Array([0, 255, 10])
  assert.ok(
    (await clerk.put('ts/a', bytes, { condition: { ifVersion: version } })).version > version,
  )
  assert.deepEqual([...((await clerk.get('ts/a'))?.value ?? [])], [0, 255, 10])
  assert.notEqual(await clerk.get('ts/a', { consistency: 'stale' }), undefined)
  assert.equal(await clerk.get('ts/none', { consistency: 'linearizable' }), null)
  const present: WriteCondition = { ifPresent: true }
  await clerk.put('ts/a', 'again', { condition: present, timeoutMs: GENEROUS_MS, signal })
  const fresh = await clerk.put('ts/b', 'new', { condition: { ifAbsent: true } })

  const one = await clerk.cas('ts/c', 'one', null)
  const two = await clerk.cas('ts/c', 'two', one.version)
  assert.deepEqual([one.isWritten, two.isWritten], [true, true])
  assert.deepEqual(await clerk.cas('ts/c', 'no', one.version), { ...two, isWritten: false })
  assert.equal((await clerk.cas('ts/c', 'no', null, { signal })).isWritten, false)

  const first = await clerk.putHash('ts/h', 'hello')
  assert.equal(first.previous.length, 0)
  const second = await clerk.putHash('ts/h', 'x', { condition: { ifVersion: first.version } })
  assert.equal(second.previous.toString(), '1335831723')

  assert.equal(await clerk.delete('ts/b', { condition: { ifVersion: fresh.version } }), true)
  assert.equal(await clerk.delete('ts/b'), false)
  await batches(clerk)
  await failures(clerk)
  const config: ConfigView | null = await clerk.config({ timeoutMs: GENEROUS_MS })
  assert.equal(config?.shards.length, 64)
  await clerk.close()
}

async function batches(clerk: Clerk): Promise<void> {
  const operations: readonly Operation[] = [
    { op: 'put', key: 'ts/1', value: 'one' },
    { op: 'put', key: 'ts/2', value: Buffer.from('two'), condition: { ifAbsent: true } },
    { op: 'puthash', key: 'ts/3', value: 'x' },
    { op: 'get', key: 'ts/c' },
    { op: 'get', key: 'ts/none' },
    { op: 'delete', key: 'ts/none' },
    { op: 'put', key: 'ts/a', value: 'x', condition: { ifVersion: 9_999 } },
  ]
  const results: readonly BatchResult[] = await clerk.batch(operations, { timeoutMs: GENEROUS_MS })
  assert.deepEqual(
    results.map(result => result.type),
    ['written', 'written', 'value', 'value', 'noSuchKey', 'noSuchKey', 'conditionFailed'],
  )
  const [written, , , value, , , refused] = results
  assert.ok(written?.type === 'written' && written.version > 0)
  assert.equal(value?.type === 'value' && value.value.toString(), 'two')
  const current = await clerk.get('ts/a')
  assert.equal(refused?.type === 'conditionFailed' && refused.version, current?.version)
}

async function failures(clerk: Clerk): Promise<void> {
  const condition = await failure(clerk.put('ts/a', 'x', { condition: { ifAbsent: true } }))
  const outcome: Outcome = condition.outcome
  assert.deepEqual(
    [condition.code, outcome, condition.status],
    ['condition-failed', 'not_applied', 412],
  )
  assert.equal(condition.name, 'ShardglassError')
  assert.equal(condition.message, `condition-failed: ${condition.detail}`)
  assert.equal(condition.asUnknown().outcome, 'unknown')
  const badKey = await failure(clerk.put('', 'x'))
  assert.deepEqual([badKey.code, badKey.outcome], ['bad-request', 'not_applied'])
  const missing = { condition: { ifPresent: true } } as const
  assert.equal((await failure(clerk.put('ts/none', 'x', missing))).code, 'condition-failed')
  const aborted = await failure(clerk.get('ts/a', { signal: AbortSignal.abort() }))
  assert.deepEqual([aborted.code, aborted.outcome], ['aborted', 'not_applied'])
}

async function failure(call: Promise<unknown>): Promise<ShardglassError> {
  const error = await call.then(
    () => null,
    (reason: unknown) => reason,
  )
  if (error instanceof ShardglassError) return error
  throw new Error(`not a ShardglassError: ${String(error)}`)
}

/** Moves shard `shard` to group 2, and back if it came from group 1. */
export async function configsProgram({ shardmasters, token }: Place): Promise<void> {
  const options: ShardmasterClientOptions = {
    ...{ shardmasters, token, timeoutMs: GENEROUS_MS },
    ...{ attemptTimeoutMs: 5_000, traceParent: TRACE },
  }
  const client = new ShardmasterClient(options)
  const latest: ConfigView = await client.query()
  const { num, shards, groups, partitioner, cause, at } = latest
  assert.deepEqual([partitioner, groups['1']?.length, typeof cause.op], ['hash', 3, 'string'])
  assert.ok(at > 0)
  const shard = shards.indexOf(1)
  const plan: PlanView = await client.plan({ op: 'move', shard, gid: 2 })
  assert.deepEqual([plan.base, plan.warnings.length >= 0], [num, true])
  const moved = await client.move(shard, 2, { ifConfig: plan.base, reason: 'a program' })
  assert.deepEqual([moved.num, moved.shards[shard], moved.cause.reason], [num + 1, 2, 'a program'])
  const stale = await failure(client.change({ op: 'move', shard, gid: 1 }, { ifConfig: num }))
  assert.deepEqual([stale.code, stale.outcome], ['condition-failed', 'not_applied'])
  assert.equal((await client.query(num)).shards[shard], 1)
  assert.deepEqual(
    (await client.history(2)).map(config => config.num),
    [num + 1, num],
  )
  const watching = new AbortController()
  for await (const config of client.watch(num, watching.signal)) {
    assert.equal(config.num, num + 1)
    watching.abort()
  }
  assert.equal((await failure(client.leave(99))).status, 404)
  assert.equal((await client.join(1, groups['1'] ?? [])).num, num + 1, 'it is there already')
  await client.close()
}
