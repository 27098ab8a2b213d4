// An admin in Chromium double-clicks each button, on four served machines. lost-majority.test.ts has
// the buttons of a recovery.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { suite } from 'uvu'
import { ACTIONS } from '../../../dashboard/pages.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { CHROMIUM, launchBrowser, watchedPage } from '../../support/dashboard/browser.ts'
import { keyspaceOf, putOp, txnOf } from '../../support/keyspace-calls.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('a double click on each button')
/** Their buttons need lost disks, an older release, a violated invariant or a long copy. */
const ELSEWHERE = [
  '/recovery/recover',
  '/recovery/reopen',
  '/upgrade/finish',
  '/audit/acknowledge',
  '/defragment/stop',
]
let cluster = null
let browser = null
let page = null
let url = ''
/** Path → how many posts the browser has sent to it. */
const posts = new Map()

prepare(test, async () => {
  if (CHROMIUM === undefined) return
  cluster = await ServedCluster.start({ machines: 4, groups: 2 })
  browser = await launchBrowser()
  url = cluster.url(1, 'dashboard')
  page = (await watchedPage(browser, url, { hasOwnAuthority: true })).page
  page.setDefaultTimeout(60_000)
  page.on('request', request => {
    const path = new URL(request.url()).pathname.replace(/\d+/, '{gid}')
    if (request.method() === 'POST') posts.set(path, (posts.get(path) ?? 0) + 1)
  })
})

test.after(async () => {
  await browser?.close()
  await cluster?.stop()
})

function step(name, work) {
  if (CHROMIUM === undefined) return
  test(name, () =>
    work().catch(async error => {
      console.log(page.url(), await page.locator('main').innerText())
      throw error
    }),
  )
}

const open = path => page.goto(url + path)
const button = name => page.getByRole('button', { name, exact: typeof name === 'string' }).first()
const see = text => page.locator('main').getByText(text).first().waitFor()
const fill = (name, text) => page.locator(`main [name=${name}]`).first().fill(text)
const audited = async () => (await (await page.request.get(`${url}/settings.json`)).json()).audit
const valueAt = async key => (await cluster.clerk().get(key))?.value.toString()

/** The second click comes while the first post is under way, as it does in a browser without scripts. */
async function clickTwice(name) {
  await button(name).evaluate(element => {
    element.addEventListener('click', () => setTimeout(() => element.click(), 10), { once: true })
  })
  await button(name).click({ noWaitAfter: true })
}

/** Double-clicks, waits for the result, and checks that the audit log has one more line. */
async function acts(name, result) {
  const before = (await audited()).length
  const outcome = typeof result === 'function' ? result() : see(result)
  await clickTwice(name)
  await outcome
  const lines = await audited()
  assert.equal(lines.length - before, 1, JSON.stringify(lines.slice(0, 3)))
  assert.doesNotMatch(await page.locator('main').innerText(), /Request failed|othing was changed/)
  return outcome
}

/** Unlike waitForURL, it does not fail when the second post aborts the first. */
const at = pattern => () => until(`${pattern}`, () => pattern.test(page.url()))
const loaded = () => page.waitForEvent('load')
const downloaded = async () => readFileSync(await (await page.waitForEvent('download')).path())

async function asks(name, question) {
  await clickTwice(name)
  await see(question)
}

step(
  'a login, and a step of the guide, whose replay has a slider that can be dragged',
  async () => {
    await until('the dashboard', async () => (await open('/').catch(() => null))?.ok(), PATIENCE_MS)
    await page.locator('[name=token]').fill(cluster.token)
    await clickTwice('Log in')
    await see('4 of 4 healthy')
    assert.equal((await audited()).filter(({ what }) => what === 'log in').length, 1)
    await acts('Write a key', at(/instances/))
    const slider = page.locator('#step-slider')
    await slider.scrollIntoViewIfNeeded()
    const { x, y, width, height } = await slider.boundingBox()
    await page.mouse.move(x + width - 5, y + height / 2)
    await page.mouse.down()
    await page.mouse.move(x, y + height / 2, { steps: 20 })
    await page.mouse.up()
    await see(/^Step 1 of/)
  },
)

