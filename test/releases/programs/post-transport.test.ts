// `--peer-transport post` lets nodes replicate through proxies that do not pass on `Upgrade`.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import { suite } from 'uvu'
import { TestCluster } from '../../support/cluster/cluster.ts'
import { keyPerShard } from '../../support/cluster/recovered.ts'
import { settled } from '../../support/cluster/settled.ts'

const test = suite('peers behind plain proxies')
const proxies: Server[] = []
let cluster: TestCluster

test.after(async () => {
  await cluster?.stop()
  for (const server of proxies) server.close().closeAllConnections()
})

async function proxy({ port }): Promise<string> {
  const server = createServer((incoming, outgoing) => {
    const { method, url: path, headers } = incoming
    const forwarded = request({ host: '127.0.0.1', port, method, path, headers }, response => {
      response.pipe(outgoing.writeHead(response.statusCode, response.headers))
    })
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  })
  server.on('upgrade', (_, socket) => socket.destroy())
  proxies.push(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

test('groups join, reach the newest cluster version, commit together and hand over shards', async () => {
  const flags = ['--peer-transport', 'post']
  const shape = { shardmasters: 1, groups: [3, 1], shardmasterFlags: ['--shards', '2'] }
  cluster = await TestCluster.start({ ...shape, flags, proxy })
  const clerk = cluster.clerk(120_000)
  const keys = keyPerShard(await clerk.config(), 'key/')
  const value = randomBytes(200_000)
  await clerk.atomic(
    [],
    keys.map(key => ({ op: 'put', key, value })),
  )
  await settled(cluster, { config: await cluster.shardmasters().leave(2), gids: [1, 2] })
  for (const key of keys) assert.ok(value.equals((await clerk.get(key)).value), key)
})

test.run()
