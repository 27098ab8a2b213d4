import '../../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import { ProxyTargets } from '../../../../ops/machine/agent/proxy-targets.ts'
import { runInVirtualTime } from '../../../support/steady-clock.ts'

const test = suite("the targets of a machine's proxy")
runInVirtualTime(test)

/** Whether each probe has found the target, which responds after these delays. */
async function probesAfter(delaysMs: readonly number[]): Promise<readonly boolean[]> {
  let delayMs = 0
  const server = createServer((_, response) => setTimeout(() => response.end(), delayMs).unref())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const targets = new ProxyTargets(null, { freshMs: 0, watchMs: 0 })
  const found: boolean[] = []
  for (delayMs of delaysMs)
    found.push((await targets.choose([`http://127.0.0.1:${server.address().port}`])) !== null)
  await targets.close()
  server.close().closeAllConnections()
  return found
}

test('a target that has become slow is not given up', async () => {
  assert.deepEqual(await probesAfter([2_500, 4_000, 6_000]), [true, true, true])
})

test('a calm target that freezes is given up after 3 s, each time', async () => {
  assert.deepEqual(await probesAfter([0, 3_100, 3_100]), [true, false, false])
})

test.run()
