import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { httpPort } from '../../../../ops/procedures/backup/capture/http-port.ts'
import { ClusterClock } from '../../../../ops/procedures/backup/cluster-clock.ts'
import { ShardglassError } from '../../../../server/client/clerk.ts'

const test = suite("a backup's requests to replicas")

function callRefused(shardmastersSay: number | null) {
  const body = Buffer.from('{"code":"unauthorized","detail":"the token is not known"}')
  const query = async () => {
    if (shardmastersSay === 200) return {}
    throw new ShardglassError({ code: 'x', detail: '', status: shardmastersSay })
  }
  const port = httpPort({
    connections: { exchange: async () => ({ type: 'answered', status: 401, headers: {}, body }) },
    shardmasters: { query },
    token: 't',
    clock: new ClusterClock(),
    signal: new AbortController().signal,
  })
  return port.call({ url: 'replica', replica: 0 }, { gid: 1, step: { op: 'track' } }, 1_000)
}

test('a replica that does not know the token ends the backup only if the shardmasters agree', async () => {
  for (const status of [200, null])
    assert.deepEqual(await callRefused(status), {
      type: 'silent',
      cause: 'replica: the token is not known',
    })
  await assert.rejects(callRefused(401), { status: 401 })
})

test.run()
