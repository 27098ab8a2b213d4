import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { ShardmasterClient } from '../../server/client/clerk.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import {
  axeFindings,
  CHROMIUM,
  launchBrowser,
  tabTo,
  watchedPage,
} from '../support/dashboard/browser.ts'
import { rawExchange } from '../support/http/kv-node.ts'
import { prepare } from '../support/prepare.ts'
import { sized } from '../support/size.ts'

const test = suite('an outage with nobody logged in, and its requests afterwards')
const HEADERS = { authorization: `Bearer ${TOKEN}`, 'shardglass-timeout-ms': '60000' }
const SLOW_KEYS = [
  'plain',
  'forwarded',
  'in-batch',
  'in-transaction',
  'of-clerk',
  'of-clerk-batch',
  'of-clerk-transaction',
]
let cluster: TestCluster
let [url, archiveUrl, cookie] = ['', '', '']

const text = async target => (await fetch(target, { headers: { ...HEADERS, cookie } })).text()
const json = async path => JSON.parse(await text(url + path))
/** A busy archive may miss the page's deadline. */
async function rowsFor(key) {
  let page = null
  await until('a complete search', async () => {
    page = await json(`/requests.json?key=${key}`)
    return page.problem === null
  })
  return page.requests
}

const probed = result =>
  until(`probes with the result ${result}`, async () =>
    (await text(`${url}/metrics`)).includes(`shardglass_probe_success{probed_group="1"} ${result}`),
  )

/** Group 1 has all shards, and loses its majority. Group 2 only forwards. */
prepare(test, async () => {
  const [archive, listen] = (await freePorts(2)).map(port => `127.0.0.1:${port}`)
  ;[url, archiveUrl] = [`http://${listen}`, `http://${archive}`]
  const flags = ['--archive', archiveUrl]
  cluster = await TestCluster.start({ shardmasters: 1, groups: [3, 1], joining: [1], flags })
  const own = [...flags, '--nodes', cluster.nodes.map(node => `${node.name}=${node.url}`).join()]
  const [dashboard] = await Promise.all([
    cluster.startDashboard(listen, own),
    cluster.startArchive(archive),
  ])
  const clerks = [cluster.clerk(90_000), cluster.clerk(90_000)]
  for (const clerk of clerks) await clerk.put('before', 'x')
  await probed(1)
  // A restart and an election are differences from an earlier poll.
  const baseline = join(cluster.folder, 'dashboard/history/baseline.json')
  await until('a poll of all nodes', () => {
    if (!existsSync(baseline)) return false
    const { nodes, groups } = JSON.parse(readFileSync(baseline, 'utf8'))
    return 1 in groups && cluster.nodes.every(node => node.url in nodes)
  })

  const leader = await cluster.leader(1)
  const [survivor, other] = cluster.group(1).filter(node => node !== leader)
  await cluster.kill(other.name)
  await cluster.kill(leader.name)
  const put = (node, key, headers = {}) =>
    fetch(`${node.url}/v1/kv/${key}`, {
      method: 'PUT',
      body: 'x',
      headers: { ...HEADERS, ...headers },
    })
  const ops = key => [key, `${key}-2`].map(one => ({ op: 'put', key: one, value: 'x' }))
  const post = (route, key) =>
    fetch(`${survivor.url}/v1/${route}`, {
      method: 'POST',
      body: JSON.stringify({ ops: ops(key) }),
      headers: { ...HEADERS, 'content-type': 'application/json' },
    })
  const lines = Object.entries(HEADERS).map(pair => `${pair.join(': ')}\r\n`)
  const plain = `PUT /v1/kv/plain HTTP/1.1\r\nHost: localhost\r\n${lines.join('')}Content-Length: 1\r\n\r\nx`
  const writes = Promise.all([
    // In one piece, as the fast path needs it.
    rawExchange(Number(new URL(survivor.url).port), plain, () => true),
    put(cluster.group(2)[0], 'forwarded'),
    post('batch', 'in-batch'),
    post('atomic', 'in-transaction'),
    clerks[0].put('of-clerk', 'x'),
    clerks[0].atomic([], ops('of-clerk-transaction')),
    clerks[1].batch(ops('of-clerk-batch')),
  ])
  assert.ok((await put(survivor, 'refused', { 'shardglass-timeout-ms': '3000' })).status >= 500)
  await probed(0)
  cluster.restart(leader.name)
  await writes
  await probed(1)

  await dashboard.kill('SIGTERM')
  await cluster.startDashboard(listen, own)
  const body = new URLSearchParams({ token: TOKEN })
  const login = await fetch(`${url}/login`, { method: 'POST', body, redirect: 'manual' })
  cookie = login.headers.get('set-cookie').split(';')[0]
})

test.after(() => cluster?.stop())

test('the timeline has the outage, the restart and the election', async () => {
  await until('all three', async () => {
    const { events } = await json('/timeline.json?gid=1')
    return ['outage', 'restart', 'election'].every(kind => events.some(one => one.kind === kind))
  })
  const { recording } = await json('/timeline.json')
  assert.is(recording.problem, null)
})

