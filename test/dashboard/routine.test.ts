// What the timeline says about routine operation: starts, restarts, repairs and upgrades.

import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { Episodes } from '../../dashboard/recorder/episodes.ts'
import { EventLog } from '../../dashboard/recorder/event-log.ts'
import { outages } from '../../dashboard/recorder/states.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { recordedEvents, unpackData } from '../support/releases/kept-data.ts'
import { RELEASES } from '../support/releases/releases.ts'

const test = suite('the timeline in routine operation')
const [A, B, C] = urlsOf(1)
let rig: DashboardRig

test.before.each(() => {
  rig = new DashboardRig()
  rig.ownToken = 'own'
  for (const [at, url] of [A, B, C].entries())
    change(url, { name: `kv1-m${at + 1}`, formation: 'f' })
})

test.after.each(async () => {
  await rig.stop()
  assert.deepEqual(rig.faults, [])
})

function change(url: string, fields: object): void {
  rig.cluster.statuses.set(url, { ...rig.cluster.statuses.get(url), ...fields })
}

async function poll(times = 1): Promise<void> {
  for (let count = 0; count < times; count++) {
    rig.nowMs += 5_000
    for (const [url, { uptimeSeconds }] of rig.cluster.statuses)
      change(url, { uptimeSeconds: uptimeSeconds + 5 })
    await rig.poll()
  }
}

function switchOff(): void {
  rig.cluster.isMasterAway = true
  rig.cluster.statuses.clear()
}

const events = () => rig.dashboard.services.recorder.events(0).toReversed()
const texts = () => events().flatMap(({ kind, text }) => (kind === 'config' ? [] : text))
const status = () => rig.dashboard.services.reader.health.verdict().status

test('a new dashboard waits two minutes for the first shardmaster', async () => {
  switchOff()
  await poll(20)
  assert.deepEqual([status(), texts()], ['unknown', []])
  await poll(5)
  assert.equal(status(), 'critical')
})

test('after a reboot the dashboard reports missing shardmasters at once', async () => {
  await poll(4)
  switchOff()
  await rig.restart(60_000)
  await poll()
  assert.equal(status(), 'critical')
})

test('a deposed leader that still responds is not elected again', async () => {
  await poll()
  change(B, { role: 'leader', ballot: '3.1' })
  await poll()
  change(B, { role: 'follower' })
  await poll()
  assert.deepEqual(texts(), ['kv1-m2 became leader of group 1, after kv1-m1.'])
})

test('a replacement is one sentence: its store copy is no restart, and the old replica may stop', async () => {
  await poll()
  const D = 'http://127.0.1.4:4000'
  const { config, statuses } = rig.cluster
  rig.cluster.config = {
    ...config,
    num: 3,
    groups: { ...config.groups, 1: [A, B, D] },
    addresses: { 1: [A, B, '', D] },
  }
  change(D, { ...statusOf(1, 3, []), role: 'stranger', formation: null })
  await poll()
  const members = [0, 1, 3].map(replica => ({ replica }))
  change(D, { name: 'kv1-m4', role: 'follower', formation: 'f', uptimeSeconds: 0 })
  for (const url of [A, B, C, D]) change(url, { members })
  await poll()
  statuses.delete(C)
  await poll(3)
  assert.deepEqual(texts(), ['kv1-m4 joined and kv1-m3 left the voters of group 1.'])
})

test('a new replica at the address of a removed one has not restarted', async () => {
  await poll()
  const { config } = rig.cluster
  rig.cluster.config = { ...config, num: 3, groups: { ...config.groups, 1: [A, B] } }
  for (const url of [A, B, C]) change(url, { members: [{ replica: 0 }, { replica: 1 }] })
  await poll()
  rig.cluster.config = { ...config, num: 4 }
  change(C, { uptimeSeconds: 0, incarnation: 'new' })
  await poll()
  assert.doesNotMatch(texts().join(), /restarted/)
})

test('the survivor of a forced recovery has not restarted without its data', async () => {
  await poll()
  change(A, { uptimeSeconds: 0, incarnation: 'new', formation: 'g' })
  await poll()
  assert.match(texts().join(), /^kv1-m1 restarted with a new log/)
})

test('one failed probe is a warning, which the second turns into an outage', () => {
  const log = new EventLog(rig.folder, () => rig.nowMs)
  const episodes = new Episodes(log, 0)
  const seen = [rig.nowMs, rig.nowMs + 5_000].flatMap(at => {
    episodes.update(
      outages(new Map([[1, { at, error: 'no leader', failingSince: rig.nowMs }]])),
      at,
    )
    return log.between(0).map(({ level, text }) => `${level}: ${text}`)
  })
  assert.deepEqual(seen, [
    'warn: A read through group 1 failed: no leader.',
    'bad: Reads through group 1 failed: no leader.',
  ])
})

// The dashboards of earlier releases recorded nothing.
for (const release of RELEASES.slice(RELEASES.indexOf('78150234'))) {
  test(`the history of ${release} opens with its events, samples and baseline`, async () => {
    const { folder } = unpackData(release)
    const recorded = recordedEvents(folder)
    assert.ok(recorded.length > 10 && existsSync(join(folder, 'dashboard/history/baseline.json')))
    // The first flush writes a baseline, which must not replace that of the release.
    mkdirSync(join(rig.folder, 'history'), { recursive: true })
    await rig.dashboard.services.recorder.flush()
    cpSync(join(folder, 'dashboard/history'), join(rig.folder, 'history'), { recursive: true })
    rmSync(folder, { recursive: true })
    const endedAt = Math.max(...recorded.map(({ at }) => at))
    await rig.restart(endedAt + 600_000 - rig.nowMs)
    change(A, { ballot: '99.0' })
    await poll()
    const { cookie } = await rig.login(TOKEN.reader)
    const shown = await (await rig.get('/timeline.json?from=1h', { cookie })).json()
    assert.deepEqual(
      recorded.filter(({ id }) => !shown.events.some(one => one.id === id)),
      [],
    )
    assert.ok(shown.incidents.length > 0)
    for (const { href } of shown.incidents)
      assert.equal((await rig.get(href, { cookie })).status, 200)
    assert.ok(shown.points.some(({ at }) => at < endedAt))
    assert.match(texts().join(), /kv1-m1 became leader of group 1, after \S+ while nothing was/)
  })
}

test.run()
