import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { AddressBook } from '../../ops/cluster-state/membership/address-book.ts'
import { runInVirtualTime } from '../support/steady-clock.ts'
import { until } from '../support/until.ts'

const test = suite('the address book')
runInVirtualTime(test)

const stops: (() => void)[] = []

test.after.each(async () => {
  for (const stop of stops.splice(0)) await stop()
})

/** A book of 48 nodes and these shardmasters. `asked` are the names of those it has queried. */
async function startBook(knownAt: (name: string) => object, masters = ['old']) {
  const asked: string[] = []
  const server = createServer((request, response) => {
    const name = request.url.split('/')[1]
    asked.push(name)
    response.end(JSON.stringify({ cluster: 'test', groups: { 1: nodes }, ...knownAt(name) }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = (name: string): string => `http://127.0.0.1:${server.address().port}/${name}`
  const nodes = Array.from({ length: 48 }, (_, index) => url(`kv${index}`))
  const folder = mkdtempSync(join(tmpdir(), 'address-book-'))
  const shardmasters = masters.map(url)
  const book = new AddressBook({ folder, shardmasters, nodes, credential: () => 't', log() {} })
  stops.push(async () => {
    await book.stop()
    server.close().closeAllConnections()
    rmSync(folder, { recursive: true })
  })
  return { book, asked, url }
}

test('at rest it asks one node beside the shardmaster, and gets past both if they are stale', async () => {
  let stale: string[] | null = null
  const { book, asked, url } = await startBook(name =>
    stale?.includes(name) === false
      ? { config: 2, moved: { 0: [url('new')] } }
      : { config: 1, moved: {} },
  )
  await until('four refreshes', () => asked.length >= 7 + 3 * 2, 120_000)
  stale = [...new Set(asked.slice(7))].sort()
  assert.deepEqual(stale, ['kv0', 'old'])
  await until('the move is known', () => book.shardmasters()[0] === url('new'), 120_000)
})

test('at rest the shardmasters take turns', async () => {
  const { asked } = await startBook(() => ({ config: 1, moved: {} }), ['a', 'b', 'c'])
  await until('four refreshes', () => asked.length >= 9 + 3 * 2, 120_000)
  assert.deepEqual(asked.slice(9, 15).sort(), ['a', 'b', 'c', 'kv0', 'kv0', 'kv0'])
})

test('nodes that lag behind a run of configurations are rarely asked', async () => {
  let config = 0
  const { asked } = await startBook(name => ({ config: name === 'old' ? ++config : 0, moved: {} }))
  await until('ten refreshes', () => config >= 10, 120_000)
  assert.equal(asked.filter(name => name !== 'old').length, 2 * 6)
})

test.run()
