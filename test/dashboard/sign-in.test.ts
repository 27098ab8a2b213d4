// People sign in with Chromium at a real provider. The dashboards are behind nginx, below a path.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { oidcSetup } from '../../dashboard/auth/oidc/settings.ts'
import { PROVIDER_CALLS_MAX } from '../../dashboard/auth/oidc/sign-in.ts'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { createCa } from '../../ops/machine/provision/x509.ts'
import { until } from '../support/cluster/cluster.ts'
import { axeFindings, CHROMIUM, launchBrowser, watchedPage } from '../support/dashboard/browser.ts'
import { DashboardProxy, programOf } from '../support/dashboard/dashboard-proxies.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import {
  CLIENT_ID,
  CLIENT_SECRET,
  continueAs,
  IdentityProvider,
  leaveForProvider,
} from '../support/dashboard/identity-provider.ts'
import { simulated } from '../support/dashboard/simulated-nodes.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('signing in')
const canRun = CHROMIUM !== undefined && programOf('nginx') !== null
const step = canRun ? test : test.skip
if (!canRun) console.log('SKIPPED: signing in: needs Chromium and nginx')

const folder = mkdtempSync(join(tmpdir(), 'sign-in-'))
const secretFile = join(folder, 'secret')
const rigs = []
const logged = []
/** The dashboard that gets the requests. */
let rig = null
let peerTokens = ['peer']
let url = ''
let provider = null
let proxy = null
let browser = null
let page = null
const server = createServer((...call) => rig.dashboard.http.app.listener(...call))

function newDashboard(flags: object = {}): DashboardRig {
  const texts = {
    advertise: url,
    peerTokenFile: 'peer.token',
    oidcIssuer: provider.issuer,
    oidcClientId: CLIENT_ID,
    oidcClientSecretFile: secretFile,
    oidcRoles: 'reader=dev,admin=ops',
    ...flags,
  }
  const given = Object.entries(texts).map(([source, text]) => [source, { source, text }])
  const cluster = simulated(4, 1)
  for (const [node, status] of cluster.statuses)
    cluster.statuses.set(node, { ...status, rules: { current: 7, newest: 7 } })
  const made = new DashboardRig(cluster, null, [], url, {
    cluster: 'simulated',
    oidc: oidcSetup(new Map(given)),
    peerTokens: () => peerTokens,
    log: (...line) => logged.push(JSON.stringify(line)),
  })
  rigs.push(made)
  return made
}

prepare(test, async () => {
  if (!canRun) return
  writeFileSync(secretFile, CLIENT_SECRET, { mode: 0o600 })
  const [port] = await freePorts(1, { from: 13_000 })
  url = `http://127.0.0.1:${port}/kv`
  provider = await IdentityProvider.start(url)
  rig = newDashboard()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  proxy = await DashboardProxy.start(
    'nginx',
    `http://127.0.0.1:${server.address().port}`,
    port,
    '/kv',
  )
  browser = await launchBrowser()
  page = (await watchedPage(browser, url)).page
  page.setDefaultTimeout(60_000)
})

test.before.each(async () => {
  if (!canRun) return
  Object.assign(provider, { forged: null, usesForeignKey: false, statedIssuer: null })
  provider.release()
  rig = rigs[0]
  peerTokens = ['peer']
  await forget()
})

test.after(async () => {
  await browser?.close()
  await proxy?.stop()
  server.closeAllConnections()
  server.close()
  await provider?.stop()
  for (const one of rigs) await one.stop()
  rmSync(folder, { recursive: true })
})

const forget = () => page.context().clearCookies()
const user = (of = page) => of.locator('.user').innerText()
const statusOf = async path => (await page.request.get(url + path, { maxRedirects: 0 })).status()
const logins = () =>
  rig.dashboard.services.audit.newest(1_000).filter(one => one.result.startsWith('role '))

async function signIn(name: string): Promise<void> {
  await forget()
  await page.goto(`${url}/login?to=/time-zone`)
  await leaveForProvider(page)
  await continueAs(page, name)
}

async function refused(pattern: RegExp): Promise<void> {
  assert.match(await page.getByRole('alert').innerText(), pattern)
  assert.equal(await statusOf('/status.json'), 401)
  assert.ok(!(await page.content()).includes(CLIENT_SECRET))
}