test('the election on the timeline opens its replay', async () => {
  await until('the replay', async () => {
    const { events } = await json('/timeline.json?gid=1&kind=election')
    return events.length > 0 && (await text(url + events[0].href)).includes('Won in')
  })
})

test('a request that group 2 has forwarded is traced under the group of its shard', async () => {
  const forwarded = async gid => {
    const { said } = await json(`/traces.json?name=${SPAN.request}&gid=${gid}&order=slowest`)
    return said.value?.spans.filter(span => span.gid === 2 && span.owner === 1)
  }
  await until('its span', async () => (await forwarded(1))?.length > 0)
  await until('a search without it', async () => (await forwarded(2))?.length === 0)
})

test('every kind of slow write is found by its key, with its cause and its replay', async () => {
  for (const key of SLOW_KEYS) {
    let sentence = ''
    await until(`the write of ${key}`, async () => {
      sentence = (await rowsFor(key)).find(({ replay }) => replay !== null)?.sentence
      return sentence !== undefined
    })
    assert.match(sentence, /^[\d.]+ of [\d.]+ s: group 1 had no leader$/, `${key}: ${sentence}`)
  }
})

test('a failed write is found too, and a key without requests has none', async () => {
  const [row, ...others] = await rowsFor('refused')
  assert.equal([row.isFailed, row.replay, others], [true, null, []])
  assert.match(row.sentence, 'group 1 had no leader')
  assert.equal(await rowsFor('never-used'), [])
})

test("a client's failed requests include those that get 401, 403 and 409", async () => {
  const [node] = cluster.group(2)
  const admin = new ShardmasterClient({ shardmasters: [cluster.group(0)[0].url], token: TOKEN })
  const send = async (token, method, path) => {
    const headers = { ...HEADERS, authorization: `Bearer ${token}` }
    return (await fetch(node.url + path, { method, headers, body: '1' })).status
  }
  try {
    const { token: reader } = await admin.tokens.create({ name: 'report', role: 'reader' })
    const { token: writer } = await admin.tokens.create({ name: 'counter', role: 'writer' })
    await until('403', async () => (await send(reader, 'PUT', '/v1/kv/before')) === 403)
    await until('409', async () => (await send(writer, 'POST', '/v1/add/before')) === 409)
    await admin.tokens.revoke('report')
    await until('401', async () => (await send(reader, 'PUT', '/v1/kv/before')) === 401)
  } finally {
    await admin.close()
  }
  for (const [token, cause] of [
    ['report', /refused: the role or prefix .* \(forbidden\)$/],
    ['report', /refused: its token has expired or was revoked/],
    ['counter', /rejected: the stored value .* \(conflict\)$/],
  ]) {
    await until(`${cause} of ${token}`, async () => {
      const { requests } = await json(`/requests.json?token=${token}&only=failed`)
      return requests?.some(row => cause.test(row.sentence))
    })
  }
  const none = await text(`${url}/requests?token=nobody&from=6h`)
  assert.match(none, /No slow or failed request of nobody was traced in the last 6h/)
})

test('traces and metrics have no key names, and probes wrote no keys', async () => {
  const spans = await text(`${archiveUrl}/v1/slow-requests?limit=200`)
  assert.match(spans, 'key_hashes')
  assert.not.match(spans + (await text(`${url}/metrics`)), /in-batch|in-transaction|of-clerk/)
  for await (const { key } of cluster.clerk().list()) assert.not.match(key, 'probe')
  assert.is((await fetch(`${url}/metrics`, { headers: { cookie } })).status, 401)
})

test('"why was my write of this key slow?" takes three clicks, or the keyboard', async () => {
  if (CHROMIUM === undefined) return console.log('SKIPPED: three clicks: Chromium is not installed')
  const browser = await launchBrowser()
  try {
    const { page, context, faults } = await watchedPage(browser, url)
    const [name, value] = cookie.split('=')
    await context.addCookies([{ name, value, url }])
    const found = async () => {
      await page.waitForURL(/\/requests/)
      await until('a response of the archive', async () => {
        if ((await page.getByRole('link', { name: 'Replay' }).count()) > 0) return true
        await page.reload()
        return false
      })
    }
    for (const key of SLOW_KEYS.slice(0, sized(1, 4))) {
      await page.goto(url)
      await page.locator('.head').getByRole('link', { name: 'Timeline' }).click()
      await page.getByLabel('Key', { exact: true }).fill(key)
      await page.getByRole('button', { name: 'Explain slow requests' }).click()
      await found()
      const cause = page.getByRole('region', { name: 'Requests: group 1 had no leader' })
      await cause.getByRole('link', { name: 'Replay' }).first().click()
      await page.getByRole('heading', { name: /^Slot \d+ of group 1$/ }).waitFor()
    }
    await page.goto(`${url}/timeline`)
    await tabTo(page, 'input[name=key]')
    await page.keyboard.type('plain\n')
    await found()
    await tabTo(page, 'a[href*="/instances/"]')
    await page.setViewportSize({ width: 390, height: 844 })
    assert.ok((await page.evaluate('document.documentElement.scrollWidth')) <= 390)
    assert.equal(faults, [])
    assert.equal(await axeFindings(page), [])
  } finally {
    await browser.close()
  }
})

test.run()
