// What shardctl and shardglass say to people. The texts are in golden/; the flags of each command are
// in docs/reference/, which test/docs/references.test.ts compares.

import { runShardctl } from '../../support/cluster/shardctl.ts'
import '../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { declareCommands } from '../../../ops/shardctl/commands.ts'
import { listedCommands } from '../../../ops/shardctl/help.ts'
import { targetsOf } from '../../../server/runtime/discovery/targets-route.ts'
import { configOf, refusal, scriptedNode } from '../../server/client/scripted-node.ts'
import { replayShardctl } from '../../support/cluster/transcript.ts'
import { serving, statusOf } from '../../support/dashboard/simulated-nodes.ts'
import { matchGolden } from '../../support/golden.ts'

const test = suite('wording')
const golden = (name: string) => join(import.meta.dirname, `golden/${name}.golden`)
const cwd = mkdtempSync(join(tmpdir(), 'wording-'))
/** One server for all nodes, each below a path of its own. kv1c is down. */
const server = await scriptedNode(({ target }) => responseOf(target))
const urlOf = (name: string) => `${server.url}/${name}`
const GROUPS = { 0: ['sm1'], 1: ['kv1a', 'kv1b', 'kv1c'] }
const PLAN = {
  base: 1,
  moves: [{ shard: 1, from: 1, to: 2, keys: 101, bytes: 10_001 }],
  groups: [
    { gid: 1, before: 2, after: 1 },
    { gid: 2, before: 0, after: 1 },
  ],
  forecast: { seconds: 1, pauseMs: 30 },
  warnings: ['moves 1 shard from group 1 to group 2'],
}
const members = { 0: GROUPS[0].map(urlOf), 1: GROUPS[1].map(urlOf) }
const env = { SHARDGLASS_SHARDMASTERS: urlOf('sm1'), SHARDGLASS_ARCHIVE: urlOf('archive') }
const setting = { cwd, env: { ...env, SHARDGLASS_TOKEN: 't', SHARDGLASS_TIMEOUT: '60' } }

test.after(async () => {
  await server.close()
  rmSync(cwd, { recursive: true })
})

function responseOf(target: string) {
  const [, name, path] = /^\/(\w+)([^?]*)/.exec(target)
  const gid = name === 'sm1' ? 0 : 1
  const replica = GROUPS[gid].indexOf(name)
  const status = statusOf(gid, replica, gid === 0 ? [] : [0, 1].map(serving))
  const config = () => ({ groups: { 1: members[1] }, addresses: {} })
  const sources = { shardmasters: () => members[0], config, leavers: () => ({}) }
  const metrics = ['paxos_is_voter 1', `paxos_is_leader ${+!replica}`, `node_info{gid="${gid}"} 1`]
  const body = {
    '/v1/status': JSON.stringify({ ...status, members: status.members.slice(0, gid ? 3 : 1) }),
    '/v1/config/move': JSON.stringify(PLAN),
    '/v1/members': JSON.stringify({ groups: members }),
    '/v1/targets': JSON.stringify(targetsOf({ ...sources, services: () => ({}) })),
    '/metrics': metrics.map(line => `shardglass_${line}\n`).join(''),
  }[path]
  if (name === 'kv1c') return 'reset'
  if (path === '/v1/config') return configOf(1, [1, 1], config().groups)
  return body === undefined ? refusal(404, 'not-found') : { status: 200, body }
}

test('shardctl and shardglass print their help', async () => {
  await replayShardctl(golden('help'), setting)
  const { code, err } = await runShardctl([], env)
  assert.deepEqual([code, err.startsWith('Usage: shardctl')], [2, true])
  const script = join(import.meta.dirname, '../../../ops/shardglass.sh')
  const usage = execFileSync('sh', [script, 'help'], { encoding: 'utf8' })
  matchGolden(golden('shardglass'), { 'shardglass help': usage })
})

test('a mistake in the arguments is named, and leaves every file as it was', async () => {
  writeFileSync(join(cwd, 'admin.token'), 'sg_0123456789\n')
  mkdirSync(join(cwd, 'folder'))
  await replayShardctl(golden('usage'), setting)
  assert.deepEqual(readdirSync(cwd, { recursive: true }), ['admin.token', 'folder'])
  assert.equal(readFileSync(join(cwd, 'admin.token'), 'utf8'), 'sg_0123456789\n')
})

test('each command that also acts alone lists its subcommands after a misspelt one', async () => {
  const parents = declareCommands(() => async () => {}).commands.filter(
    ({ commands, registeredArguments }) => commands.length > 0 && registeredArguments.length === 0,
  )
  assert.ok(parents.some(parent => parent.name() === 'upgrade'))
  for (const parent of parents) {
    const name = listedCommands(parent)[0].name()
    const { code, err } = await runShardctl([parent.name(), `${name}x`], env)
    assert.equal(code, 2)
    assert.match(err, new RegExp(`(Did you mean|subcommands of).* ${name}\\b`))
  }
})

test('a cluster with a replica down is shown in tables, as a verdict and in a plan', async () => {
  const names = { host: new URL(server.url).host }
  await replayShardctl(golden('tables'), { ...setting, names })
})

test.run()
