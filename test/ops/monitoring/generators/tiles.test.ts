// The committed Grafana panels, evaluated by a real Prometheus that scrapes a real cluster.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULE_FILES } from '../../../../ops/machine/local/local-prometheus.ts'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import { prometheusConfig } from '../../../../ops/monitoring/generators/prometheus-config.ts'
import { TestCluster, TOKEN, until } from '../../../support/cluster/cluster.ts'
import { displayOf, PANELS } from '../../../support/observe/grafana-display.ts'
import { hasPrometheus, Prometheus } from '../../../support/observe/prometheus.ts'
import { filledIn } from '../../../support/observe/promql.ts'
import { prepare } from '../../../support/prepare.ts'
import { TILES } from './tile-expectations.ts'

if (!hasPrometheus) {
  console.log('\nSKIPPED: Grafana tiles against a real Prometheus: it is not installed')
  process.exit(0)
}

const test = suite('Grafana tiles against a real Prometheus')
const tiles = PANELS.filter(({ type }) => type === 'stat')
const POLL_MS = 500
let cluster: TestCluster
let prometheus: Prometheus

prepare(test, async () => {
  const [archive, dashboard] = (await freePorts(2)).map(port => `127.0.0.1:${port}`)
  cluster = await TestCluster.start({ groups: [3, 3], flags: ['--archive', `http://${archive}`] })
  await Promise.all([cluster.startArchive(archive), cluster.startDashboard(dashboard)])
  const config = prometheusConfig({
    cluster: 'tiles',
    shardmasters: cluster.shardmasterUrls,
    others: [
      { address: archive, role: 'archive', group: 0, replica: 0 },
      { address: dashboard, role: 'dashboard', group: 0, replica: 0 },
    ],
    tokenFile: join(cluster.folder, 'admin.token'),
    ruleFiles: RULE_FILES.map(hurried),
    intervalSeconds: 2,
  })
  prometheus = await Prometheus.start(cluster.folder, config)
})

test.after(async () => {
  await prometheus?.stop()
  await cluster?.stop()
})

/** Short windows also forget the errors of an election on an overloaded machine. */
function hurried(name: string): string {
  const rules = readFileSync(new URL(`../../../../ops/${name}`, import.meta.url), 'utf8')
  const file = join(cluster.folder, name)
  writeFileSync(
    file,
    rules.replace(/ (for|interval): (15|30)s/g, ' $1: 2s').replace(/\[(5m|1h)\]/g, '[8s]'),
  )
  return file
}

async function get(url: string) {
  return (await fetch(url, { headers: { authorization: `Bearer ${TOKEN}` } })).json()
}

const panel = (title: string) => PANELS.find(one => one.title === title)

function samplesOf({ targets }, variables = {}) {
  assert.is(targets.length, 1)
  return prometheus.query(filledIn(targets[0].expr, { cluster: 'tiles', ...variables }))
}

/** Polls until `read` returns what is expected; a failure shows the difference. */
async function eventually(read, expected): Promise<void> {
  let seen = null
  await until('the panels agree', async () => {
    seen = await read()
    return isDeepStrictEqual(seen, expected) || sleep(POLL_MS, false)
  }).catch(error => {
    assert.equal(seen, expected, error.message)
  })
}

async function wrongTiles(state: 'healthy' | 'dead', variables = {}): Promise<string[]> {
  await get(`${cluster.shardmasterUrls[0]}/v1/config`) // the error budget needs requests
  const critical = (await prometheus.firing()).filter(
    ({ labels }) => labels.severity === 'critical',
  )
  const facts = { criticalAlerts: critical.length }
  const wrong = []
  for (const tile of tiles) {
    assert.ok(TILES[tile.title], `no expectation for "${tile.title}"`)
    const [expected, expectedColor] = TILES[tile.title][state]
    const samples = await samplesOf(tile, variables)
    assert.ok(samples.length <= 1, `${tile.title} has several values`)
    const value = samples[0]?.value ?? null
    const { color } = displayOf(tile, value)
    const isRight = typeof expected === 'function' ? expected(value, facts) : value === expected
    if (!isRight || color !== expectedColor) wrong.push(`${tile.title}: ${value}, ${color}`)
  }
  return wrong
}