/** Signs in at the provider with the browser's cookies, and returns the callback without opening it. */
async function callbackOf(name: string): Promise<URL> {
  const form = await page.request.get(`${url}/login/oidc?to=/time-zone`)
  let response = await page.request.post(form.url(), { form: { user: name }, maxRedirects: 0 })
  response = await page.request.get(response.headers().location, { maxRedirects: 0 })
  return new URL(response.headers().location)
}

step('a person returns to the wanted page, with a name and the strongest role', async () => {
  await page.goto(`${url}/groups/1?x=a%20b#members`)
  assert.deepEqual(await axeFindings(page), [])
  if (process.env.SCREENSHOTS)
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/login.png` })
  await leaveForProvider(page)
  await continueAs(page, 'ann')
  assert.equal(page.url(), `${url}/groups/1?x=a%20b#members`)
  assert.equal(await user(), 'oidc:ann@example.org (admin)')
  assert.equal(logins()[0].who, 'oidc:ann@example.org')
  await page.getByRole('button', { name: 'Log out' }).click()
  await page.waitForURL(`${url}/login`)
  assert.equal(await statusOf('/status.json'), 401)
})

step('a reader opens no page of an admin, and no sign-in leads to another site', async () => {
  await page.goto(`${url}/login/oidc?to=${encodeURIComponent(`${provider.issuer}/`)}`)
  await continueAs(page, 'bob')
  assert.equal(page.url(), `${url}/`)
  assert.equal(await user(), 'oidc:bob@example.org (reader)')
  assert.equal(await statusOf('/settings'), 403)
})

