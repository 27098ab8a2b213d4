// The dashboard and `shardctl health` doubt their own view, and agree.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ALERTS } from '../../ops/monitoring/alerts/alert-rules.ts'
import { unknown, type Verdict, verdictOf } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { rankOf } from '../../ops/monitoring/health/ranking.ts'
import { verdictText } from '../../ops/monitoring/health/verdict-text.ts'
import { closedMachines, corrected } from '../../ops/monitoring/health/witnesses.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { simulateLinks } from '../support/dashboard/simulated-links.ts'
import { SimulatedObserver } from '../support/dashboard/simulated-observer.ts'

const test = suite('several observers')
const MACHINES = ['m1', 'm2', 'm3', 'm4', 'm5']
/** Every text, link and button that advises a step which can lose data. */
const RISKY =
  /\brecover\b|refound|abandon|decommission|reopen|empty (directory|ones)|replace it|\/recovery|keep it switched off/i
/** The one link to the recovery page that a minority gets. That page must offer nothing by itself. */
const GUARDED_LINK = '<a href="/groups/all/recovery">recovery, if they are lost</a>'
let observers: SimulatedObserver[] = []

test.after.each(async () => {
  await Promise.all(observers.map(({ rig }) => rig.stop()))
  for (const { rig } of observers) assert.deepEqual(rig.faults, [])
  observers = []
})

async function observer(): Promise<SimulatedObserver> {
  const it = new SimulatedObserver()
  observers.push(it)
  await it.deployment.run(2)
  return it
}

/** The first finding, on which the two must agree. */
async function agreed(it: SimulatedObserver): Promise<readonly [Verdict, Verdict]> {
  const verdicts = [await it.dashboard(), await it.shardctl()] as const
  const [shown, printed] = verdicts.map(({ status, findings }) => [
    status,
    ...findings.map(({ level, condition }) => `${level} ${condition}`).sort(),
  ])
  assert.deepEqual(printed, shown, verdicts.map(verdictText).join('\n---\n'))
  return verdicts
}

async function pageOf({ rig }: SimulatedObserver, path: string): Promise<string> {
  const { cookie } = await rig.login(TOKEN.admin)
  const response = await rig.get(path, { cookie })
  assert.equal(response.status, 200, path)
  return response.text()
}