step('the buttons of keys', async () => {
  await open('/keys/new')
  await fill('key', 'app/count')
  await fill('value', '1')
  await acts('Create key', /^Written\.$/)
  await acts('Add', /^Added/)
  assert.equal(await valueAt('app/count'), '2')
  await fill('value', 'text')
  await acts('Put', /^Written\.$/)
  await asks('PutHash', 'Replace the value with a hash?')
  await acts('Store the hash', 'Written: the hash')
  await asks('Delete', 'Delete this key?')
  await acts('Delete key', /^Deleted/)
  for (const key of ['app/a', 'app/b']) await cluster.clerk().put(key, key)
  await open('/keys/delete?prefix=app/')
  const [file] = await Promise.all([downloaded(), clickTwice('Export them first')])
  assert.equal(String(file).trim().split('\n').length, 2)
  await acts('Delete 2 keys', '2 keys deleted.')
})

step('the buttons of keyspaces', async () => {
  const keyspace = keyspaceOf(cluster.clerk())
  for (const value of ['old', 'new']) await keyspace.call(txnOf(putOp('k', value)))
  await open('/keys/keyspace?name=default&key=k')
  await asks('Revert to this value', 'Revert this key?')
  await acts('Revert key', 'Reverted.')
  await open('/clients/keyspace')
  await fill('name', 'shop')
  await acts('Create keyspace', 'Keyspace shop')
  await fill('watchers', '50')
  await acts('Change', 'Watchers: 50')
  await fill('user', 'dns')
  await acts('Create a password', '--user dns:')
})

step('the buttons of Settings', async () => {
  await open('/settings')
  await page.locator('[action$="/tokens"] [name=name]').fill('app')
  await acts('Create token', /only once/)
  await open('/settings')
  await asks('Revoke app', 'Revoke this token?')
  await acts('Revoke app', loaded)
  assert.ok(gunzipSync(await acts('Download report', downloaded)).includes('health.txt'))
  const body = Buffer.from(JSON.stringify({ job: 'nightly', alertAfterMs: 3_600_000 }))
  const headers = { authorization: `Bearer ${cluster.token}`, 'content-type': 'application/json' }
  const [shardmaster] = (await cluster.shardmasters.members())[0]
  const job = await cluster.request(shardmaster, '/v1/backup-jobs', {
    method: 'POST',
    headers,
    body,
  })
  assert.ok(job.status < 300, String(job.body))
  await until('the job', () => open('/settings').then(() => button('Retire nightly').count()))
  await asks('Retire nightly', 'Its files stay')
  await acts('Retire nightly', loaded)
})

step('the buttons that change the cluster', async () => {
  await open('/groups/1')
  await acts('Transfer leadership', loaded)
  const { num, shards } = await cluster.shardmasters.query()
  await open(`/reconfigure/plan?op=move&shard=1&gid=${3 - shards[1]}`)
  await acts(/shard moves$/, at(new RegExp(`/configs/${num + 1}$`)))
  for (const op of ['pause', 'resume']) {
    await open(`/reconfigure/machines?op=${op}`)
    await acts(/the controller$/, loaded)
  }
  await open('/machines')
  await button('Add a group…').click()
  await acts('Add group 3', /Adding group 3/)
  await cluster.fullStrength([1, 2, 3])
})

step('a defragmentation', async () => {
  const clerk = cluster.clerk()
  const keys = Array.from({ length: 40 }, (_, index) => `large/${index}`)
  for (const key of keys) await clerk.put(key, Buffer.alloc(500_000, key))
  for (const key of keys) await clerk.delete(key)
  const start = /^Defragment \d+ replica/
  const isOffered = () => open('/defragment').then(() => button(start).count())
  await until('there is space to free', isOffered, PATIENCE_MS)
  await acts(start, at(/nodes#space$/))
})

step('the time zone and the logout', async () => {
  await open('/time-zone')
  await page.locator('[name=zone]').selectOption('Europe/Paris')
  await Promise.all([loaded(), clickTwice('Save')])
  assert.match(await page.locator('footer').innerText(), /Paris/)
  await clickTwice('Log out')
  await page.locator('[name=token]').waitFor()
})

step('every action has had its turn', async () => {
  const missing = ACTIONS.map(({ path }) => path).filter(path => !posts.has(path))
  assert.deepEqual(missing.toSorted(), ELSEWHERE.toSorted())
  console.log(`MEASURED: posts ${JSON.stringify(Object.fromEntries(posts))}`)
})

if (CHROMIUM === undefined) console.log('SKIPPED: double clicks: needs Chromium')
test.run()
