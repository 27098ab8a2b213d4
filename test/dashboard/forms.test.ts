// Every form acts once, and keeps what was typed when it is refused. The cluster is real.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ACTIONS, PAGES } from '../../dashboard/pages.ts'
import { routeOf } from '../../dashboard/routes/context.ts'
import { RESULT_KEPT_MS } from '../../dashboard/routes/submissions.ts'
import { DevCluster } from '../../ops/machine/dev/cluster.ts'
import { Clerk, ShardglassError, ShardmasterClient } from '../../server/client/clerk.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { inBrowser } from '../support/dashboard/rig-browser.ts'
import { entriesIn, keyspaceOf, putOp, txnOf } from '../support/keyspace-calls.ts'
import { until } from '../support/until.ts'

const test = suite('forms')
const cluster = await DevCluster.start({ token: TOKEN.admin, groups: 2 })
const { shardmasters } = cluster.access
const clerk = new Clerk({ shardmasters, token: TOKEN.admin, timeoutMs: 60_000 })
const rig = new DashboardRig(undefined, null, [], undefined, { shardmasters, source: undefined })
const { services } = rig.dashboard
const masters = services.clients.of(TOKEN.admin).shardmasters
const real = new ShardmasterClient({ shardmasters, token: TOKEN.admin })
const SURE = { sure: 'yes' }
let login = null
/** The paths of the actions that have run. */
const runs = []
/** Actions wait for this before they run. */
let gate = Promise.resolve()

test.before(async () => {
  for (const action of ACTIONS) {
    const { run } = action
    action.run = async (...call) => {
      runs.push(action.path)
      await gate
      return run(...call)
    }
  }
  Object.assign(masters, { tokens: real.tokens })
  rig.ownToken = TOKEN.admin
  login = await rig.login(TOKEN.admin)
  await until('every group has a leader', async () => {
    await rig.poll()
    return services.reader.view.nodes.filter(({ status }) => status?.role === 'leader').length === 3
  })
})
test.after.each(() => assert.deepEqual(rig.faults, []))
test.after(async () => {
  await Promise.all([rig.stop(), clerk.close(), real.close()])
  await cluster.stop()
})

const valueAt = async key => (await clerk.get(key))?.value.toString()

/** Returns the function that posts one rendered form. */
function formOf(path, fields, { cookie, csrf } = login) {
  const form = { csrf, formId: crypto.randomUUID(), ...fields }
  return async () => {
    const response = await rig.post(path.replace('{gid}', '1'), form, { cookie })
    const { status, headers } = response
    const text = await response.text()
    return { status, text, to: headers.get('location'), cookie: headers.get('set-cookie') }
  }
}

/**
 * Path → a function that prepares the cluster, and gives the form's fields and a check of its
 * result. Some forms need a state that this cluster lacks: their own files post them twice in it.
 */
const FORMS = {
  '/login': () => [{ token: TOKEN.admin }, ({ cookie }) => assert.ok(cookie)],
  '/time-zone': () => [{ zone: 'Europe/Paris' }, ({ cookie }) => assert.match(cookie, /Paris/)],
  '/guide': () => [{ op: 'write' }, ({ text }) => assert.match(text, /was decided in slot/)],
  '/keys/new': () => [{ key: 'n', value: '1' }, ({ to }) => assert.match(to, /did=put/)],
  '/keys': () => [
    { key: 'n', op: 'add', amount: '1', condition: 'any' },
    async () => assert.equal(await valueAt('n'), '2'),
  ],
  '/keys/export': () => [{ prefix: 'n' }, ({ text }) => assert.match(text, /"key":"n"/)],
  '/keys/delete': () => [{ prefix: 'n', ...SURE }, ({ to }) => assert.match(to, /deleted=1$/)],
  async '/keys/keyspace'() {
    const { revision } = await keyspaceOf(clerk).call(txnOf(putOp('k', 'v')))
    const fields = { name: 'default', key: 'k', shown: String(revision), op: 'delete', ...SURE }
    const check = async ({ to }) => {
      assert.match(to, /did=revert/)
      assert.deepEqual(await entriesIn(keyspaceOf(clerk)), [])
    }
    return [fields, check]
  },
  '/clients/keyspace': () => [{ creates: 'true', name: 'shop' }, ({ to }) => assert.ok(to)],
  '/clients/keyspace/credentials': () => [
    { name: 'shop', user: 'dns' },
    ({ text }) => assert.match(text, /--user dns:[\w-]+/),
  ],
  '/settings/tokens': () => [
    { name: 'app', role: 'reader' },
    ({ status, text }) => assert.deepEqual([status, /only once/.test(text)], [200, true]),
  ],
  '/settings/revoke': () => [{ name: 'app', ...SURE }, ({ status }) => assert.ok(status < 400)],
  '/settings/report': () => [{ since: '1h' }, ({ status }) => assert.equal(status, 200)],
  async '/reconfigure/apply'() {
    const { num, shards } = await masters.query()
    const fields = { op: 'move', shard: '1', gid: String(3 - shards[1]), base: String(num) }
    return [fields, ({ to }) => assert.equal(to, `/configs/${num + 1}`)]
  },
  '/reconfigure/machines/apply': () => [
    { op: 'balancer', to: 'off', ...SURE },
    ({ to }) => assert.equal(to, '/shards'),
  ],
  '/defragment/stop': () => [SURE, ({ to }) => assert.equal(to, '/nodes#space')],
  '/defragment/start': () => [SURE],
  '/groups/{gid}/step-down': () => [{}],
  '/settings/retire-backup-job': () => [{ job: 'nightly', ...SURE }],
  '/upgrade/finish': () => [{ confirm: 'version 0' }],
  '/recovery/recover': () => [{ gid: '1', confirm: 'recover group 1' }],
  '/recovery/reopen': () => [{ gid: '1', confirm: 'reopen empty' }],
  '/audit/acknowledge': () => [{ id: '1' }],
  '/logout': () => [{}, ({ to }) => assert.match(to, /^\/login/)],
}

