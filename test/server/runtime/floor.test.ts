// What keeps a node from raising its group to the floor: older peers, and a held upgrade.

import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { checkOpened } from '../../../server/network/dial.ts'
import { checkPeer, peerHeaders } from '../../../server/network/identity.ts'
import { nodeWalFiles } from '../../../server/storage/log/files.ts'
import { readPayloads } from '../../../server/storage/log/log-writer.ts'
import { TestCluster, until } from '../../support/cluster/cluster.ts'
import { unpackData } from '../../support/releases/kept-data.ts'

const test = suite('a node at the floor')

function identityOf(replica: number) {
  const self = { gid: 1, replica, incarnation: 'ab' }
  return {
    self,
    start: 'cd',
    cluster: 'test',
    count: 0,
    peerTokens: () => ['t'],
    leastRules: () => 0,
  }
}

test('a peer that lacks the floor is refused with the upgrade step, whichever side dials', () => {
  const own = identityOf(0)
  for (const rules of [undefined, '0-2', '0-5']) {
    const headers = { ...peerHeaders(identityOf(1), null), 'shardglass-rules': rules }
    const dialled = checkOpened(own, null, headers, { end: () => {} })
    for (const { status, detail } of [checkPeer(own, headers), dialled.refused]) {
      assert.is(status, 426)
      assert.match(detail, /stop all machines.*or upgrade to 0\.6\.0 first/)
    }
  }
  const headers = { ...peerHeaders(identityOf(1), null), 'shardglass-rules': '0-6' }
  assert.is(checkPeer(own, headers).type, 'sender')
})

test('a held upgrade admits a new cluster, and refuses older data without logging anything', async () => {
  const cluster = await TestCluster.start({
    groups: [1, 1],
    shardmasters: 1,
    processes: false,
    flags: ['--hold-upgrade'],
  })
  const folders = (['5bd4582', 'a3bfd334'] as const).map(release => unpackData(release).folder)
  try {
    for (const name of ['sm0', 'kv2-0']) {
      await cluster.kill(name, 'SIGTERM')
      for (const folder of folders) {
        const data = cluster.node(name).folder
        rmSync(data, { recursive: true })
        renameSync(join(folder, name), data)
        const logged = () => readPayloads(nodeWalFiles(join(data, 'log')))
        const before = await logged()
        cluster.restartFrom(name)
        const hasStarted = async () => (await cluster.status(name)) !== null
        await until('it ends or starts', () => cluster.node(name).ended !== null || hasStarted())
        const { ended, output } = cluster.node(name)
        assert.is(ended, 'code 78')
        assert.match(output, /held at cluster version [05], .* shardctl upgrade finish/)
        assert.equal(await logged(), before)
      }
    }
  } finally {
    await cluster.stop()
    for (const folder of folders) rmSync(folder, { recursive: true })
  }
})

test.run()
