// The benchmark of tracing's cost assumes that one side is traced and the other is not.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { instancesAnswer } from '../../../server/telemetry/otlp/archive-responses.ts'
import { Shardglass } from './shardglass.ts'

const test = suite('a cluster with and without tracing')

test('traces are made and metrics are read while the cluster is seen, and only then', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'seen-test-'))
  const system = await Shardglass.start({ folder, replicas: 1, shards: 1, env: {} })
  try {
    const url = await system.leaderUrl()
    const headers = { authorization: `Bearer ${system.token}` }
    const tracedPuts = async (): Promise<number> => {
      const newest = async (): Promise<number> => {
        const answer = await fetch(`${url}/v1/instances?limit=1`, { headers })
        return instancesAnswer.parse(await answer.json()).instances[0]?.slot ?? 0
      }
      const before = await newest()
      for (let put = 0; put < 3; put++) {
        const request = { method: 'PUT', body: 'v', headers }
        assert.ok((await fetch(`${url}/v1/kv/a`, request)).ok)
      }
      return (await newest()) - before
    }
    await system.see(false)
    assert.equal([await tracedPuts(), await system.scrape()], [0, 0])
    await system.see(true)
    assert.ok((await tracedPuts()) >= 3)
    assert.is(await system.scrape(), 4, 'three shardmasters and a replica')
  } finally {
    await system.stop()
    rmSync(folder, { recursive: true, force: true })
  }
})

test.run()
