// `--peer-transport post` lets nodes replicate through proxies that do not pass on `Upgrade`.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import { suite } from 'uvu'
import { TestCluster } from '../../support/cluster/cluster.ts'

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

test('a group joins, elects a leader and serves', async () => {
  const flags = ['--peer-transport', 'post']
  cluster = await TestCluster.start({ shardmasters: 1, groups: [3], flags, proxy })
  const clerk = cluster.clerk(120_000)
  await clerk.put('greeting', 'hello')
  assert.equal(String((await clerk.get('greeting')).value), 'hello')
})

test.run()
