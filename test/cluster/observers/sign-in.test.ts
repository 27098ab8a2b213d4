// People sign in to three served machines: behind nginx with a path, at a provider with a private CA.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { suite } from 'uvu'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { personToken } from '../../../server/credentials/person-token.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { CHROMIUM, launchBrowser, watchedPage } from '../../support/dashboard/browser.ts'
import { DashboardProxy, programOf } from '../../support/dashboard/dashboard-proxies.ts'
import {
  CLIENT_ID,
  CLIENT_SECRET,
  continueAs,
  IdentityProvider,
  leaveForProvider,
} from '../../support/dashboard/identity-provider.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('signing in to served machines')
const canRun = CHROMIUM !== undefined && programOf('nginx') !== null
const step = canRun ? test : test.skip
if (!canRun) console.log('SKIPPED: signing in: needs Chromium and nginx')
const JO = 'oidc:j%C3%B6rg+%22%3E%3Ci%3E@example.org'
let cluster = null
let provider = null
let proxy = null
let browser = null
let page = null
let url = ''

prepare(test, async () => {
  if (!canRun) return
  cluster = await ServedCluster.init()
  const [port] = await freePorts(1, { from: 13_000 })
  url = `http://127.0.0.1:${port}/kv`
  const ca = createCa()
  provider = await IdentityProvider.start(url, ca)
  const [caFile, secretFile] = ['provider.crt', 'client'].map(name => join(cluster.folder, name))
  writeFileSync(caFile, ca.cert)
  writeFileSync(secretFile, `${CLIENT_SECRET}\n`, { mode: 0o600 })
  for (const number of cluster.founders) {
    cluster.start(number, [], {
      SHARDGLASS_ADVERTISE: url,
      SHARDGLASS_OIDC_ISSUER: provider.issuer,
      SHARDGLASS_OIDC_CLIENT_ID: CLIENT_ID,
      SHARDGLASS_OIDC_CLIENT_SECRET_FILE: secretFile,
      SHARDGLASS_OIDC_ROLES: 'admin=ops,reader=dev',
      NODE_EXTRA_CA_CERTS: caFile,
    })
  }
  for (const number of cluster.founders) await cluster.untilLive(number)
  await cluster.create({ groups: 2 })
  const machines = cluster.founders.map(number => cluster.url(number, 'dashboard'))
  proxy = await DashboardProxy.start('nginx', machines, port, '/kv')
  browser = await launchBrowser()
  page = await newWindow()
})

test.after(async () => {
  await browser?.close()
  await proxy?.stop()
  await provider?.stop()
  await cluster?.stop()
})

async function newWindow() {
  const { page } = await watchedPage(browser, url, { hasOwnAuthority: true })
  page.setDefaultTimeout(60_000)
  return page
}

const button = name => page.getByRole('button', { name }).first()
const see = text => page.locator('main').getByText(text).first().waitFor()
const fileOf = (path: string) => readFileSync(join(cluster.home(1), path), 'utf8').trim()

async function signIn(window, name: string, path: string): Promise<void> {
  await until('a login page', async () => (await window.goto(url + path)).ok(), PATIENCE_MS)
  await leaveForProvider(window)
  await continueAs(window, name)
  assert.equal(window.url(), url + path)
}

step(
  "the person's name is in a key's history, on a configuration and in the audit log",
  async () => {
    await signIn(page, 'jo', '/keys/new')
    await page.locator('main [name=key]').first().fill('greeting')
    await page.locator('main [name=value]').first().fill('hello')
    await button('Create key').click()
    await see(/^Written\.$/)
    const isListed = async () => (await cluster.shardctl('key-history', 'greeting')).includes(JO)
    await until('the write is in the history', isListed, PATIENCE_MS)
    await page.goto(`${url}/keys?key=greeting`)
    await page.getByRole('link', { name: JO }).first().click()
    await see(JO)

    const { shards, num } = await cluster.shardmasters.query()
    await page.goto(`${url}/reconfigure/plan?op=move&shard=1&gid=${3 - shards[1]}`)
    await button(/shard moves$/).click()
    await page.waitForURL(`${url}/configs/${num + 1}`)
    assert.equal((await cluster.shardmasters.query(num + 1)).cause.actor, JO)
    await see(JO)

    await page.goto(`${url}/settings`)
    await page.locator('[action$="/tokens"] [name=name]').fill('app')
    await button('Create token').click()
    await see(/only once/)
    const tokens = await cluster.shardmasters.tokens.list()
    assert.deepEqual(
      tokens.filter(one => one.created).map(one => [one.name, one.created.by]),
      [['app', JO]],
    )
    const { audit } = await (await page.request.get(`${url}/settings.json`)).json()
    assert.ok(audit.some(({ who, what }) => who === JO && what === 'log in'))
    assert.ok(audit.some(({ who, what }) => who === JO && /move/.test(what)))
  },
)

