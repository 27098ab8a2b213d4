// A value that a bad disk changed is found by comparison, and its replica is rebuilt from the
// group.

import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  lostWritesIn,
  MAY_HOLD_LOST_WRITES,
  pruneQuarantine,
  quarantineDirectory,
  quarantineStore,
  refuseIfDivergedTwice,
} from '../../../server/runtime/quarantine.ts'
import { type ClusterNode, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { damage } from '../../support/storage/damage.ts'

const test = suite('quarantine')
let folder = ''
let cluster: TestCluster | null = null

test.before(() => {
  folder = mkdtempSync(join(tmpdir(), 'set-aside-'))
})

test.after(async () => {
  await cluster?.stop()
  rmSync(folder, { recursive: true, force: true })
})

async function staleValue(node: ClusterNode, key: string): Promise<string> {
  const headers = { authorization: `Bearer ${TOKEN}` }
  const answer = await fetch(`${node.url}/v1/kv/${key}?consistency=stale`, { headers })
  return await answer.text()
}

test('a changed value is found, named, kept for inspection and repaired', async () => {
  const started = await TestCluster.start({ groups: [3] })
  cluster = started
  const clerk = started.clerk()
  for (let count = 0; count < 50; count++) await clerk.put(`key${count}`, `value ${count}`)
  const leader = await started.leader(1)
  const [follower] = started.group(1).filter(({ name }) => name !== leader.name)
  if (follower === undefined) throw new Error('no follower')
  await until('it has the value', async () => (await staleValue(follower, 'key7')) === 'value 7')
  await started.kill(follower.name, 'SIGTERM')
  await damage(follower, 'key7')
  started.restart(follower.name)
  await until('its end', () => !follower.isRunning)
  assert.match(follower.output, /state diverged from the majority of the group/)
  assert.ok(readdirSync(follower.folder).some(name => name.startsWith('store-differed-')))
  started.restart(follower.name)
  await started.ready()
  assert.is(await staleValue(follower, 'key7'), 'value 7')
  assert.is((await clerk.get('key7'))?.value.toString(), 'value 7')
})

test('a replica that diverges twice within an hour stays out until an operator intervenes', async () => {
  const store = join(folder, 'store')
  const differ = (at: number): void => {
    mkdirSync(store)
    quarantineStore(store, at)
  }
  const minutes = (count: number): number => 1e12 + count * 60_000
  differ(minutes(0))
  refuseIfDivergedTwice(store, minutes(1))
  differ(minutes(61))
  refuseIfDivergedTwice(store, minutes(62))
  differ(minutes(100))
  await pruneQuarantine(store)
  assert.throws(() => refuseIfDivergedTwice(store, minutes(101)), /twice within an hour/)
  assert.is(readdirSync(folder).length, 2)
  rmSync(join(folder, `store-differed-${minutes(100)}`), { recursive: true })
  refuseIfDivergedTwice(store, minutes(101))
})

/** Of three quarantines in a row: how many are still there, and how many raise the alert. */
const DIRECTORIES = {
  rolledBack: { kept: 2, reported: 0 },
  peerRolledBack: { kept: 3, reported: 3 },
  groupRecovered: { kept: 3, reported: 3 },
}

for (const cause of Object.keys(MAY_HOLD_LOST_WRITES)) {
  test(`${cause}: a directory that may hold lost writes is reported and never pruned`, async () => {
    const dir = mkdtempSync(join(folder, 'data-'))
    const quarantine = (reason: string, at: number): string => {
      mkdirSync(join(dir, 'store'))
      return quarantineDirectory(dir, reason, at)
    }
    const paths = [1, 2, 3].map(at => quarantine(cause, at))
    await pruneQuarantine(join(dir, 'store'))
    const kept = paths.filter(path => existsSync(join(path, 'store'))).length
    assert.equal({ kept, reported: lostWritesIn(dir).length }, DIRECTORIES[cause])
    for (const at of [4, 5, 6]) quarantine('rolledBack', at)
    await pruneQuarantine(join(dir, 'store'))
    assert.is(lostWritesIn(dir).length, DIRECTORIES[cause].reported)
  })
}

test.run()