test('on no side of any partition of five machines does a minority advise a step that can lose data', async () => {
  // What an observer sees depends only on its own side, however the others are split.
  const sides = Array.from({ length: 31 }, (_, bits) =>
    MACHINES.filter((_, at) => bits & (1 << at)),
  )
  const checks = sides.map(async side => {
    const it = await observer()
    it.partition(side)
    const verdicts =
      side.length > 0 ? await agreed(it) : [await it.dashboard(), await it.shardctl()]
    for (const verdict of verdicts) {
      const { headline, findings, status } = verdict
      const isDoubted = findings.some(({ condition }) => condition === 'MinorityView')
      assert.equal(isDoubted, side.length < 3, `${side}: ${headline}`)
      if (!isDoubted) continue
      assert.equal(status, 'critical')
      assert.match(headline, /cut off/)
      assert.doesNotMatch(JSON.stringify(verdict), RISKY, `${side}`)
      assert.match(headline, /^No quorum on this side, without |^No machine responds/)
      if (side.length === 1) assert.match(headline, /reaches no other; it may be the one cut off/)
    }
    if (side.length >= 3) return
    if (side.length > 0) assert.match(await pageOf(it, '/overview'), /since <time[^>]*>\d\d:\d\d/)
    assert.ok((await pageOf(it, '/overview/-/health')).includes(GUARDED_LINK), `${side}`)
    for (const path of ['/overview/-/health', '/nodes', '/network']) {
      const page = (await pageOf(it, path)).replace(GUARDED_LINK, '')
      assert.doesNotMatch(page, RISKY, `${side}: ${path}`)
    }
    for (const gid of [0, 1, 'all']) {
      const page = await pageOf(it, `/groups/${gid}/recovery`)
      assert.match(page, /cut off.*They are switched off/s)
      assert.doesNotMatch(page, /action="\/recovery/)
    }
  })
  await Promise.all(checks)
})

test('a minority also withholds the advice of the rules that concern its own machine', async () => {
  const it = await observer()
  for (const url of it.urlsOn('m1')) {
    it.cluster.statuses.get(url).machine.isDataMissing = true
    Object.assign(it.cluster.metrics.get(url), { wal_sync_median_seconds: 0.9 })
  }
  assert.match(JSON.stringify(await it.dashboard()), /shardctl recover 0/)
  it.partition(['m1'])
  assert.doesNotMatch(JSON.stringify(await it.dashboard()), RISKY)
})

/** Corrects findings that m1 has made while the other four machines time out. */
function seenFromOne(findings): Verdict {
  const scraped = MACHINES.map((machine, replica) => ({
    url: machine,
    machine,
    role: 'shardmaster',
    gid: 0,
    replica,
    type: machine === 'm1' ? 'up' : 'timeout',
  }))
  const witnesses = { scraped, fullCpus: [], fleet: [], agents: [], waiting: [] }
  return corrected(verdictOf(0, findings), witnesses)
}

test("no rule's advice reaches a minority, whether as a cause, a symptom or a note", () => {
  const outage = unknown({ condition: 'ShardglassQuorumLost', level: 'bad', text: '', since: 0 })
  // Every rule is tried, because `explain` can replace a harmless advice by a risky one.
  for (const alert of ALERTS)
    for (const level of [rankOf(alert).level, alert.pendingLevel ?? 'note'])
      for (const nodes of [[], ['m1'], ['m2']]) {
        const action = 'Run shardctl recover.'
        const { name: condition, summary: text } = alert
        const fields = {
          condition,
          text,
          level,
          nodes,
          action,
          recovery: '/recovery',
          runbook: '/runbook',
        }
        const one = { ...outage, ...fields, impact: rankOf(alert).impact }
        const verdict = seenFromOne([{ ...outage, symptoms: [one] }, one])
        assert.doesNotMatch(JSON.stringify(verdict), RISKY, `${condition} ${level} ${nodes}`)
      }
})

test('replicas that are late on machines that respond are no reason for a recovery', () => {
  const action = 'If the disks are lost, run shardctl recover 1.'
  const fields = { condition: 'ShardglassQuorumLost', level: 'bad', text: '', since: 0, action }
  const adviceIf = type => {
    const scraped = MACHINES.flatMap((machine, replica) => [
      { url: machine, machine, role: 'shardmaster', gid: 0, replica, type: 'up' },
      { url: `${machine}/1`, machine, role: 'shardkv', gid: 1, replica, type },
    ])
    const verdict = verdictOf(0, [unknown({ ...fields, nodes: ['m1/1', 'm2/1'] })])
    return verdictText(
      corrected(verdict, { scraped, fullCpus: [], fleet: [], agents: [], waiting: [] }),
    )
  }
  assert.match(adviceIf('down'), RISKY)
  assert.doesNotMatch(adviceIf('timeout'), RISKY)
})

test('a few machines that have every quorum, as after a recovery, keep their advice', () => {
  const action = 'If a recovery has given it up, keep it switched off.'
  const fields = { condition: 'ShardglassMachineSilent', level: 'warn', text: '', action, since: 0 }
  const findings = [unknown({ ...fields, nodes: ['m2'] })]
  assert.deepEqual(seenFromOne(findings).findings, findings)
})

test('a machine that accepts no new connections is named, once two others have tried', async () => {
  const it = await observer()
  const [first, , third] = it.cluster.fleet.machines
  first.last.unreached = it.urlsOn('m2').slice(-1)
  assert.equal((await it.dashboard()).status, 'good')
  third.last.unreached = first.last.unreached
  const shown = await it.dashboard()
  it.closed = ['m2']
  for (const { status, findings, headline } of [shown, await it.shardctl()]) {
    assert.deepEqual([status, findings.length], ['warning', 1], headline)
    assert.match(headline, /^Machine m2 accepts no new connections/)
  }
  const { machines } = it.cluster.fleet
  const returned = machines.map(one => ({ ...one, last: { ...one.last, hasJustReturned: true } }))
  assert.deepEqual([closedMachines(machines), closedMachines(returned)], [['m2'], []])
  const everywhere = MACHINES.flatMap(name => it.urlsOn(name))
  assert.deepEqual(
    closedMachines(machines.map(one => ({ ...one, last: { ...one.last, unreached: everywhere } }))),
    [],
  )
  machines[1].silentMs = 60_000
  assert.doesNotMatch((await it.dashboard()).headline, /new connections/)
})

test("a cluster that is down behind running agents is reported with the machines' state", async () => {
  const it = await observer()
  const problem = 'this machine has no data, and no shardmaster responds'
  it.cluster.statuses.clear()
  it.cluster.isMasterAway = true
  it.unready = Object.fromEntries(MACHINES.map(name => [name, `${problem}: run refound`]))
  const at = (port: number) => [1, 2, 3].map(host => `https://127.9.0.${host}:${port}`)
  const given = [at(4100), at(4200), at(4200).slice(0, 1)]
  const printed = [...given.map(urls => it.shardctl(urls, [])), it.shardctl([], at(4200))]
  for (const verdict of [await it.dashboard(), ...(await Promise.all(printed))]) {
    assert.equal(verdict.status, 'critical')
    assert.match(
      verdict.headline,
      RegExp(`^Machine.* but no replica responds there: ${problem}\\.`),
    )
    assert.doesNotMatch(verdictText(verdict), /404|the CA|refound/)
  }
})

/** All links of m2 seem to work one way, and its replicas lag. */
async function busyMachine(usedShare: number, more = {}): Promise<SimulatedObserver> {
  const it = await observer()
  const isOn = ({ url }) => it.machineOf(url) === 'm2'
  simulateLinks(it.cluster, { link: (from, to) => !isOn(from) && isOn(to) && { state: 'oneWay' } })
  let lags = 0
  it.onScrape = (url, seconds) => {
    if (!isOn({ url })) return
    Object.assign(it.cluster.metrics.get(url), {
      system_cpu_capacity_seconds_total: 0.5 * seconds,
      system_cpu_used_seconds_total: 0.5 * usedShare * seconds,
      'event_loop_lag_seconds_bucket{le="0.4096"}': 0,
      'event_loop_lag_seconds_bucket{le="+Inf"}': lags++,
      ...more,
    })
  }
  return it
}

test('a full CPU is one finding, with cut links and missed scrapes as its symptoms', async () => {
  const it = await busyMachine(0.99)
  await it.dashboard(6)
  const verdicts = await agreed(it)
  it.late = ['m2']
  for (const { findings, headline } of [...verdicts, await it.dashboard(1)]) {
    assert.match(headline, /^The CPU of m2 is full or at its limit/)
    assert.equal(findings.length, 1)
    assert.ok(findings[0].symptoms.some(({ condition }) => condition === 'ShardglassLinkBroken'))
  }
  assert.doesNotMatch((await it.dashboard(6)).headline, /CPU/)
})

test('a CPU with room, or a frozen or stopped process, is no reason to blame the CPU', async () => {
  for (const it of [
    await busyMachine(0.5),
    await busyMachine(0.99, { event_loop_frozen_ratio: 0.8 }),
  ])
    assert.doesNotMatch(verdictText(await it.dashboard()), /CPU of m2 is full/)
  const it = await busyMachine(0.99)
  simulateLinks(it.cluster)
  it.cluster.statuses.delete(it.urlsOn('m2')[1])
  assert.match(verdictText(await it.dashboard()), /^Warning: Group \d: \S+ does not respond/m)
})

test.run()
