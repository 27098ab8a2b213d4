// python-etcd3 sends its token twice in each call, and etcd reads the first.

import { request } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { startGuardedFront } from '../../support/etcd/programs.ts'

const test = suite('repeated headers')

test('the first of two tokens counts, in gRPC and in the gateway', async () => {
  const { etcd, url, password, stop } = await startGuardedFront()
  const overGrpc = async tokens => {
    etcd.metadata.remove('token')
    for (const token of tokens) etcd.metadata.add('token', token)
    return etcd.call('Range', { key: 'a' }).then(Boolean, () => false)
  }
  const overJson = name => tokens =>
    new Promise((resolve, reject) => {
      const options = { method: 'POST', headers: { [name]: tokens }, agent: false }
      request(`${url}/v3/kv/range`, options, response =>
        resolve(response.resume().statusCode === 200),
      )
        .on('error', reject)
        .end('{"key":"YQ=="}')
    })
  try {
    for (const passes of [overGrpc, overJson('authorization'), overJson('grpc-metadata-token')]) {
      assert.is(await passes([password, password]), true)
      assert.is(await passes([password, 'wrong']), true)
      assert.is(await passes(['wrong', password]), false)
    }
  } finally {
    await stop()
  }
})

test.run()
