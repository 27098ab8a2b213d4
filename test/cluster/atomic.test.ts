// The sum of accounts in two groups stays constant while leaders die and shards move.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Clerk } from '../../server/client/clerk.ts'
import { whileShardsMove } from '../support/cluster/churn.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { prepare } from '../support/prepare.ts'
import { sized } from '../support/size.ts'

const test = suite('transactions')
let cluster: TestCluster
const ACCOUNTS = Array.from({ length: 6 }, (_, index) => `account/${index}`)
const BEGIN = 1_000

prepare(test, async () => {
  cluster = await TestCluster.start({
    groups: [3, 3],
    shardmasters: sized(1, 3),
    shardmasterFlags: ['--shards', sized('8', '64')],
  })
})
test.after(() => cluster?.stop())

/** All of them as they were at one time. */
function sum(clerk: Clerk): Promise<number> {
  return clerk.transact(async transaction => {
    const values = await Promise.all(ACCOUNTS.map(key => transaction.get(key)))
    return values.reduce((total, value) => total + Number(value), 0)
  })
}

test('the sum of accounts is constant under transfers, reads and crashes', async () => {
  const clerk = cluster.clerk()
  await clerk.atomic(
    [],
    ACCOUNTS.map(key => ({ op: 'put', key, value: String(BEGIN) })),
  )
  let isOver = false
  let moved = 0
  /** By banker. */
  const turns = [0, 0, 0]
  const banker = async (seed: number): Promise<void> => {
    const own = cluster.clerk()
    for (let turn = seed; !isOver; turn += 7) {
      const [from = '', to = ''] = [turn, turn * 5 + 1].map(at => ACCOUNTS[at % ACCOUNTS.length])
      if (from === to) continue
      const amount = turn % 50
      if (turn % 2 === 0) {
        const ops = [
          [from, -amount],
          [to, amount],
        ] as const
        await own.atomic(
          [],
          ops.map(([key, by]) => ({ op: 'add', key, amount: by })),
        )
      } else {
        await own.transact(async transaction => {
          const [one, other] = [await transaction.get(from), await transaction.get(to)]
          transaction.put(from, String(Number(one) - amount))
          transaction.put(to, String(Number(other) + amount))
        })
      }
      moved += 1
      turns[seed - 1] += 1
      // Whoever reads all of them needs a moment in which none changes.
      if (moved % 10 === 0) await lookedAt()
    }
  }
  let looks = 0
  const lookedAt = () => {
    const before = looks
    return until('somebody has looked', () => isOver || looks > before, 60_000)
  }
  const bankers = [1, 2, 3].map(banker)
  const progress = () => Math.min(looks, ...turns)
  await whileShardsMove(cluster, { killsLeaders: true, progress }, async rounds => {
    try {
      await until('enough was moved and looked at', async () => {
        assert.is(await sum(clerk), BEGIN * ACCOUNTS.length)
        looks += 1
        return moved > sized(30, 100) && looks > sized(3, 10) && rounds() >= sized(2, 8)
      })
    } finally {
      isOver = true
      await Promise.all(bankers)
    }
  })
  assert.is(await sum(clerk), BEGIN * ACCOUNTS.length)
})

test('shardctl says what was done, and what kept it from happening', async () => {
  const shardctl = (change: object | string) => {
    const text = typeof change === 'string' ? change : JSON.stringify(change)
    return runShardctl(['atomic', text], cluster.shardctlEnv, null)
  }
  const create = {
    checks: [{ key: 'one', version: 0 }],
    ops: [
      { op: 'put', key: 'one', value: '1' },
      { op: 'put', key: 'two', value: '2', ttl: 60 },
    ],
  }
  const [first, again] = [await shardctl(create), await shardctl(create)]
  assert.equal([first.code, first.out.toString()], [0, 'done\n'], first.err)
  const { version } = await cluster.clerk().get('one')
  assert.is(again.code, 1)
  assert.is(again.out.toString(), `nothing was changed: one has version ${version}\n`)
  assert.is((await shardctl('no json')).code, 2)
  assert.is((await shardctl({ ops: [{ op: 'puthash', key: 'one', value: '' }] })).code, 2)
})

test('shardctl reads keys at one instant', async () => {
  const output = async (...args: string[]) =>
    (await runShardctl(args, cluster.shardctlEnv, null)).out.toString()
  await output('put', 'instant/a', 'x')
  const gets = JSON.stringify({ ops: ['instant/a', 'instant/b'].map(key => ({ op: 'get', key })) })
  assert.match(await output('atomic', gets), /a: version \d+, value "x"\ninstant.b: absent\n$/)
  const { results } = JSON.parse(await output('--json', 'atomic', gets))
  assert.equal(
    results.map(({ value }) => value),
    ['x', null],
  )
  assert.is(await output('list', 'instant/', '--snapshot', '--count'), '1\n')
  assert.is(await output('export', 'instant/', '--snapshot'), '{"key":"instant/a","value":"x"}\n')
})

test('shardctl takes a change as HTTP does, also from a file that an editor has saved', async () => {
  const long = 'x'.repeat(700_000)
  const ops = [
    { op: 'put', key: 'bytes', value: { base64: '/w==' }, version: 0 },
    ...['long 1', 'long 2'].map(key => ({ op: 'put', key, value: long })),
  ]
  const file = Buffer.from(`\ufeff${JSON.stringify({ ops })}\r\n`)
  const shardctl = () => runShardctl(['atomic', '-'], cluster.shardctlEnv, file)
  assert.equal([(await shardctl()).code, (await shardctl()).code], [0, 1])
  assert.equal((await cluster.clerk().get('bytes'))?.value, Buffer.from([255]))
  const { err } = await runShardctl(['atomic', '{"ops":{}}'], cluster.shardctlEnv, null)
  assert.match(err, 'the transaction must be JSON')
})

test('shardctl reads a transaction after a byte-order mark, and refuses a repeated member', async () => {
  const run = (members: string) => {
    const file = Buffer.from(`\ufeff{"ops":[{"op":"put","key":"wide",${members}}]}`)
    return runShardctl(['atomic', '-'], cluster.shardctlEnv, file)
  }
  assert.is((await run('"value":"größe"')).code, 0)
  assert.match((await run('"value":"1","value":"2"')).err, 'ops, entry 1 has "value" twice')
  assert.is(String((await cluster.clerk().get('wide'))?.value), 'größe')
})

test.run()