step('the nodes and the archive enforce the role, the expiry and the certificate', async () => {
  const [cert, key, peerToken] = ['tls/node.crt', 'tls/node.key', 'peer.token'].map(fileOf)
  const certified = new Connections({ perNode: 1, tls: { ca: cluster.ca, cert, key } })
  const plain = new Connections({ perNode: 1, tls: { ca: cluster.ca } })
  const requests = [
    ['api', { method: 'GET', path: '/v1/kv/greeting' }],
    ['api', { method: 'PUT', path: '/v1/kv/other', body: 'x' }],
    ['api', { method: 'GET', path: '/v1/tokens' }],
    ['api', { method: 'GET', path: '/v1/history?key=greeting' }],
  ]
  const outcomes = (connections, role: string, expiresAt = 2 ** 50) => {
    const token = personToken({ name: 'oidc:x', role, expiresAt }, peerToken)
    const headers = { authorization: `Bearer ${token}` }
    return Array.fromAsync(requests, async ([port, request]) => {
      const limits = { timeoutMs: PATIENCE_MS }
      const { status } = await connections.exchange(
        cluster.url(2, port),
        { ...request, headers },
        limits,
      )
      return status < 300 ? 'ok' : status
    })
  }
  try {
    assert.deepEqual(await outcomes(certified, 'monitor'), [403, 403, 403, 403])
    assert.deepEqual(await outcomes(certified, 'reader'), ['ok', 403, 403, 'ok'])
    assert.deepEqual(await outcomes(certified, 'writer'), ['ok', 'ok', 403, 'ok'])
    assert.deepEqual(await outcomes(certified, 'admin'), ['ok', 'ok', 'ok', 'ok'])
    assert.deepEqual(await outcomes(certified, 'admin', Date.now()), [401, 401, 401, 401])
    assert.deepEqual(await outcomes(plain, 'admin'), [403, 403, 403, 403])
  } finally {
    await Promise.all([certified.close(), plain.close()])
  }
})

step('the pages work, and no page, log, command line or report has a secret', async () => {
  const texts = []
  const paths = [
    '/',
    '/nodes',
    '/machines',
    '/shards',
    '/network',
    '/clients',
    '/traces',
    '/groups/1',
    '/configs',
    '/keys',
    '/audit',
    '/settings',
  ]
  for (const path of paths) {
    assert.equal((await page.goto(url + path)).status(), 200, path)
    assert.doesNotMatch(
      await page.locator('main').innerText(),
      /not known|certificate is missing|forbidden|unauthorized/i,
      path,
    )
    texts.push(await page.content())
  }
  const download = page.waitForEvent('download')
  await button('Download report').click()
  const report = `${gunzipSync(readFileSync(await (await download).path()))}`
  assert.match(report, /health\.txt/)
  texts.push(report)
  for (const number of cluster.founders) {
    texts.push(cluster.agent(number).output)
    for (const pid of cluster.children(number))
      texts.push(readFileSync(`/proc/${pid}/cmdline`, 'utf8'))
  }
  assert.doesNotMatch(texts.join(), /s3cr3t|person\.admin\.|is not a setting/)
})

step('a login and a begun sign-in outlast the machine of the recording dashboard', async () => {
  const other = await newWindow()
  await other.goto(`${url}/keys?key=greeting`)
  await leaveForProvider(other)
  const signedIn = number => cluster.agent(number).output.includes('a person has signed in')
  const recorder = cluster.founders.find(signedIn)
  await cluster.kill(recorder)
  const isServed = async () => (await page.request.get(`${url}/readyz`)).ok()
  await until('the standby records', isServed, PATIENCE_MS)
  await continueAs(other, 'bob')
  assert.equal(await other.locator('.user').innerText(), 'oidc:bob@example.org (reader)')
  assert.equal(other.url(), `${url}/keys?key=greeting`)
  assert.equal((await other.goto(`${url}/settings`)).status(), 403)
  await page.goto(`${url}/keys?key=greeting`)
  assert.equal(await page.locator('.user').innerText(), `${JO} (admin)`)
  assert.equal(await page.locator('textarea').inputValue(), 'hello')
})

step('a person signs in while no group and no shardmaster has a majority', async () => {
  const running = cluster.founders.filter(number => cluster.agent(number).isRunning)
  const last = running.find(number => cluster.agent(number).output.includes('actor=oidc:bob'))
  await cluster.kill(running.find(number => number !== last))
  page = await newWindow()
  await signIn(page, 'ann', '/nodes')
  assert.equal(await page.locator('.user').innerText(), 'oidc:ann@example.org (admin)')
})

test.run()