/** `expected`: state and color → the number of rows that end in it. */
function expectRows(title: string, expected): Promise<void> {
  return eventually(async () => {
    const counts = {}
    for (const { value } of await samplesOf(panel(title))) {
      const { text, color } = displayOf(panel(title), value)
      counts[`${text}, ${color}`] = (counts[`${text}, ${color}`] ?? 0) + 1
    }
    return counts
  }, expected)
}

test('every tile and state timeline is right for a healthy cluster', async () => {
  await eventually(() => wrongTiles('healthy'), [])
  await expectRows('Leader by replica', { 'leader, green': 3, 'follower, blue': 6 })
  await expectRows('Readiness and voter status', { 'ready, green': 9 })
  await expectRows('Disk full', { 'ok, green': 9 })
  await expectRows('Groups serving each shard', { 'one group, green': 1 })
  await expectRows('Probe result', { 'ok, green': 3 })
  await expectRows('Recording', { 'recording, green': 1 })
})

/** The legend of each series of a panel, with `undefined` for a label that it lacks. */
async function legendsOf({ targets }, variables = {}): Promise<string[]> {
  const legends = []
  for (const target of targets) {
    for (const { labels } of await samplesOf({ targets: [target] }, variables))
      legends.push(target.legendFormat.replace(/\{\{(\w+)\}\}/g, (_, label) => labels[label]))
  }
  return legends.sort()
}

const namesIn = (...gids) => gids.flatMap(gid => cluster.group(gid).map(({ name }) => name)).sort()
const queried = PANELS.filter(({ targets }) => targets !== undefined)

test('in a healthy cluster each panel has named series, or says why it is empty', async () => {
  // An alert has a machine or a token only if it concerns one.
  let wrong = queried.filter(({ title }) => title !== 'Alert history')
  const isRight = async one => {
    const legends = await legendsOf(one)
    if (legends.length === 0) return one.fieldConfig.defaults.noValue !== undefined
    return !/undefined|shardkv \d|shardmaster \d/.test(legends.join())
  }
  await eventually(async () => {
    const results = await Promise.all(wrong.map(isRight))
    wrong = wrong.filter((_, index) => !results[index])
    return wrong.map(({ title }) => title)
  }, [])
  await eventually(() => legendsOf(panel('Probe result')), ['group 1', 'group 2', 'shardmasters'])
})

test('the machine variable narrows every query that the replica variable narrows', async () => {
  const targets = queried
    .flatMap(one => one.targets)
    .filter(({ expr }) => expr.includes('$replica'))
  assert.equal(await legendsOf({ targets }, { machine: '127.0.0' }), [])
  await eventually(() => legendsOf(panel('Store size'), { machine: '127.0.0.1' }), namesIn(0, 1, 2))
})

test('a cluster that Prometheus does not scrape has no value on any tile', async () => {
  for (const tile of tiles)
    assert.equal(await samplesOf(tile, { cluster: 'other' }), [], tile.title)
})

test('every tile and state timeline shows a dead group, also with another group selected', async () => {
  for (const { name } of cluster.group(2)) await cluster.kill(name)
  await eventually(() => wrongTiles('dead'), [])
  await eventually(() => wrongTiles('dead', { group: '1', replica: '0' }), [])
  const down = { 'down, dark-red': 3 }
  await expectRows('Leader by replica', { 'leader, green': 2, 'follower, blue': 4, ...down })
  await expectRows('Readiness and voter status', { 'ready, green': 6, ...down })
  await expectRows('Disk full', { 'ok, green': 6, ...down })
  await expectRows('Groups serving each shard', { 'one group, green': 1, 'no group, red': 32 })
  await expectRows('Probe result', { 'ok, green': 2, 'failing, red': 1 })
})

test('the alert panels name the dead group', async () => {
  const lost = async (title: string) =>
    (await samplesOf(panel(title))).filter(
      ({ labels }) => labels.alertname === 'ShardglassQuorumLost',
    )
  await eventually(
    async () => (await lost('Firing alerts')).map(({ labels }) => labels.group),
    ['2'],
  )
  const [{ value }] = await lost('Alert history')
  assert.equal(displayOf(panel('Alert history'), value), { text: 'critical', color: 'red' })
})

test.run()
