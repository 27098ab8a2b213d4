// Once a cluster is named, no default address is contacted. The defaults are moved to free ports,
// where servers of this test record every connection.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { dashboardOptions } from '../../../dashboard/options.ts'
import { ARCHIVE_FLAGS } from '../../../ops/archive/archive-options.ts'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { localCluster } from '../../../ops/machine/local/defaults.ts'
import { SHARDKV_FLAGS, SHARDMASTER_FLAGS } from '../../../server/runtime/options.ts'
import { freeBase } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('default addresses')
const folder = mkdtempSync(join(tmpdir(), 'defaults-'))
/** Each way in which a command finds an address. */
const COMMANDS = [
  'get key',
  'token create app',
  'token list',
  'status',
  'health',
  'members',
  'machine list',
  'clients',
  'network',
  'upgrade',
  'key-history key',
  'plan leave 1',
  `targets ${join(folder, 'targets.json')}`,
  `report ${join(folder, 'report.tar.gz')} --force`,
  `backup ${join(folder, 'backup')}`,
]
const ARCHIVE_COMMANDS = ['trace status', 'trace handoff', 'trace instance 1/1', 'audit']
const servers = []
/** The ports of the default addresses that were contacted. */
let contacted = []
let cluster: DevCluster
/** Rejects every token. */
let refusing = ''

async function listen(port, onConnection) {
  const server = createServer((_, response) => response.writeHead(401).end())
  servers.push(server.on('connection', onConnection))
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

prepare(test, async () => {
  for (const name of Object.keys(process.env))
    if (name.startsWith('SHARDGLASS_')) delete process.env[name]
  process.env.SHARDGLASS_BASE_PORT = `${await freeBase()}`
  const { nodes, ports } = localCluster()
  for (const port of [...nodes.map(node => node.port), ...Object.values(ports)])
    await listen(port, () => contacted.push(port))
  refusing = await listen(0, () => undefined)
  cluster = await DevCluster.start()
})

test.before.each(() => {
  contacted = []
})

test.after(async () => {
  await cluster?.stop()
  for (const server of servers) server.close().closeAllConnections()
  rmSync(folder, { recursive: true })
})

function shardctl(flags, command) {
  const terms = ['--token', cluster.access.token, '--timeout', '60']
  return runShardctl([...flags, ...terms, ...command.split(' ')])
}

test('shardctl contacts no default address, however the cluster is named', async () => {
  const context = { shardmasters: cluster.access.shardmasters.join() }
  writeFileSync(join(folder, 'context.json'), JSON.stringify(context))
  const leaks = []
  for (const [flags, commands] of [
    [['--endpoints', cluster.access.url], COMMANDS],
    [['--endpoints', refusing], COMMANDS],
    [['--shardmasters', refusing], COMMANDS],
    [['--context', folder], ['status']],
    [['--archive', refusing], []],
  ]) {
    for (const command of [...commands, ...ARCHIVE_COMMANDS]) {
      const { err } = await shardctl(flags, command)
      assert.not.match(err, 'see shardctl --help')
      if (contacted.splice(0).length > 0) leaks.push(`${flags[0]} ${command}`)
    }
  }
  assert.equal(leaks, [])
})

test('with only --endpoints, commands for the shardmasters reach those of that cluster', async () => {
  const flags = ['--endpoints', cluster.access.url]
  assert.is((await shardctl(flags, 'token create found')).code, 0)
  assert.match(String((await shardctl(flags, 'token list')).out), 'found')
  assert.match(String((await shardctl(flags, 'status --json')).out), cluster.access.shardmasters[0])
  assert.match((await shardctl(flags, 'trace status')).err, 'pass --archive')
  assert.is(
    JSON.parse((await shardctl(['--endpoints', refusing], 'token list --json')).err).status,
    401,
  )
})

test('the defaults serve the local cluster, named or not', async () => {
  const { shardmasters, nodes, ports } = localCluster()
  await shardctl([], 'token list')
  assert.equal(contacted, [nodes[0].port])
  await shardctl(['--shardmasters', shardmasters.join()], 'trace status')
  assert.ok(contacted.includes(ports.archive))
})

test('the dashboard, the archive and the nodes have no default address to call', () => {
  const own = ['--listen', '0.0.0.0:1', '--advertise', 'http://ui', '--data', folder]
  const flags = [...own, '--tokens-file', 'tokens.json', '--shardmasters', 'http://named']
  const defaults = [ARCHIVE_FLAGS, SHARDKV_FLAGS, SHARDMASTER_FLAGS]
    .flatMap(Object.values)
    .map(({ schema }) => schema.safeParse(undefined).data)
  assert.not.match(JSON.stringify([dashboardOptions(flags), defaults]), /127\.0\.0\.1|localhost/)
})

test.run()
