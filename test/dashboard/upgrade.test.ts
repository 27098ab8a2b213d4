// An upgrade on the dashboard: what it waits for, and how an admin finishes it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ShardglassError } from '../../server/client/clerk.ts'
import type { UpgradeState } from '../../server/client/shardmaster/upgrade-state.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('upgrades on the dashboard')
let rig: DashboardRig
let session: { readonly cookie: string; readonly csrf: string }
let asked: (readonly string[])[] = []

const members = [0, 1, 2].map(replica => ({ replica, knows: 2, marked: 0 }))
const READY: UpgradeState = {
  ...{ rules: 1, newest: 2, waitsFor: [], without: [], isHeld: false, startsInMs: 600_000 },
  groups: [0, 1, 2].map(gid => ({ gid, rules: 1, members })),
}

test.before.each(async () => {
  rig = new DashboardRig()
  session = await rig.login(TOKEN.admin)
  asked = []
  stand(READY)
  for (const url of rig.cluster.statuses.keys()) setRules(url, { current: 1, newest: 2 })
  await look()
})

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
})

function stand(state: UpgradeState, token: string = TOKEN.admin): void {
  Object.assign(rig.dashboard.services.clients.of(token).shardmasters, {
    upgrade: async () => state,
    finishUpgrade: async (without: readonly string[]) => {
      asked.push(without)
      if (state.waitsFor.length === without.length) return state
      throw new ShardglassError({ code: 'conflict', detail: 'silent: 1/2', outcome: 'not_applied' })
    },
  })
}

function setRules(url: string, rules: { current: number; newest: number } | null): void {
  const status = rig.cluster.statuses.get(url)
  if (status !== undefined) rig.cluster.statuses.set(url, { ...status, rules })
}

async function look(): Promise<void> {
  rig.nowMs += 5_000
  await rig.poll()
}

async function textOf(path: string, cookie = session.cookie): Promise<string> {
  const page = await (await rig.get(path, { cookie })).text()
  return page.replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
}

const finish = (fields: Readonly<Record<string, string>>) =>
  rig.post('/upgrade/finish', { csrf: session.csrf, ...fields }, { cookie: session.cookie })

test('the overview shows an upgrade that waits, and of a release that is too old', async () => {
  assert.match(
    await textOf('/overview/-/health'),
    /Note An upgrade to cluster version 2 is not finished/,
  )
  for (const url of rig.cluster.statuses.keys()) setRules(url, { current: 2, newest: 2 })
  await look()
  assert.not.match(await textOf('/overview/-/health'), /cluster version/)
  setRules(urlsOf(1)[1] ?? '', null)
  await look()
  assert.match(
    await textOf('/overview/-/health'),
    /Warning .* its release is too old.* Note \S+ runs a release that does not support cluster version 2/,
  )
})

test("the page shows each replica's version, and warns before the button what cannot be undone", async () => {
  const page = await textOf('/upgrade')
  assert.match(page, /All replicas support it; it activates automatically in 10 min/)
  assert.match(page, /Older releases do not start on this data afterwards: this cannot be undone/)
  const reader = await rig.login(TOKEN.reader)
  stand(READY, TOKEN.reader)
  assert.not.match(await textOf('/upgrade', reader.cookie), /Finish the upgrade/)
})

test('an admin finishes the upgrade by typing a word, and the change log records it', async () => {
  assert.is((await finish({})).status, 400)
  assert.is((await finish({ confirm: 'version 2', csrf: 'x' })).status, 403)
  assert.equal(asked, [])
  const done = await finish({ confirm: ' version 2 ' })
  assert.equal([done.status, done.headers.get('location')], [303, '/upgrade'])
  assert.equal(asked, [[]])
  const [entry] = rig.dashboard.services.audit.newest(1)
  assert.equal(
    [entry?.who, entry?.what, entry?.result],
    ['boss', 'finish the upgrade to cluster version 2', 'done'],
  )
})

test('without shardmasters, the page says what it cannot read', async () => {
  const error = new ShardglassError({ code: 'timeout', detail: 'late', outcome: 'not_applied' })
  rig.dashboard.services.clients.of(TOKEN.admin).shardmasters.upgrade = () => Promise.reject(error)
  const page = await (await rig.get('/upgrade', { cookie: session.cookie })).text()
  assert.match(page, 'Cannot read the cluster version from the shardmasters: late.')
})

test('only an unresponsive replica can be given up', async () => {
  stand({ ...READY, waitsFor: ['1/2'] })
  assert.match(await textOf('/upgrade'), /can be finished once the new release runs on/)
  rig.cluster.statuses.delete(urlsOf(1)[2] ?? '')
  await look()
  assert.match(await textOf('/upgrade'), /is permanently lost: do not wait for it/)
  assert.is((await finish({ confirm: 'version 2' })).status, 503)
  assert.is((await finish({ confirm: 'version 2', without: '1/2' })).status, 303)
  assert.equal(asked, [[], ['1/2']])
})

test.run()
