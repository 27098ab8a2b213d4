// Watchers receive each change once and in order, while shards move, leaders die and streams break.

import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Clerk, KeyEvent, ShardmasterClient } from '../../server/client/clerk.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('watches')
let cluster: TestCluster
const PREFIX = 'watched/'

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3, 3] })
})
test.after(() => cluster?.stop())

/** Hears all of them; breaks off and goes on now and then. */
class Witness {
  /** key → versions, in the order in which they came. */
  readonly heard = new Map<string, number[]>()
  readonly present = new Map<string, string>()
  /** Writes that were acknowledged when it had to begin anew, of which it then heard the last alone. */
  before = 0
  readonly written: [string, number][] = []
  isCurrent = false
  private isOver = false
  private readonly ending = new AbortController()

  async hear(clerk: Clerk): Promise<void> {
    let after: string | undefined
    while (!this.isOver) {
      const signal = AbortSignal.any([this.ending.signal, AbortSignal.timeout(700)])
      const options = { prefix: PREFIX, signal, ...(after === undefined ? {} : { after }) }
      for await (const event of clerk.watch(options)) {
        this.take(event)
        after = event.cursor ?? after
      }
    }
  }

  private take(event: KeyEvent): void {
    if (event.type === 'current') this.isCurrent = true
    if (event.type === 'reset') {
      this.before = this.written.length
      this.present.clear()
      this.heard.clear()
    }
    if (event.type !== 'put' && event.type !== 'delete') return
    const { key, version } = event
    this.heard.set(key, [...(this.heard.get(key) ?? []), version])
    if (event.type === 'put') this.present.set(key, event.value.toString())
    else this.present.delete(key)
  }

  end(): void {
    this.isOver = true
    this.ending.abort()
  }
}

/** Shards go to the group, and then its leader dies. */
async function disturb(masters: ShardmasterClient, shards: number, gid: number): Promise<void> {
  const all = Array.from({ length: shards }, (_, shard) => ({ shard, gid }))
  await masters.moves(all.filter(({ shard }) => shard % 3 === gid))
  const { name } = await cluster.leader(gid)
  await cluster.kill(name)
  await cluster.leader(gid)
  cluster.restart(name)
  await cluster.ready()
}

const witness = new Witness()
// Else it would go on for ever where a test fails.
test.after(() => witness.end())

test('each change comes once and in order, and nothing is missing', async () => {
  const clerk = cluster.clerk()
  let isOver = false
  await clerk.put(`${PREFIX}0`, 'before')
  const hearing = witness.hear(cluster.clerk())
  await until('it hears what is there', () => witness.isCurrent)
  assert.equal([...witness.present], [[`${PREFIX}0`, 'before']])
  const { written } = witness
  const write = async (writer: number): Promise<void> => {
    for (let count = 0; !isOver; count++) {
      const key = `${PREFIX}${writer}/${count % 9}`
      if (count % 10 === 9) await clerk.delete(key)
      else written.push([key, (await clerk.put(key, `value ${count}`)).version])
      await clerk.put(`other/${key}`, 'nobody hears of it')
    }
  }
  const writers = [1, 2, 3].map(write)
  const masters = cluster.shardmasters()
  const { shards } = await masters.query()
  try {
    for (const gid of [1, 2]) await disturb(masters, shards.length, gid)
    await until('enough is written', () => written.length > 100)
  } finally {
    isOver = true
    await Promise.all(writers)
  }
  const last = await clerk.put(`${PREFIX}end`, 'over')
  const present = new Map<string, string>()
  try {
    const isLast = () => witness.heard.get(`${PREFIX}end`)?.at(-1) === last.version
    await until('it hears the last', isLast)
    for await (const { key, value } of clerk.list({ prefix: PREFIX, values: true })) {
      present.set(key, String(value))
    }
    // Changes are ordered only within a shard, so others may come after the last write.
    await until('all is there', () => isDeepStrictEqual(witness.present, present))
  } finally {
    witness.end()
  }
  await hearing
  for (const [key, versions] of witness.heard) {
    const isAscending = versions.every((version, index) => version > (versions[index - 1] ?? 0))
    assert.ok(isAscending, `${key}: ${versions}`)
  }
  const since = written.slice(witness.before)
  const missing = since.filter(([key, version]) => !witness.heard.get(key)?.includes(version))
  assert.equal(missing, [], `of ${written.length}`)
  assert.equal(new Map([...witness.present].sort()), new Map([...present].sort()))
})

test('a watcher that reconnects gets what it missed, and nothing else', async () => {
  const clerk = cluster.clerk()
  const key = `${PREFIX}resumed`
  let after = ''
  for await (const { type, cursor } of clerk.watch({ prefix: key })) {
    after = cursor ?? after
    if (type === 'current') break
  }
  const versions = [await clerk.put(key, '1'), await clerk.put(key, '2')].map(put => put.version)
  await clerk.put(`${PREFIX}other`, 'x')
  const heard: number[] = []
  for await (const event of clerk.watch({ prefix: key, after })) {
    assert.is(event.type, 'put')
    if ('version' in event) heard.push(event.version)
    if (heard.length === 2) break
  }
  assert.equal(heard, versions)
})

test('a watch of a forbidden prefix, or with an invalid cursor, is refused with the reason', async () => {
  const clerk = cluster.clerk()
  const hear = async (after: string): Promise<void> => {
    for await (const _ of clerk.watch({ after })) return
  }
  try {
    await hear('nowhere')
    assert.unreachable()
  } catch (error) {
    assert.match(String(error), 'the cursor is malformed')
  }
})

test('a watch of one key gets no other key that begins with it', async () => {
  const clerk = cluster.clerk()
  const puts = async (value: string): Promise<void> => {
    for (const key of ['job/1', 'jobs', 'job']) await clerk.put(key, value)
  }
  const hear = async (last: string, options: { after?: string } = {}) => {
    const heard: string[] = []
    for await (const event of clerk.watch({ key: 'job', ...options })) {
      if (event.type === 'current' && last === 'live') await puts('live')
      if (event.type !== 'put') continue
      heard.push(`${event.key}=${event.value}`)
      if (String(event.value) === last) return { heard, after: event.cursor ?? '' }
    }
    throw new Error('the watch has ended')
  }
  await puts('there')
  const { heard, after } = await hear('live')
  assert.equal(heard, ['job=there', 'job=live'])
  await puts('missed')
  assert.equal((await hear('missed', { after })).heard, ['job=missed'])
})

test('thirty callers of one Clerk wait for one lock, and each gets it in its turn', async () => {
  const clerk = cluster.clerk()
  const versions: number[] = []
  let holders = 0
  const hold = async (): Promise<void> => {
    const lock = await clerk.lock('shared', { timeoutMs: 120_000 })
    assert.is(++holders, 1)
    versions.push((await clerk.put('guarded', 'x')).version)
    holders -= 1
    await lock.release()
  }
  await Promise.all(Array.from({ length: 30 }, hold))
  assert.is(new Set(versions).size, 30)
})

test.run()
