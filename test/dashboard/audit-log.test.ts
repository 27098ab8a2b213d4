// The audit log's entries, its search and its export.

import { appendFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createAuth, FORWARDED_FOR } from '../../server/http/gate/auth.ts'
import { linesIn, textOfLines } from '../../server/process/act-line.ts'
import { RATION_LINES } from '../../server/process/act-ration.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'

const test = suite('audit log')
const PEER_TOKENS = () => ['peer-token']
const HOUR_MS = 3_600_000
let rig: DashboardRig

test.before.each(() => {
  const partners = { ownUrl: 'http://127.0.0.1:4400', urls: () => [], peerTokens: PEER_TOKENS }
  rig = new DashboardRig(undefined, null, [], undefined, { partners })
})
test.after.each(async () => {
  await rig.stop()
  assert.equal(rig.faults, [])
})

const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
const audit = () => rig.dashboard.services.audit
const line = (id: string, result: string, more: object = {}) => {
  return { id, at: rig.nowMs, who: 'ann', what: `act ${id}`, result, ...more }
}

async function exported(query = '') {
  const response = await rig.get(`/audit-log.jsonl${query}`, bearer(TOKEN.admin))
  assert.is(response.status, 200)
  return linesIn(await response.text())
}

test('the lines of an act make one entry with the result that says most, in any order', async () => {
  await audit().merge([
    ...['begun', 'refused: no-leader', 'done'].map(result => line('a', result)),
    ...['done', 'accepted', 'begun'].map(result => line('b', result)),
    ...['outcome unknown: timeout', 'refused: no-leader'].map(result => line('c', result)),
    line('early part', 'done', { run: 'd' }),
    line('d', 'begun'),
    line('late part', 'done', { run: 'd' }),
    line('e', 'done', { run: 'of shardctl' }),
  ])
  const expected = ['a done', 'b done', 'c outcome unknown: timeout', 'd begun', 'e done']
  for (const entries of [await exported(), audit().newest(9).toReversed()])
    assert.equal(
      entries.map(({ id, result }) => `${id} ${result}`),
      expected,
    )
})

test('the page and the export find entries by words and by time', async () => {
  // The rig's clock shows 2023-11-14 22:13 UTC.
  const ago = (hours: number) => ({ at: rig.nowMs - hours * HOUR_MS })
  await audit().merge([
    line('old', 'done', ago(50)),
    line('noon', 'done', { ...ago(10), address: '10.1.2.3' }),
    line('recent', 'done', { ...ago(0.5), who: '<b>Åsa\u2028"\n' }),
    line('ahead', 'done', ago(-1)),
  ])
  const session = await rig.login(TOKEN.admin)
  for (const [query, ids] of Object.entries({
    'audit=act': 'old noon recent ahead',
    'audit=10.1.2.3': 'noon',
    'audit=åSA+act': 'recent',
    'audit=act&from=1h': 'recent ahead',
    'audit=act&to=2d': 'old',
    'from=2023-11-14+12:00&to=2023-11-14+12:30': 'noon',
    'from=13:00&to=13:30&zone=Europe/Berlin': 'noon',
  })) {
    const { audit: shown } = await (await rig.get(`/settings.json?${query}`, session)).json()
    for (const entries of [shown.toReversed(), await exported(`?${query}`)])
      assert.is(entries.map(({ id }) => id).join(' '), ids, query)
  }
  const page = await (await rig.get('/settings?audit=åsa&from=1h', session)).text()
  assert.not.match(page, '<b>Å')
  assert.match(page, 'href="/audit-log.jsonl?audit=%C3%A5sa&amp;from=1h"')
  assert.match(await (await rig.get('/settings?from=soon', session)).text(), 'Not applied: from')
  for (const mistake of ['from=soon', 'form=1h'])
    assert.is((await rig.get(`/audit-log.jsonl?${mistake}`, bearer(TOKEN.admin))).status, 400)
})

test('the export has the entries that the page no longer holds, also those of release 0.6.0', async () => {
  const count = 30_000
  const lines = Array.from({ length: count }, (_, at) =>
    ['begun', 'done'].map(result => ({ id: `${at}`, at: at + 1, who: 'ä', what: 'put', result })),
  )
  appendFileSync(audit().path, `${textOfLines(lines.flat())}{"id":"torn`)
  await rig.restart()
  const session = await rig.login(TOKEN.admin)
  assert.match(await (await rig.get('/settings', session)).text(), 'Older entries are only in')
  const entries = linesIn(await (await rig.get('/audit-log.jsonl', session)).text())
  assert.is(entries.pop().what, 'log in')
  assert.equal(
    entries,
    lines.map(([, last]) => last),
  )
})

test('only an admin exports the log', async () => {
  const statusOf = async (headers: object) => (await rig.get('/audit-log.jsonl', headers)).status
  for (const token of [TOKEN.writer, TOKEN.prefixed]) {
    assert.is(await statusOf(bearer(token)), 403)
    assert.is(await statusOf(await rig.login(token)), 403)
  }
  assert.equal([await statusOf(bearer('unknown')), await statusOf({})], [401, 303])
})

test('a form that the role does not allow is logged within the ration, with a signed address', async () => {
  const { cookie, csrf } = await rig.login(TOKEN.reader)
  const signed = createAuth({ tokens: [], peerTokens: PEER_TOKENS }).signAddress('10.9.8.7')
  for (const from of ['10.6.6.6 forged', ...new Array(30).fill(signed)])
    await rig.post('/settings/revoke', { csrf }, { cookie, [FORWARDED_FOR]: from })
  const entries = await exported('?audit=refused')
  assert.equal(
    entries.map(({ who, address, what }) => `${who} ${address} ${what}`),
    [undefined, ...new Array(RATION_LINES - 1).fill('10.9.8.7')].map(
      address => `r ${address} send the form /settings/revoke`,
    ),
  )
})

test.run()
