// Real nodes misbehave, through bugs planted in a copy of the build or a rolled-back directory. Their
// telemetry is untouched; a real archive must find each violation, and shardctl and the dashboard show it.

import {
  cpSync,
  lstatSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { type Child, ROOT } from '../../support/cluster/child.ts'
import { PEER_TOKEN, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import {
  axeFindings,
  CHROMIUM,
  launchBrowser,
  tabTo,
  watchedPage,
} from '../../support/dashboard/browser.ts'
import { prepare } from '../../support/prepare.ts'
import { instanceSpan, protobufBody } from '../../support/traces/archive-spans.ts'

const test = suite('the audit of real nodes')
const [archiveAt, dashboardAt] = (await freePorts(2)).map(port => `127.0.0.1:${port}`)
const archiveUrl = `http://${archiveAt}`
const GROUP_NODES = ['kv1-0', 'kv1-1', 'kv2-0']
let cluster: TestCluster
let archive: Child

prepare(test, async () => {
  const flags = ['--archive', archiveUrl]
  cluster = await TestCluster.start({
    processes: true,
    shardmasters: 1,
    groups: [2, 1],
    joining: [],
    flags,
  })
  archive = await cluster.startArchive(archiveAt)
  for (const gid of [1, 2]) {
    const { code, text } = await shardctl(
      'join',
      `${gid}`,
      ...cluster.group(gid).map(({ url }) => url),
      '--wait',
    )
    assert.is(code, 0, text)
  }
})

test.after(() => cluster?.stop())

async function shardctl(...args: string[]) {
  const all = ['--archive', archiveUrl, '--timeout', '60', ...args]
  const { code, out, err } = await runShardctl(all, cluster.shardctlEnv)
  return { code, text: `${out}${err}` }
}

function call(path: string, { token = TOKEN, ...init } = {}) {
  const headers = { authorization: `Bearer ${token}`, connection: 'close' }
  return fetch(archiveUrl + path, { headers, ...init })
}

const report = async () => (await call('/v1/audit')).json()

/** Waits for it, and for the spans that it cites. */
async function violationOf(name: string) {
  const find = async () => (await report()).violations.find(({ check }) => check === name)
  await until(`a violation of ${name}`, async () => (await find()) !== undefined)
  const violation = await find()
  for (const { traceId } of violation.evidence) {
    await until(
      'its evidence',
      async () => (await call(`/v1/traces/${traceId}`, { method: 'HEAD' })).ok,
    )
  }
  return violation
}

/** Restarts the groups from a copy of the build with these edits. */
async function plant(name: string, edits: readonly [RegExp, string][]): Promise<void> {
  const root = join(cluster.folder, name)
  cpSync(join(ROOT, 'dist'), join(root, 'dist'), {
    recursive: true,
    dereference: true,
    filter: path => !/\.(map|ts)$/.test(path),
  })
  cpSync(join(ROOT, 'package.json'), join(root, 'package.json'))
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'))
  const shared = readdirSync(join(root, 'dist/shared')).map(file => `shared/${file}`)
  const files = ['ops/start-shardkv.js', ...shared].map(file => join(root, 'dist', file))
  for (const [find, replace] of edits) {
    const matching = files.filter(file => find.test(readFileSync(file, 'utf8')))
    assert.is(matching.length, 1, `${find} is in one file of the build`)
    writeFileSync(matching[0], readFileSync(matching[0], 'utf8').replace(find, replace))
  }
  await Promise.all(GROUP_NODES.map(node => cluster.kill(node)))
  for (const node of GROUP_NODES) cluster.restartFrom(node, root)
  await cluster.ready()
}

test('a healthy cluster passes all five checks', async () => {
  await until('evidence for every check', async () =>
    (await report()).checks.every(({ checked }) => checked > 0),
  )
  const { code, text } = await shardctl('audit')
  assert.is(code, 0, text)
  assert.match(text, /^No violations found.*quorum of its voters +[\d,]+ decisions/s)
})

test('two groups that serve one shard are found', async () => {
  // The build shortens local names. The last argument of `changeOf` is the new configuration.
  await plant('two-owners', [
    [/(?<="resume":\s*"none":\s*)[\w$]+===\s*[\w$]+\?\s*"leave":/, 'arguments[3].num < 3 && $&'],
    [/[\w$]+===\s*0\?\s*"begin":\s*"await"/, 'arguments[3].num >= 3 || $&'],
  ])
  await cluster.shardmasters().move(0, 2)
  const { summary } = await violationOf('ownership')
  assert.is(summary, 'Groups 1 and 2 served shard 0 at the same time.')
})

test('a leader that decides on one vote is found', async () => {
  await plant('one-vote', [[/[\w$]+\.\s*votes\.\s*length<\s*quorumOf\(\s*[\w$]+\)/, 'false']])
  const clerk = cluster.clerk()
  let key = 0
  // Both votes may have arrived by the time that the first is counted.
  await until('a decision on one vote', async () => {
    await clerk.put(`key${key++ % 8}`, 'value')
    return (await report()).violations.length > 1
  })
  const { summary, evidence } = await violationOf('quorum')
  assert.match(summary, /^Slot \d+ of group 1 was decided without a quorum/)
  assert.match(evidence[0].claim, /has voters 0, 1, and only replica [01] had accepted it$/)
})

test('a shardmaster that forgets a configuration and reuses its number is found', async () => {
  const { folder } = cluster.node('sm0')
  const moveAfterRestart = async (shard: number) => {
    cluster.restart('sm0')
    await cluster.ready(['sm0'])
    await cluster.shardmasters().move(shard, 2)
  }
  await Promise.all(cluster.nodes.map(({ name }) => cluster.kill(name, 'SIGTERM')))
  cpSync(folder, `${folder}.copy`, { recursive: true, filter: path => !lstatSync(path).isSocket() })
  await moveAfterRestart(1)
  await until('configuration 4 audited', async () =>
    (await report()).checks.some(
      ({ check, checked }) => check === 'configuration' && checked === 4,
    ),
  )
  await cluster.kill('sm0')
  rmSync(folder, { recursive: true })
  renameSync(`${folder}.copy`, folder)
  await moveAfterRestart(2)
  assert.is(
    (await violationOf('configuration')).summary,
    'Configuration 4 has two different contents.',
  )
})

test('violations survive a killed archive, and are in shardctl and the metrics', async () => {
  await archive.kill()
  assert.is((await shardctl('audit')).code, 3)
  archive = await cluster.startArchive(archiveAt)
  const { code, text } = await shardctl('audit')
  assert.is(code, 1)
  assert.match(text, /^3 open violations/)
  const cited = await shardctl(.../shardctl (trace .*)/.exec(text)[1].split(' '))
  assert.is(cited.code, 0, cited.text)
  const metrics = await (await call('/metrics')).text()
  for (const check of ['quorum', 'ownership', 'configuration']) {
    assert.match(metrics, `shardglass_audit_open_violations{check="${check}"} 1`)
  }
})

test('the page shows them with their evidence, and acknowledges one by keyboard', async () => {
  if (CHROMIUM === undefined) return console.log('SKIPPED: the audit page: needs Chromium')
  await cluster.startDashboard(dashboardAt, ['--archive', archiveUrl])
  const browser = await launchBrowser()
  try {
    const { page } = await watchedPage(browser, `http://${dashboardAt}`)
    page.setDefaultTimeout(120_000)
    await page.goto(`http://${dashboardAt}/login`)
    await page.fill('[name=token]', TOKEN)
    await page.keyboard.press('Enter')
    await page.waitForURL(url => url.pathname !== '/login')
    const open = (path: string, text: string) =>
      until(text, async () => {
        await page.goto(`http://${dashboardAt}${path}`)
        return (await page.content()).includes(text)
      })
    await open('/audit', 'Acknowledge violation 1')
    const link = await page.getByText('Evidence from kv2-0').getAttribute('href')
    await page.setViewportSize({ width: 390, height: 800 })
    await page.emulateMedia({ colorScheme: 'dark' })
    assert.equal(await axeFindings(page), [])
    assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'))
    await tabTo(page, 'button[value="1"]')
    await Promise.all([page.waitForEvent('load'), page.keyboard.press('Enter')])
    await open('/audit', 'Acknowledged by test')
    await open(link, 'still_serves')
  } finally {
    await browser.close()
  }
})

test('acknowledging needs an admin and an existing id, and ends the alarm', async () => {
  const status = async (id: string, token = TOKEN) =>
    (await call(`/v1/audit/acknowledge?id=${id}`, { method: 'POST', token })).status
  assert.equal([await status('x'), await status('9')], [400, 404])
  assert.ok([401, 403].includes(await status('2', PEER_TOKEN)))
  assert.is((await shardctl('audit', 'acknowledge', '1', '2', '3')).code, 0)
  await until('a clean audit', async () => (await shardctl('audit')).code === 0)
})

test("an application's spans are no evidence", async () => {
  const body = protobufBody([instanceSpan({ gid: 77, slot: 1, startMicros: Date.now() * 1000 })])
  const isAudited = async (token: string) => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/x-protobuf' }
    assert.ok((await call('/v1/traces', { method: 'POST', headers, body })).ok)
    return (await report()).logs.some(({ gid }) => gid === 77)
  }
  assert.equal([await isAudited(TOKEN), await isAudited(PEER_TOKEN)], [false, true])
})

test.run()
