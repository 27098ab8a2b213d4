// The front as a process, with the peer token and the cluster's tokens.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { answeringNodes, freePorts } from '../../ops/machine/local/ports.ts'
import { built, Child } from '../support/cluster/child.ts'
import { PEER_TOKEN, TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'

const test = suite('front process')

test('a password reaches its own keyspace until it is revoked, and no other token does', async () => {
  const cluster = await TestCluster.start({ shardmasters: 1, groups: [1], storage: 'memory' })
  const front = new Child('front')
  try {
    const [port] = await freePorts(1)
    const url = `http://127.0.0.1:${port}`
    const peerTokenFile = join(cluster.folder, 'front.token')
    writeFileSync(peerTokenFile, PEER_TOKEN, { mode: 0o600 })
    front.run(
      built('ops/start-front.js', [
        ...['--listen', `127.0.0.1:${port}`, '--data', join(cluster.folder, 'front')],
        ...['--peer-token-file', peerTokenFile, '--shardmasters', cluster.shardmasterUrls.join()],
      ]),
    )
    const ctl = async (line: string) =>
      JSON.parse(await shardctlSays(['--json', ...line.split(' ')], cluster.shardctlEnv))
    const call = (path: string, authorization: string) => {
      const body = JSON.stringify({ key: btoa('key') })
      return fetch(`${url}/v3/kv/${path}`, { method: 'POST', headers: { authorization }, body })
    }
    await ctl('keyspace create shop')
    await until('the front listens', async () => {
      assert.ok(front.isRunning, front.output)
      return (await answeringNodes([{ name: 'front', port }])).length > 0
    })
    const shop = await ctl('keyspace credentials shop')
    const other = await ctl('keyspace credentials default')
    assert.is((await call('put', shop.password)).status, 200)
    assert.is((await (await call('range', shop.password)).json()).count, '1')
    const { header, count } = await (await call('range', other.password)).json()
    assert.equal([header.revision, count], ['1', undefined])
    const reader = await ctl('keyspace credentials shop --read k')
    assert.is((await call('range', reader.password)).status, 200)
    assert.is((await call('put', reader.password)).status, 403)
    // Release 0.6.0 refuses this format, where it would drop the permissions.
    const copy = readFileSync(join(cluster.folder, 'front', 'cluster-tokens.json'), 'utf8')
    assert.is(JSON.parse(copy).format, 2)
    for (const token of [TOKEN, PEER_TOKEN]) assert.is((await call('range', token)).status, 401)
    const headers = { authorization: `Bearer ${shop.password}` }
    assert.is((await fetch(`${cluster.shardmasterUrls[0]}/v1/config`, { headers })).status, 401)
    assert.ok((await ctl('token revoke shop')).confirmed.includes(`front ${url}`))
    assert.is((await call('range', shop.password)).status, 401)
  } finally {
    await front.kill()
    await cluster.stop()
  }
})

test.run()
