import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import { ClusterReader } from '../../dashboard/model/cluster-reader.ts'
import { statusJson } from '../support/dashboard/node-views.ts'
import { runInVirtualTime } from '../support/steady-clock.ts'

const test = suite('polls of a slow node')
runInVirtualTime(test)

/** The error of each poll, when the node's status comes after these delays. */
async function errorsAfter(delaysMs: readonly number[]): Promise<readonly (string | null)[]> {
  let delayMs = 0
  const server = createServer(({ url }, response) => {
    if (url === '/v1/status') setTimeout(() => response.end(statusJson({})), delayMs).unref()
    else response.writeHead(404).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const reader = new ClusterReader({
    shardmasters: [`http://127.0.0.1:${server.address().port}`],
    nodes: [],
    token: () => 'token',
    nowMs: () => Date.now(),
    onFault: assert.ifError,
  })
  const errors: (string | null)[] = []
  for (delayMs of delaysMs) {
    await reader.refresh()
    errors.push(reader.view.nodes[0].error)
  }
  await reader.close()
  server.close().closeAllConnections()
  return errors
}

test('a node that has become slow is not reported as silent', async () => {
  assert.deepEqual(await errorsAfter([800, 1_500, 2_500]), [null, null, null])
})

test('a calm node that freezes is reported after 1 s, each time', async () => {
  const silent = 'no response in time'
  assert.deepEqual(await errorsAfter([0, 1_100, 1_100]), [null, silent, silent])
})

test.run()
