// The benchmark of imports assumes that each turn puts the stated number of keys, all new.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk } from '../../../server/client/clerk.ts'
import { drive } from './drive.ts'
import { Shardglass } from './shardglass.ts'

const test = suite('an import as a load')
const LOAD = { target: 'clerk', op: 'put', clients: 1, count: 2_500, isImport: true } as const

test('each turn adds its keys', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'import-test-'))
  const system = await Shardglass.start({ folder, replicas: 1, shards: 4, env: {} })
  const clerk = new Clerk({ shardmasters: system.clientUrls, token: system.token })
  try {
    for (const keys of [2_500, 5_000]) {
      const { perSecond } = await drive(system, LOAD, { seconds: 1, generator: 'load' })
      assert.ok(perSecond > 0)
      assert.is(await clerk.count({}), keys)
    }
  } finally {
    await clerk.close()
    await system.stop()
    rmSync(folder, { recursive: true, force: true })
  }
})

test.run()
