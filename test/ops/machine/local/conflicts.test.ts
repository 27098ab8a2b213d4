// A conflict with a local cluster's ports is named, with a command that avoids it.

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { refuseIfTaken } from '../../../../ops/machine/local/conflicts.ts'
import { type LocalCluster, localCluster } from '../../../../ops/machine/local/defaults.ts'
import { takenPorts } from '../../../../ops/machine/local/ports.ts'
import { lockFolder } from '../../../../server/node/identity-lock.ts'
import { freeBase } from '../../../support/cluster/cluster.ts'

const test = suite('port conflicts')
let folder = ''
let cluster: LocalCluster

test.before.each(async () => {
  folder = mkdtempSync(join(tmpdir(), 'neighbours-'))
  const base = String(await freeBase())
  cluster = localCluster({ SHARDGLASS_BASE_PORT: base, SHARDGLASS_DATA: folder })
})

test.after.each(() => rmSync(folder, { recursive: true, force: true }))

/** The variables before the command that it names; its ports are free. */
async function wayOut(): Promise<readonly string[]> {
  let text = ''
  await refuseIfTaken(cluster, 'npm start').catch(error => {
    text = String(error.message)
  })
  const [, port = '', data] =
    /SHARDGLASS_BASE_PORT=(\d+) (SHARDGLASS_DATA=\S+ )?npm start$/.exec(text) ?? []
  const other = localCluster({ SHARDGLASS_BASE_PORT: port })
  assert.equal(await takenPorts([...other.nodes, ...other.services]), [], text)
  return [text, data ?? '']
}

function holdPort(port: number): Promise<Server> {
  const server = createServer()
  return new Promise(done => server.listen(port, '127.0.0.1', () => done(server)))
}

test('when other programs hold the ports, free ones are suggested, and a folder if data exists', async () => {
  await refuseIfTaken(cluster, 'npm start')
  const server = await holdPort(cluster.nodes[0]?.port ?? 0)
  try {
    const [text, data] = await wayOut()
    assert.match(text ?? '', /^these ports are in use: sm1 \d+\. /)
    assert.is(data, '')
    mkdirSync(join(folder, 'sm1'))
    assert.match((await wayOut())[1] ?? '', /^SHARDGLASS_DATA=data-\d+ $/)
  } finally {
    server.close()
  }
})

test('when its own processes hold the ports, another cluster gets its own ports and folder', async () => {
  mkdirSync(join(folder, 'kv2b'))
  const release = await lockFolder(join(folder, 'kv2b'))
  const [text, data] = await wayOut()
  assert.match(text ?? '', /^the cluster in .* is already running\. /)
  assert.match(data ?? '', /^SHARDGLASS_DATA=data-\d+ $/)
  await release?.()
  await refuseIfTaken(cluster, 'npm start')
})

test.run()
