// Of several shardmasters, one is down and one is behind: the list of the newest configuration counts.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  followTargets,
  newestTargets,
} from '../../../../ops/cluster-state/membership/target-file.ts'
import { CONFIG_HEADER } from '../../../../server/runtime/discovery/targets-route.ts'
import { until } from '../../../support/until.ts'

const test = suite('one list of targets')
const folder = mkdtempSync(join(tmpdir(), 'targets-'))
const token = () => 'secret'
const servers: Server[] = []

test.after(() => {
  for (const server of servers) server.close()
  rmSync(folder, { recursive: true, force: true })
})

type Told = { config: number; groups: readonly string[]; status?: number }

/** A shardmaster that knows this configuration. */
async function shardmaster(told: Told): Promise<string> {
  const server = createServer((request, response) => {
    const isAllowed = request.headers.authorization === 'Bearer secret'
    response.setHeader(CONFIG_HEADER, String(told.config))
    response.statusCode = isAllowed ? (told.status ?? 200) : 401
    response.end(JSON.stringify(told.groups.map(group => ({ targets: [group], labels: {} }))))
  })
  servers.push(server)
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('a shardmaster that is behind, fails or is down does not count', async () => {
  const newest = await shardmaster({ config: 10, groups: ['a'] })
  const behind = await shardmaster({ config: 9, groups: ['a', 'left'] })
  const failing = await shardmaster({ config: 11, groups: ['x'], status: 503 })
  const down = await shardmaster({ config: 12, groups: ['y'] })
  await new Promise(done => servers.pop()?.close(done))
  const shardmasters = [behind, down, newest, failing]
  const found = await newestTargets({ shardmasters, token })
  assert.equal(
    found?.map(({ targets }) => targets),
    [['a']],
  )
  assert.is(await newestTargets({ shardmasters: [down, failing], token }), null)
})

test('among shardmasters with the newest configuration, one that knows a leaving group is preferred', async () => {
  const follower = await shardmaster({ config: 10, groups: ['a'] })
  const leader = await shardmaster({ config: 10, groups: ['a', 'leaving'] })
  assert.is((await newestTargets({ shardmasters: [follower, leader], token }))?.length, 2)
})

test('the target file follows changes, and keeps its targets while no shardmaster responds', async () => {
  const told: Told = { config: 1, groups: ['a', 'b'] }
  const path = join(folder, 'targets.json')
  const shardmasters = [await shardmaster(told)]
  const following = followTargets({ path, shardmasters, token, intervalMs: 5 })
  const groups = (): string =>
    (JSON.parse(readFileSync(path, 'utf8')) as { targets: string[] }[])
      .flatMap(({ targets }) => targets)
      .join()
  await until('the first list', () => groups() === 'a,b')
  Object.assign(told, { config: 2, groups: ['a'] })
  await until('a group has left', () => groups() === 'a')
  Object.assign(told, { status: 503, groups: [] })
  await new Promise(done => servers.at(-1)?.once('request', done))
  await new Promise(done => servers.at(-1)?.once('request', done))
  assert.is(groups(), 'a')
  following.stop()
})

test.run()
