// The sizes of folders in a real cluster: through shardctl, on the Keys page, and during faults.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { suite } from 'uvu'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { whileShardsMove } from '../support/cluster/churn.ts'
import { TestCluster, TOKEN } from '../support/cluster/cluster.ts'
import { settled } from '../support/cluster/settled.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { replayShardctl } from '../support/cluster/transcript.ts'
import { axeFindings, CHROMIUM, launchBrowser, watchedPage } from '../support/dashboard/browser.ts'
import { prepare } from '../support/prepare.ts'
import { sized } from '../support/size.ts'
import { until } from '../support/until.ts'

const test = suite('sizes of folders')
let cluster: TestCluster
const ODD = '<img src=x>"\x1b[2J\n\u202eä/'
/** Long keys make a shard take several pages. */
const ENTRIES = [
  ...Array.from({ length: 2_400 }, (_, at) => [`users/${at % 3}/${at}`.padEnd(1_024, '.'), 0]),
  ...[
    ['films/a', 900_000],
    ['films/b', 700_000],
    [`${ODD}x`, 5],
    ['__proto__/x', 0],
  ],
  ...[
    ['cache:a:1', 100],
    ['cache:a:2', 100],
    ['cache:b:1', 10],
  ],
]

prepare(test, async () => {
  const shardmasterFlags = ['--shards', '4']
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1], shardmasterFlags })
  const puts = ENTRIES.map(([key, size]) => ({ op: 'put', key, value: Buffer.alloc(size) }))
  for (const result of await cluster.clerk().batch(puts)) assert.equal(result.type, 'written')
})
test.after(() => cluster?.stop())

test('shardctl du prints the largest folders first', () =>
  replayShardctl(join(import.meta.dirname, '../ops/shardctl/golden/du.golden'), {
    env: { ...cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60' },
  }))

test('the Keys page is shown first, and then gets the sizes of its folders', async () => {
  if (CHROMIUM === undefined) return console.log('SKIPPED: sizes in a browser: needs Chromium')
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const url = `http://${listen}`
  await cluster.startDashboard(listen)
  const browser = await launchBrowser()
  try {
    const { page, faults } = await watchedPage(browser, url)
    await page.goto(`${url}/login?to=/keys`)
    await page.locator('input[name=token]').fill(TOKEN)
    await page.keyboard.press('Enter')
    await page.waitForURL(`${url}/keys`)
    const figures = async () =>
      (await page.locator('[data-size]').allTextContents()).filter(Boolean).join(' | ')
    // A starved machine may run out of time, and rightly show estimates.
    const open = (query: string) =>
      until('the sizes are exact', async () => {
        const response = await page.goto(`${url}/keys?delimiter=/&${query}`)
        if (!(await response.text()).includes('Show sizes')) return false
        const note = page.locator('#sizes', { hasText: /A size counts|No sizes/ })
        return (await note.textContent()).endsWith('in one copy.')
      })
    await open('')
    assert.equal(await figures(), '1 | 29 B | 1 | 11 B | 2 | 1.5 MiB | 2,400 | 2.3 MiB')
    assert.equal(await page.locator('main img').count(), 0)
    await open('prefix=users/&reverse=true&after=users/2/')
    assert.equal(await figures(), '800 | 800 KiB | 800 | 800 KiB')
    assert.deepEqual(faults, [])
    assert.deepEqual(await axeFindings(page), [])
  } finally {
    await browser.close()
  }
})

test('shardctl du names a group that is down', async () => {
  await cluster.kill('kv2-0')
  const { code, out, err } = await runShardctl(
    ['du', 'users/', '--timeout', '20'],
    cluster.shardctlEnv,
  )
  cluster.restart('kv2-0')
  await settled(cluster)
  assert.equal(code, 0, err)
  assert.match(err, /^Group 2 did not respond/)
  assert.match(String(out), /~2,[2-5]\d0 +100.0% +\(total\)/)
})

test('a moving shard is counted once', async () => {
  const clerk = cluster.clerk()
  const bytes = ENTRIES.reduce((sum, [key, size]) => sum + Buffer.byteLength(key) + size, 0)
  let surveys = 0
  await whileShardsMove(cluster, { killsLeaders: false, progress: () => surveys }, async rounds => {
    for (; rounds() < sized(3, 12); surveys++)
      assert.deepEqual((await clerk.sizes()).total, {
        keys: ENTRIES.length,
        bytes,
        isEstimate: false,
      })
  })
})

test.run()