step('no group, an unverified address and a cancellation open nothing', async () => {
  await signIn('eve')
  await refused(/oidc:eve@example.org is in no group .* "<b>guests<\/b>"/)
  if (process.env.SCREENSHOTS)
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/denied.png` })
  await signIn('mallory')
  await refused(/does not say that your e-mail address is verified/)
  const [unnamed, eve] = rig.dashboard.services.audit.newest(2)
  assert.deepEqual(
    [eve, unnamed].map(({ who, what, result }) => `${who} ${what}, ${result}`),
    ['oidc:eve@example.org', 'oidc:sub%20mallory'].map(who => `${who} log in, refused: forbidden`),
  )
  await signIn('')
  await refused(/access_denied: the person has cancelled/)
})

step('an ID token with a wrong nonce, audience, issuer, time or key opens nothing', async () => {
  for (const claim of ['nonce', 'aud', 'iss', 'exp']) {
    provider.forged = { [claim]: claim === 'exp' ? 1 : 'https://other.example' }
    await forget()
    await page.goto((await callbackOf('ann')).href)
    await refused(new RegExp(`unexpected .*"${claim}"`))
  }
  Object.assign(provider, { forged: {}, usesForeignKey: true })
  await signIn('ann')
  await refused(/signature verification failed/)
  provider.usesForeignKey = false
  await signIn('ann')
  assert.match(await user(), /ann/)
})

step("a wrong state or issuer, and another browser's callback or code, open nothing", async () => {
  const theirs = await callbackOf('ann')
  await forget()
  await page.goto(theirs.href)
  await refused(/begun in another browser/)
  const own = await callbackOf('bob')
  const cases = [
    ['state', 'wrong', /begun in another browser/],
    ['state', theirs.searchParams.get('state'), /begun in another browser/],
    ['iss', 'https://other.example', /unexpected "iss"/],
    ['code', theirs.searchParams.get('code'), /invalid_grant/],
  ]
  for (const [name, value, pattern] of cases) {
    const changed = new URL(own)
    changed.searchParams.set(name, value)
    await page.goto(changed.href)
    await refused(pattern)
  }
})

step('a reload of the callback redeems its code once, and undoes no logout', async () => {
  const { href } = await callbackOf('ann')
  const before = [provider.redemptions + 1, logins().length + 1]
  provider.hangsAt = /^\/token/
  // Chromium would hold back the second of two equal navigations.
  const first = page.request.get(href, { maxRedirects: 0 })
  await until('the code is at the provider', () => provider.held.length > 0)
  const arrived = once(server, 'request')
  const second = page.goto(href)
  await arrived
  provider.release()
  await Promise.all([first, second])
  assert.match(await user(), /ann/)
  await page.goto(href)
  assert.equal(page.url(), `${url}/time-zone`)
  assert.deepEqual([provider.redemptions, logins().length], before)
  await page.getByRole('button', { name: 'Log out' }).click()
  await page.waitForURL(`${url}/login`)
  await page.goto(href)
  assert.equal(await statusOf('/status.json'), 401)
})

step(
  'another dashboard finishes a sign-in, and a code that is used again opens nothing',
  async () => {
    const { href } = await callbackOf('ann')
    rig = newDashboard()
    await page.goto(href)
    assert.match(await user(), /ann/)
    rig = rigs[0]
    await page.goto(href)
    await refused(/invalid_grant/)
  },
)

step('a double click and a second tab spoil no attempt', async () => {
  await page.goto(`${url}/time-zone`)
  await page.getByRole('link', { name: /^Sign in at/ }).evaluate(link => {
    link.click()
    setTimeout(() => link.click(), 5)
  })
  await page.locator('[name=user]').waitFor()
  const other = await page.context().newPage()
  await other.goto(`${url}/runbook`)
  await leaveForProvider(other)
  await continueAs(page, 'ann')
  assert.equal(page.url(), `${url}/time-zone`)
  await other.close()
})

step('a login ends after an hour, or when its peer token is removed', async () => {
  await signIn('ann')
  rig.nowMs += 3_600_000 - 1
  assert.equal(await statusOf('/status.json'), 200)
  rig.nowMs += 1
  assert.equal(await statusOf('/status.json'), 401)
  await signIn('ann')
  peerTokens = ['next', 'peer']
  assert.equal(await statusOf('/status.json'), 200)
  peerTokens = ['next']
  assert.equal(await statusOf('/status.json'), 401)
})

step('a rotated key works at once, also with a secret in a header and no UserInfo', async () => {
  await signIn('ann')
  provider.restart()
  await signIn('ann')
  assert.match(await user(), /ann/)
  provider.restart({ conformIdTokenClaims: false, clientAuthMethods: ['client_secret_basic'] })
  provider.hangsAt = /^\/me/
  await signIn('jo')
  assert.equal(await user(), 'oidc:j%C3%B6rg+%22%3E%3Ci%3E@example.org (admin)')
  provider.restart()
})

step('a wrong secret, issuer or CA is named, and a corrected secret needs no restart', async () => {
  writeFileSync(secretFile, 'outdated')
  await signIn('ann')
  writeFileSync(secretFile, CLIENT_SECRET)
  await refused(/invalid_client/)
  await page.getByRole('link', { name: /^Sign in at/ }).click()
  await page.waitForURL(`${url}/time-zone`)
  await forget()
  const foreign = await IdentityProvider.start(url, createCa())
  try {
    const cases = [
      [foreign.issuer, /NODE_EXTRA_CA_CERTS/],
      [`${provider.issuer}/realm`, /404 from .*\/realm\/.well-known/],
      [provider.issuer, /must be exactly .*tenantid/],
      [`${provider.issuer}/.well-known/openid-configuration`, /admits every tenant/],
    ]
    provider.statedIssuer = `${provider.issuer}/{tenantid}`
    for (const [oidcIssuer, pattern] of cases) {
      rig = newDashboard({ oidcIssuer })
      await page.goto(`${url}/login/oidc`)
      await refused(pattern)
    }
  } finally {
    await foreign.stop()
  }
})

step(
  'a provider that hangs is named, holds a bounded number of calls, and stops no token',
  async () => {
    const { href } = await callbackOf('ann')
    provider.hangsAt = /^\/token/
    const callback = page.goto(href)
    await until('the code is at the provider', () => provider.held.length > 0)
    provider.hangsAt = /./
    const begun = Array.from({ length: PROVIDER_CALLS_MAX + 1 }, () => rig.get('/login/oidc'))
    assert.equal((await rig.get('/runbook', await rig.login(TOKEN.admin))).status, 200)
    await callback
    await refused(/did not respond within 5 s/)
    const statuses = new Set((await Promise.all(begun)).map(({ status }) => status))
    assert.deepEqual(statuses, new Set([502, 503]))
    await page.fill('[name=token]', TOKEN.admin)
    await page.getByRole('button', { name: 'Log in' }).click()
    await page.waitForURL(`${url}/time-zone`)
  },
)

step("the log has the person's subject and no secret, and nothing has failed", () => {
  assert.match(logged.join(), /"actor":"oidc:ann@example.org","role":"admin","subject":"ann"/)
  assert.doesNotMatch(logged.join(), /s3cr3t|person\.admin/)
  assert.deepEqual(
    rigs.flatMap(({ faults }) => faults),
    [],
  )
})

test.run()
