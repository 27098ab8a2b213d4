// What the rows on watches rest on: that the watchers are there, hear all, and are missed where they do not.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { drive } from '../../ops/compare/drive.ts'
import { Shardglass } from '../../ops/compare/shardglass.ts'
import { crowd, probe } from '../../ops/compare/watchers.ts'

const test = suite('watchers beside a load')
const LOAD = { target: 'shardglass', op: 'put', clients: 8, count: 3_000 } as const

test('a thousand watchers hear of their keys to the end, and the delay of one is measured', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'watchers-test-'))
  const system = await Shardglass.start({ folder, replicas: 1, shards: 4, env: {} })
  try {
    const figures = await crowd(system, () =>
      drive(system, LOAD, { seconds: 60, generator: 'load' }),
    )
    assert.is(figures.failed, 0)
    const { p50, p99 } = await probe('shardglass', 'request')(system, async () => ({
      ...figures,
      p50: 0,
      p99: 0,
    }))
    assert.ok(p50 > 0 && p99 >= p50)
    assert.match(
      String(await probe('etcd', 'answer')(system, async () => figures).catch(String)),
      'answered 404',
    )
  } finally {
    await system.stop()
    rmSync(folder, { recursive: true, force: true })
  }
})

test.run()
