// Two Patroni nodes with PostgreSQL, over the JSON gateway and with a password. The primary is
// killed, and the end of its lease must promote the standby. The tests build on each other.

import { execFile, execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { Child } from '../../support/cluster/child.ts'
import { assertListed, eventually, http, ProgramRig } from '../../support/etcd/program-rig.ts'
import { isUnpacked, UNPACKED, UNPACKED_ENV } from '../../support/etcd/programs.ts'
import { until } from '../../support/until.ts'

const test = suite('Patroni')
const PATRONI = 'usr/bin/patroni'
const POSTGRES = 'usr/lib/postgresql/15/bin'
/** The least that Patroni accepts. */
const TTL_SECONDS = 20
const LEADER = /^\/service\/demo\/leader$/
const IS_ROOT = process.getuid() === 0

const nodes = []
let folder = ''
let rig = null
let keyspace = null

/** The command with a bare environment, and not as root, which PostgreSQL refuses. */
function unprivileged(...command: readonly string[]): readonly string[] {
  const variables = { ...UNPACKED_ENV, HOME: folder, PATH: '/usr/bin:/bin', LANG: 'C.UTF-8' }
  return [
    ...(IS_ROOT ? ['setpriv', '--reuid=nobody', '--regid=nogroup', '--clear-groups'] : []),
    ...['env', '-i', '-C', folder],
    ...Object.entries(variables).map(([name, value]) => `${name}=${value}`),
    ...command,
  ]
}

/** Resolves to the output, or to null if the program fails. */
function postgres(program: string, ...args: readonly string[]): Promise<string | null> {
  const [first, ...rest] = unprivileged(join(UNPACKED, POSTGRES, program), ...args)
  return promisify(execFile)(first, rest, { timeout: 60_000 }).then(
    ({ stdout }) => stdout.trim(),
    () => null,
  )
}

function sql({ sqlPort }, statement: string): Promise<string | null> {
  return postgres(
    'psql',
    '-h',
    '127.0.0.1',
    '-p',
    `${sqlPort}`,
    '-U',
    'postgres',
    '-qAtc',
    statement,
  )
}

function settingsOf({ name, restPort, sqlPort, data }) {
  const at = port => ({ listen: `127.0.0.1:${port}`, connect_address: `127.0.0.1:${port}` })
  return {
    scope: 'demo',
    name,
    restapi: at(restPort),
    etcd3: {
      hosts: rig.hosts.join(),
      protocol: 'https',
      cacert: join(folder, 'ca.crt'),
      username: keyspace.user,
      password: keyspace.password,
    },
    bootstrap: {
      dcs: { ttl: TTL_SECONDS, loop_wait: 2, retry_timeout: 8 },
      initdb: ['no-sync'],
      pg_hba: ['host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust'],
    },
    watchdog: { mode: 'off' },
    postgresql: {
      ...at(sqlPort),
      data_dir: data,
      bin_dir: join(UNPACKED, POSTGRES),
      pgpass: `${data}.pgpass`,
      basebackup: ['no-sync', { checkpoint: 'fast' }],
      parameters: { unix_socket_directories: folder, fsync: 'off' },
      authentication: {
        superuser: { username: 'postgres', password: 'x' },
        replication: { username: 'replicator', password: 'x' },
      },
    },
  }
}

async function startNode(name: string) {
  const [restPort, sqlPort] = await freePorts(2)
  const node = { name, restPort, sqlPort, data: join(folder, name), child: new Child(name, 4_000) }
  writeFileSync(`${node.data}.yml`, JSON.stringify(settingsOf(node)), { mode: 0o644 })
  node.child.run(unprivileged('/usr/bin/python3', join(UNPACKED, PATRONI), `${node.data}.yml`))
  nodes.push(node)
  return node
}

/** PostgreSQL outlives Patroni, and holds its output open. */
async function kill({ child, data }): Promise<void> {
  child.signal('SIGKILL')
  await postgres('pg_ctl', 'stop', '-D', data, '-m', 'immediate')
  await child.gone()
}

async function untilRole({ name, restPort, child }, role: string): Promise<void> {
  const hasRole = async () => {
    assert.ok(child.isRunning)
    return (await fetch(`http://127.0.0.1:${restPort}/${role}`).catch(() => null))?.ok === true
  }
  await until(role, hasRole).catch(cause => {
    throw new Error(`${name} did not become ${role}:\n${child.output}`, { cause })
  })
}

async function leaderKey() {
  return (await keyspace.find(LEADER))[0]
}

const step = isUnpacked(PATRONI) && isUnpacked(POSTGRES) ? test : test.skip

step('the first node becomes primary, and the second its standby', async () => {
  folder = mkdtempSync(join(tmpdir(), 'shardglass-patroni-'))
  if (IS_ROOT) execFileSync('chown', ['nobody', folder])
  rig = await ProgramRig.start(2)
  keyspace = await rig.keyspace('patroni')
  copyFileSync(rig.ca, join(folder, 'ca.crt'))
  const version = `/usr/bin/python3 ${join(UNPACKED, PATRONI)} --version`
  assertListed({ name: 'Patroni' }, await rig.shell(version, UNPACKED_ENV))
  await untilRole(await startNode('node1'), 'primary')
  await untilRole(await startNode('node2'), 'replica')
})

step('a row reaches the standby', async () => {
  assert.is(await sql(nodes[0], 'create table t as select 42 as x'), '')
  await until('the row', async () => (await sql(nodes[1], 'select x from t')) === '42')
})

step('the primary keeps one lease for longer than its TTL, and through a move', async () => {
  const before = await leaderKey()
  assert.is(before.value, 'node1')
  await rig.move('patroni')
  const { ID } = await keyspace.call('lease/grant', { TTL: TTL_SECONDS + 5 })
  await keyspace.call('kv/put', { key: btoa('/timer'), lease: ID })
  const hasEnded = async () => (await keyspace.find(/^\/timer$/)).length === 0
  await until('the end of a longer lease', hasEnded)
  assert.equal(await leaderKey(), before)
  await untilRole(nodes[1], 'replica')
})

step("the standby is promoted once the killed primary's lease has ended", async () => {
  const { lease } = await leaderKey()
  const killedAt = performance.now()
  await kill(nodes[0])
  await untilRole(nodes[1], 'primary')
  assert.ok(performance.now() - killedAt > (TTL_SECONDS / 2) * 1000, 'the lease ended early')
  assert.is(Number((await keyspace.call('lease/timetolive', { ID: lease })).TTL), -1)
  assert.is((await leaderKey()).value, 'node2')
})

step('the new primary has the row and takes writes', async () => {
  const update = 'update t set x = x returning x'
  await until('a write', async () => (await sql(nodes[1], update)) === '42')
})

step('it survives the kill of each machine: it changes its settings, and leads', async () => {
  await rig.killEachMachine(async killed => {
    const change = { method: 'PATCH', body: JSON.stringify({ killed }) }
    await eventually('a change of settings', () => http(nodes[1].restPort, '/config', change))
    assert.is(JSON.parse((await keyspace.find(/\/config$/))[0].value).killed, killed)
    await keyspace.untilRenewed(LEADER)
    await untilRole(nodes[1], 'primary')
  })
  assert.equal(rig.faults, [])
})

test.after(async () => {
  for (const node of nodes) await kill(node)
  await rig?.stop()
  rmSync(folder, { recursive: true, force: true })
})

test.run()