test('every POST route is listed here', () => {
  // The paths of pages have a POST route too, which only refuses.
  const isPage = path =>
    path === '/' ||
    /\.json$|\[\.\]json|\/-\//.test(path) ||
    PAGES.some(page => routeOf(page.path, page.patterns) === path)
  const posts = rig.dashboard.app.hono.routes
    .filter(({ method, path }) => method === 'POST' && !isPage(path))
    .map(({ path }) => path)
  const all = new Set([...posts, ...ACTIONS.map(({ path }) => routeOf(path))])
  assert.deepEqual(new Set(Object.keys(FORMS).map(path => routeOf(path))), all)
})

for (const [path, prepare] of Object.entries(FORMS)) {
  test(`two posts at once to ${path} act once, and the second gets the result`, async () => {
    const [fields, check] = await prepare()
    const post = formOf(path, fields, await rig.login(TOKEN.admin))
    await services.actCollector.collect()
    const logged = () => services.audit.newest(1_000).length
    const before = logged()
    runs.length = 0
    const [first, second] = await Promise.all([post(), post()])
    assert.deepEqual(runs, ACTIONS.some(action => action.path === path) ? [path] : [])
    assert.ok(logged() - before <= 1)
    await check?.(second)
    // A file goes to the second post alone.
    if (first.status === 204) return assert.match(second.cookie, /^shardglass_download=/)
    assert.deepEqual(first, second)
    if (path !== '/logout') assert.deepEqual(await post(), second)
  })
}

test('another form with the same content acts again, and so does an old one', async () => {
  const fields = { key: 'again', op: 'add', amount: '1', condition: 'any' }
  const post = formOf('/keys', fields)
  await post()
  await formOf('/keys', fields)()
  rig.nowMs += RESULT_KEPT_MS - 1
  await post()
  assert.equal(await valueAt('again'), '2')
  rig.nowMs += 1
  await post()
  assert.equal(await valueAt('again'), '3')
})

test("a form's result goes neither to another login nor to one that has ended", async () => {
  const own = await rig.login(TOKEN.admin)
  const other = await rig.login(TOKEN.admin)
  const fields = { name: 'secret', role: 'reader', formId: 'known' }
  const post = formOf('/settings/tokens', fields, own)
  assert.match((await post()).text, /only once/)
  assert.doesNotMatch((await formOf('/settings/tokens', fields, other)()).text, /only once/)
  assert.equal(
    (await formOf('/settings/tokens', fields, { ...own, cookie: other.cookie })()).status,
    403,
  )
  await formOf('/logout', {}, own)()
  assert.match((await post()).to, /^\/login/)
})

