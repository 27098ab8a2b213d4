// What the first release promised to programs holds: one local cluster, started as its README says,
// meets programs, requests, commands, flags and names as they were written against it. Nothing in this
// folder is adapted to later releases, but for requests that could be misunderstood and are refused.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { unreadyNodes } from '../../../ops/local/ports.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { LocalStart } from '../../support/cluster/local.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'
import { configsProgram, keysProgram, type Place } from './clerk-program.ts'
import * as http from './http-requests.ts'
import { METRICS, missingMetrics } from './metric-names.ts'
import { Processes } from './processes.ts'
import * as calls from './shardctl-calls.ts'

const test = suite('compatibility')
const SHARDCTL = join(ROOT, 'dist/ops/shardctl.js')
const local = await LocalStart.plan()
const { folder, layout: cluster } = local
const env = { ...process.env, ...local.env }
const processes = new Processes(ROOT)
let place: Place

prepare(test, async () => {
  await local.start(['npm', 'start'])
  await local.settled()
  await local.until('all nodes ready', async () => (await unreadyNodes(cluster.nodes)).length === 0)
  await local.untilLoginLink()
  const nodes = cluster.nodes.filter(({ gid }) => gid > 0).map(({ url }) => url)
  place = { shardmasters: cluster.shardmasters, nodes, token: local.token }
  for (const key of ['http/a%20b', 'ctl/a']) await putEverywhere(key)
})

/** For a key that is read stale right after its write, which a follower may not have applied yet. */
async function putEverywhere(key: string): Promise<void> {
  const put = await http.asked(site(place.nodes[0]), `/v1/kv/${key}`, {
    method: 'PUT',
    body: 'old',
  })
  assert.equal(put.status, 204)
  for (const { url } of cluster.nodes.filter(({ gid }) => gid === 1 || gid === 2)) {
    await local.until(`${url} has ${key}`, async () => {
      return (await http.asked(site(url), `/v1/kv/${key}?consistency=stale`)).status === 200
    })
  }
}

test.after(() => Promise.all([processes.stop(), local.stop('SIGTERM')]))

const site = (url = ''): http.Site => ({ url, token: place.token })

/** The README's lines run the program; these calls run its function. */
const shardctl: calls.Shardctl = async (line, input = '') => {
  const { code, out, err } = await runShardctl(line.split(' '), local.env, Buffer.from(input))
  return { code, out: String(out), err }
}

/** A line of the README, for this cluster's ports and folder. */
function shell(line: string): string {
  const own = line
    .replace(
      /127\.0\.0\.1:(4\d{3})/g,
      (_, port) => `127.0.0.1:${cluster.ports.archive + Number(port) - 4300}`,
    )
    .replaceAll('data/', `${cluster.folder}/`)
    .replace(/^npx shardctl/, `"${process.execPath}" "${SHARDCTL}"`)
  return execFileSync('sh', ['-c', own], { cwd: ROOT, env, encoding: 'utf8', timeout: 60_000 })
}

test('programs with the Clerk do what they did', async () => {
  await keysProgram(place)
  const program = join(ROOT, 'test/releases/programs/clerk-program.mjs')
  const said = execFileSync(process.execPath, [program, place.nodes.join(), place.token])
  assert.equal(said.toString(), 'done\n')
})

test('every request of the OpenAPI documents is answered as they said', async () => {
  const [master, node] = [site(cluster.shardmasters[0]), site(place.nodes[4])]
  await http.keyRequests(node)
  await Promise.all([http.nodeRequests(master), http.nodeRequests(node)])
  await http.configRequests(master)
  await configsProgram(place)
})

test('the lines of the README do what it says', async () => {
  const bearer = '-sS -H "Authorization: Bearer $(cat data/admin.token)"'
  const keys = 'http://127.0.0.1:4211/v1/kv/greeting'
  assert.equal(shell(`curl -X PUT ${bearer} --data-binary hello ${keys}`), '')
  assert.equal(shell(`curl ${bearer} http://127.0.0.1:4222/v1/kv/greeting`), 'hello')
  const hash = `curl -X POST ${bearer} --data-binary x http://127.0.0.1:4213/v1/puthash/greeting`
  assert.equal(shell(hash), 'hello')
  shell('npx shardctl put colour blue')
  assert.equal(shell('npx shardctl get colour'), 'blue')
  const reader = '-sS -H "Authorization: Bearer $(cat data/reader.token)"'
  assert.match(shell(`curl ${reader} http://127.0.0.1:4211/metrics`), /^shardglass_/m)
  assert.match(shell(`curl ${reader} http://127.0.0.1:4101/v1/targets`), /"targets"/)
  const page = `curl -sSL -c jar -b jar "$(cat data/dashboard/login.link)" -o /dev/null
    curl -sS -b jar http://127.0.0.1:4400/overview.json`
  assert.equal(typeof JSON.parse(shell(page.replaceAll('jar', `${folder}/jar`))), 'object')
})

test("the README's programs are there and take its flags", () => {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const long = ['powercut', 'crashpoints', 'recovery', 'soak', 'scaling', 'observe', 'reset']
  for (const name of [...long, 'build', 'test', 'check', 'grafana']) {
    assert.equal(typeof scripts[name], 'string', name)
  }
  // Without the build that comes first in each.
  const run = (name: string, flags: string): string =>
    shell(`${String(scripts[name]).split('&&').at(-1)} ${flags}`)
  assert.match(run('chaos', '--list'), /\w/)
  assert.match(run('compare', '--list'), /\w/)
  const target = `--target clerk --url http://127.0.0.1:4101 --token ${place.token}`
  const load = run('load', `${target} --clients 2 --seconds 0.2 --warmup 0 --json`)
  assert.equal(typeof JSON.parse(load), 'object')
})

test('every metric is there, with its labels', async () => {
  const urls = {
    ...{ shardmaster: cluster.shardmasters[0], shardkv: place.nodes[0] },
    archive: cluster.archive.url,
  }
  for (const kind of ['shardmaster', 'shardkv', 'archive'] as const) {
    const { body } = await http.asked(site(urls[kind]), '/metrics')
    assert.deepEqual(missingMetrics(METRICS[kind], body.toString()), [], kind)
  }
})

test('every command of shardctl has the results and exit codes that it had', async () => {
  await calls.keyCalls(shardctl, cluster.shardmasters[0] ?? '')
  const third = cluster.nodes.filter(({ gid }) => gid === 3).map(({ url }) => url)
  await calls.configCalls(shardctl, third)
})

test('the archive answers the queries that it did before', async () => {
  const archive = site(cluster.archive.url)
  // It runs behind all others, and nodes send what happened meanwhile when it is there.
  await local.until('a move in the archive', async () => {
    const found = await http.asked(archive, '/v1/handoffs?limit=1').catch(() => null)
    return found?.status === 200 && JSON.parse(found.body.toString()).handoffs.length > 0
  })
  await http.archiveRequests(archive)
  await calls.traceCalls(shardctl)
})

test('processes take every flag, as a flag and as a variable', async () => {
  await processes.serve()
})

test.run()
