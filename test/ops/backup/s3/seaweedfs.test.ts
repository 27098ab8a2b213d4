import assert from 'node:assert/strict'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { BUCKET } from '../../../support/s3/front.ts'
import { isolate, startSeaweedFs } from '../../../support/s3/seaweedfs.ts'
import { test, useBackend } from './scenarios.ts'

isolate()
const server = await startSeaweedFs()
useBackend(server.backend)

test('a wrong secret key is refused', async () => {
  const { code, err } = await runShardctl(['backup', 'check', `s3://${BUCKET}`], {
    AWS_SECRET_ACCESS_KEY: 'wrong',
  })
  assert.equal(code, 4)
  assert.match(err, /check the secret key/)
})

test.run()