/** Path → the forms with fields to fill in: the hidden fields, and what is typed. */
const TYPED = {
  '/keys': [
    [
      { key: 'k', op: 'put', condition: 'any' },
      { value: 'my text', ttl: '7 days' },
    ],
    [
      { key: 'k', op: 'add', condition: 'any' },
      { amount: '41', ttl: '7 days' },
    ],
  ],
  '/keys/new': [
    [{}, { key: 'my-key', value: 'my text', ttl: '7 days' }],
    [{}, { key: '%zz', keyAs: 'url', value: 'abc', as: 'hex' }],
  ],
  '/clients/keyspace': [
    [{ creates: 'true' }, { name: 'mine', quota: '3GB' }],
    [{ name: 'shop' }, { retention: '2h', watchers: '50' }],
  ],
  '/clients/keyspace/credentials': [[{ name: 'shop' }, { user: 'me', days: '9', read: 'a/' }]],
  '/settings/tokens': [[{}, { name: 'me', role: 'writer', prefix: 'a/', days: '9' }]],
  '/reconfigure/apply': [[{ op: 'move', shard: '2', gid: '1', base: '1' }, { reason: 'mine' }]],
  '/recovery/recover': [[{ gid: '1' }, { confirm: 'recover group 1', reason: 'mine' }]],
  '/upgrade/finish': [[{}, { confirm: 'version 7', without: '1/2' }]],
}

/** Whether a form of the page would send these values to the path. */
function offers(html, path, typed) {
  const forms = html.match(new RegExp(`<form[^>]* method="post" action="${path}".*?</form>`, 'gs'))
  const has = (form, [name, value]) =>
    new RegExp(
      `name="${name}"[^>]*(?: value="${value}"|>\\n?${value}</textarea>|>(?:(?!</select>).)*value="${value}" selected)`,
      's',
    ).test(form)
  return (forms ?? []).some(form => Object.entries(typed).every(field => has(form, field)))
}

test('while the cluster is down, each refused form keeps what was typed', async () => {
  const down = new ShardglassError({ code: 'timeout', outcome: 'not_applied', detail: 'down' })
  const fail = () => Promise.reject(down)
  const calls = ['query', 'plan', 'members', 'history', 'machines', 'upgrade']
  const { connections } = services
  const { exchange } = connections
  const { tokens } = masters
  Object.assign(masters, Object.fromEntries(calls.map(name => [name, fail])))
  Object.assign(masters, { tokens: { list: fail, create: fail } })
  const body = Buffer.from(JSON.stringify({ type: 'urn:shardglass:disk-full', detail: 'down' }))
  connections.exchange = async () => ({ type: 'answer', status: 507, headers: {}, body })
  try {
    for (const [path, forms] of Object.entries(TYPED)) {
      for (const [hidden, typed] of forms) {
        const { status, text } = await formOf(path, { ...hidden, ...typed })()
        assert.ok(
          status >= 400 && offers(text, path, typed),
          `${path} ${status} ${Object.keys(typed)}`,
        )
      }
    }
  } finally {
    for (const name of calls) delete masters[name]
    Object.assign(masters, { tokens })
    connections.exchange = exchange
  }
})

test('an outdated plan keeps its reason, and a wrong key or prefix stays in its field', async () => {
  const { shards } = await masters.query()
  const move = { op: 'move', shard: '2', gid: String(3 - shards[2]), base: '1', reason: 'mine' }
  const { status, text } = await formOf('/reconfigure/apply', move)()
  assert.ok(status === 412 && offers(text, '/reconfigure/apply', { reason: 'mine' }))
  for (const path of ['/keys?key=%25zz&keyAs=url', '/keys/delete?prefix=%25zz&prefixAs=url'])
    assert.match(await (await rig.get(path, login)).text(), /value="%zz".*value="url" selected/s)
})

test('in a browser, a button is busy until its result, and a second click does no harm', async () => {
  await inBrowser(rig, async open => {
    const page = await open('/keys?key=clicks')
    const held = Promise.withResolvers()
    gate = held.promise
    runs.length = 0
    const isBusy = await page.evaluate(() => {
      const add = document.querySelector('button[value=add]')
      add.click()
      setTimeout(() => add.click())
      return add.ariaBusy
    })
    assert.equal(isBusy, 'true')
    await until('the action runs', () => runs.length > 0)
    held.resolve()
    await page.getByText('Added.').waitFor()
    // The second click of a double click, if the next page has come before it.
    const { x, y } = await page.locator('button[value=add]').boundingBox()
    await page.mouse.move(x + 5, y + 5)
    await page.mouse.down({ clickCount: 2 })
    await page.mouse.up({ clickCount: 2 })
    assert.equal(await page.locator('[aria-busy]').count(), 0)
    assert.deepEqual([runs, await valueAt('clicks')], [['/keys'], '1'])

    await page.goto(new URL('/settings', page.url()).href)
    for (const _ of [1, 2]) {
      await Promise.all([page.waitForEvent('download'), page.getByText('Download report').click()])
      await page.locator('[aria-busy]').waitFor({ state: 'detached' })
    }
  })
})

test.run()
