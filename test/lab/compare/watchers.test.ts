// The benchmarks of watches assume that the watchers are connected and get every change, and that a
// missed change is noticed.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { drive, type Figures } from './drive.ts'
import { Shardglass } from './shardglass.ts'
import type { System } from './system.ts'
import { crowd, probe } from './watchers.ts'

const test = suite('watchers beside a load')
const LOAD = { target: 'shardglass', op: 'put', clients: 8, count: 3_000 } as const

test('a thousand watchers hear of their keys to the end, and the delay of one is measured', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'watchers-test-'))
  const system = await Shardglass.start({ folder, replicas: 1, shards: 4, env: {} })
  try {
    const figures = await crowd(system, () =>
      drive(system, LOAD, { seconds: 60, generator: 'load' }),
    )
    assert.is(figures.failed, 0)
    const { p50, p99 } = await probe('shardglass', 'request')(system, async () => ({
      ...figures,
      p50: 0,
      p99: 0,
    }))
    assert.ok(p50 > 0 && p99 >= p50)
    assert.match(
      String(await probe('etcd', 'answer')(system, async () => figures).catch(String)),
      'answered 404',
    )
  } finally {
    await system.stop()
    rmSync(folder, { recursive: true, force: true })
  }
})

test("a watcher that is notified late shows in the delay from the put's answer", async () => {
  let stream: ServerResponse | null = null
  let lateMs = 0
  const server = createServer(async (request, response) => {
    if (request.method === 'GET') {
      stream = response
      return void response.write('event: current\n\n')
    }
    request.resume()
    response.end()
    // The answer is read in these turns, however busy the machine is.
    for (let turn = 0; turn < 10; turn++) await nextTurn()
    const from = performance.now()
    for (let turn = 0; turn < 1_000; turn++) await nextTurn()
    lateMs = performance.now() - from
    stream?.write('data: "0"\n\n')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  try {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const system = { leaderUrl: async () => url, token: null } as unknown as System
    const { p99 } = await probe('shardglass', 'answer')(system, async () => ({}) as Figures)
    assert.ok(lateMs > 0 && p99 >= lateMs, `${p99} ms, told after ${lateMs}`)
  } finally {
    server.closeAllConnections()
    server.close()
  }
})

test.run()
