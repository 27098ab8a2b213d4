import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Addresses } from '../../../server/runtime/discovery/addresses.ts'
import { fetchMembers } from '../../../server/runtime/discovery/fetch-members.ts'
import { initialConfig } from '../../../server/shardmaster/config/config.ts'
import { scriptedNode } from '../client/scripted-node.ts'

const test = suite('replica addresses')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
const caller = { cluster: 'test', peerTokenFile: join(folder, 'peer.token') }
writeFileSync(caller.peerTokenFile, 'secret', { mode: 0o600 })
test.after(() => rmSync(folder, { recursive: true }))

/** Of group 1, which has adopted configuration 5, in which its first replica had moved once. */
function addresses(): Addresses {
  const groups = { 1: ['http://a1', 'http://b'], 2: ['http://c'] }
  const config = { ...initialConfig(1, 'hash'), num: 5, groups, addresses: { 1: groups[1] } }
  const given = { gid: 1, peers: ['http://a', 'http://b'], shardmasters: ['http://m'] }
  return new Addresses({ ...given, cluster: 'test', config: () => config })
}

test('addresses from other nodes apply until this group has adopted that configuration', () => {
  const places = addresses()
  assert.equal([places.of(1), places.of(0)], [['http://a1', 'http://b'], ['http://m']])
  assert.is(places.of(2), null, 'the replica itself knows')
  const moved = { 1: ['http://a7', ''], 2: ['http://c7'] }
  places.onReport({ config: 7, groups: { ...moved, 0: ['http://public'] }, moved })
  const reported = [0, 1, 2].map(gid => places.of(gid))
  assert.equal(reported, [['http://m'], ['http://a7', ''], ['http://c7']])
  assert.equal(places.all().groups['1'], ['http://a1', 'http://b'], 'it passes on no hearsay')
  const level = addresses()
  level.onReport({ config: 5, groups: {}, moved: { 1: ['http://old'] } })
  assert.equal(level.of(1), ['http://a1', 'http://b'])
})

test('a lagging node does not override newer addresses from another', () => {
  const places = addresses()
  places.onReport({ config: 7, groups: {}, moved: { 1: ['http://a7', 'http://b7'] } })
  places.onReport({ config: 5, groups: {}, moved: {} })
  assert.equal(places.of(1), ['http://a7', 'http://b7'])
})

test('the newest addresses count, and those of another cluster do not', async () => {
  const nodes = await Promise.all(
    [
      { cluster: 'test', config: 3, groups: { 0: ['http://old'] } },
      { cluster: 'other', config: 9, groups: { 0: ['http://other'] } },
      { cluster: 'test', config: 4, groups: { 0: ['http://new'] }, moved: { 0: ['http://new'] } },
      { groups: { 0: ['http://of-an-earlier-release'] } },
    ].map(body => scriptedNode(() => ({ status: 200, body: JSON.stringify(body) }))),
  )
  const urls = nodes.map(({ url }) => url)
  const reasons = new Map<string, string>()
  const newest = await fetchMembers(urls, caller, reasons)
  const groups = { 0: ['http://new'] }
  assert.equal(newest, { config: 4, groups, moved: groups })
  assert.equal([...reasons], [[urls[1], 'belongs to the cluster other']])
  await Promise.all(nodes.map(node => node.close()))
  assert.is(await fetchMembers(urls, caller), null)
})

test('only a shardmaster pending removal is looked for at its former address', () => {
  const places = addresses()
  places.onReport({ config: 7, groups: {}, moved: { 0: ['', 'http://never-came'] } })
  assert.equal(
    [0, 1].map(gid => places.removedShardmasterUrl({ gid, replica: 0 })),
    ['http://m', null],
  )
})

test.run()
