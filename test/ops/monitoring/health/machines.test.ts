// Findings about whole machines, certificates, crashes and starts, on a deployment of any size.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { Names, processName } from '../../../../ops/cluster-state/names.ts'
import type { Verdict } from '../../../../ops/monitoring/alerts/findings/verdict.ts'
import {
  archiveTargets,
  roleOf,
  type ScrapeResult,
  serviceTarget,
} from '../../../../ops/monitoring/alerts/scrape.ts'
import { HealthMonitor } from '../../../../ops/monitoring/health/monitor.ts'
import { verdictText } from '../../../../ops/monitoring/health/verdict-text.ts'
import { withWaiting } from '../../../../ops/monitoring/health/waiting.ts'
import { fleetGauges, fleetOf } from '../../../support/dashboard/simulated-fleet.ts'
import { type Gauges, simulatedScrape } from '../../../support/dashboard/simulated-metrics.ts'
import { simulated } from '../../../support/dashboard/simulated-nodes.ts'

const test = suite('findings on a deployment')

/** Group N runs on machines N+1 to N+3, in a ring. The first leads it, and m1 has the archive. */
function deployment(machines = 5, groups = 2) {
  const cluster = simulated(groups > 2 ? 1_024 : 16, groups)
  const nodes = [...cluster.statuses].map(([url, { gid, replica }]) => {
    const machine = `m${((gid + replica) % machines) + 1}`
    return { url, gid, replica, machine, role: roleOf(gid), name: processName(gid, machine) }
  })
  const targets = [...nodes, { ...serviceTarget('archive', 'archive'), machine: 'm1' }]
  const results = new Map<string, ScrapeResult>()
  const matching = (pattern: RegExp) =>
    targets.filter(one => pattern.test(`${one.name} ${one.machine}`))
  const dashboard = new HealthMonitor()
  let at = 0
  const observe = (monitor: HealthMonitor): Verdict => {
    at += 5_000
    const scraped = targets.map(one => ({
      ...one,
      ...(results.get(one.url) ?? simulatedScrape(cluster, one)),
    }))
    return monitor.observe(at, scraped)
  }
  const watch = (monitor = dashboard) => Array.from({ length: 5 }, () => observe(monitor))
  observe(dashboard)
  return {
    cluster,
    watch,
    waiting: (name: string) => ({
      ...{ name, awaited: 'cluster', reason: 'check the mount' },
      nodes: nodes.filter(({ machine }) => machine === name).map(({ url }) => url),
    }),
    set(pattern: RegExp, gauges: Gauges): void {
      for (const { url } of matching(pattern))
        cluster.metrics.set(url, { ...cluster.metrics.get(url), ...gauges })
    },
    fail(pattern: RegExp, result: ScrapeResult = { type: 'down' }): void {
      for (const { url } of matching(pattern)) {
        results.set(url, result)
        cluster.statuses.delete(url)
      }
    },
    /** The causes, which a dashboard that has watched and a new observer must agree on. */
    causes(): string[] {
      const [watched, fresh] = [watch(), watch(new HealthMonitor())].map(verdicts =>
        verdicts.at(-1)!.findings.map(({ level, text }) => `${level}: ${text}`),
      )
      assert.deepEqual(fresh, watched)
      return watched
    },
  }
}

const UNASSIGNED = {
  'master_group_shards{owner="0"}': 16,
  'master_group_shards{owner="1"}': 0,
  'master_group_shards{owner="2"}': 0,
}
const silent = (name: string) => fleetGauges(fleetOf(5, {}, { [name]: { silentMs: 60_000 } }))

test('a dead machine without an agent is one finding from the first scrape', () => {
  const it = deployment()
  it.fail(/m3/)
  assert.deepEqual(
    it.watch().map(({ findings }) => findings.length),
    [1, 1, 1, 1, 1],
  )
  assert.deepEqual(it.causes(), [
    'warn: Machine m3 is unreachable; all groups serve, without margin.',
  ])
  assert.equal(it.watch()[0].findings[0].unreachableMachine, 'm3')
})

test('the text names each replica of a dead machine once, and the verdict keeps every symptom', () => {
  const it = deployment()
  it.fail(/m3/)
  it.set(/kv1-m2/, { 'paxos_peer_silence_seconds{peer="1"}': 60 })
  const verdict = it.watch().at(-1)!
  assert.deepEqual(verdictText(verdict).split('\n').slice(1, -1), [
    '  symptom: Replica down: shardmaster-m3, kv1-m3, kv2-m3.',
  ])
  assert.deepEqual(
    [...new Set(verdict.findings[0].symptoms.map(({ condition }) => condition))],
    ['ShardglassReplicaDown', 'ShardglassOneFailureFromLoss', 'ShardglassReplicaSilent'],
  )
})

test('groups that lose their quorum together share the lines of their symptoms', () => {
  const it = deployment(3)
  it.fail(/m2|m3/)
  const lines = verdictText(it.watch().at(-1)!).split('\n')
  assert.equal(lines.filter(line => line.includes('lost quorum')).length, 3)
  for (const once of ['Replica down', '#shardglassquorumlost'])
    assert.equal(lines.filter(line => line.includes(once)).length, 1, once)
})

test('a shardmaster keeps its name beside one of two archives', () => {
  const nodes = [1, 2].map(n => ({ url: `https://m${n}:4101`, gid: 0, name: `shardmaster-m${n}` }))
  const names = new Names([...nodes, ...archiveTargets(['https://m1:4300', 'https://m2:4300'])])
  assert.deepEqual(
    nodes.map(({ url }) => names.node(url)),
    ['shardmaster-m1', 'shardmaster-m2'],
  )
})

test('a dead machine that is critical says why, and not that all groups serve', () => {
  const it = deployment()
  it.fail(/m3/)
  const verdicts = [0, 50, 100, 150, 200].map(count => {
    it.set(/kv1-m2/, { 'requests_total{op="put",code="timeout"}': count })
    return it.watch().at(-1)!
  })
  const { headline, status } = verdicts.at(-1)!
  assert.equal(status, 'critical')
  assert.match(headline, /^Machine m3 is unreachable; requests failed in the last minute, though/)
})

test("the machine of the archive and the shardmasters' leader stays one finding through the election", () => {
  const it = deployment()
  it.fail(/m1/)
  const before = it.watch()
  it.set(/shardmaster-m2/, { paxos_is_leader: 1, ...silent('m1') })
  const all = [...before, ...it.watch()]
  assert.equal(new Set(all.flatMap(({ findings }) => findings.map(({ key }) => key))).size, 1)
  assert.match(
    all.at(-1)!.headline,
    /^Machine m1 is unreachable; all groups serve, without margin in the shardmasters\. Repair begins in 4 min/,
  )
})

test('a replica or an archive that is down on another machine is no symptom of a dead one', () => {
  const it = deployment()
  it.fail(/m2|kv2-m5|archive/)
  it.set(/shardmaster-m1/, silent('m2'))
  const causes = it.causes()
  assert.equal(causes.length, 3)
  for (const text of [
    'Machine m2 is unreachable',
    'kv2-m5 does not respond',
    'archive is down on m1',
  ])
    assert.ok(causes.join().includes(text), text)
})

for (const groups of [2, 16]) {
  test(`a host of ${groups} replicas that is saturated or down is one finding`, () => {
    const it = deployment(3, groups)
    const more = `(and ${groups - 1} more on the same machine)`
    it.set(/shardmaster-m1/, fleetGauges(fleetOf(3)))
    it.set(/kv\d+-m3/, { event_loop_utilization_ratio: 0.99 })
    it.set(/kv2-m3/, { event_loop_utilization_ratio: 1 })
    const { findings, headline } = it.watch(new HealthMonitor()).at(-1)!
    assert.deepEqual(
      findings.map(({ text }) => text.includes(more)),
      [true],
    )
    assert.match(headline, /^Group 1: .* m3 has idle cores, raise SHARDGLASS_HOSTS/)
    it.fail(/kv\d+-m3/)
    const down = it.causes().filter(text => text.includes('does not respond'))
    assert.deepEqual(
      down.map(text => text.includes(more)),
      [true],
    )
  })
}

test('a silent agent whose replicas respond is no unreachable machine', () => {
  const it = deployment()
  it.set(/shardmaster-m1/, silent('m2'))
  assert.match(it.causes().join(), /^warn: The agent of machine m2 does not report/)
})

test('the incident that clients feel comes first', () => {
  const it = deployment()
  it.fail(/kv2-m5/)
  it.set(/kv2-m4/, { store_quarantine_age_seconds: 7_200 })
  it.set(/kv1-m2/, { wal_sync_median_seconds: 0.5 })
  assert.match(it.causes().join(), /^warn: Group 1: kv1-m2 has a slow disk.*corrupt.*not respond/)
  it.set(/kv1/, { paxos_is_leader: 0, paxos_is_ready: 0 })
  assert.equal(it.causes()[0], 'bad: Group 1 has no leader.')
})

test('a lost zone of 33 in 99 machines is one finding of a few lines', () => {
  const it = deployment(99, 98)
  it.fail(new RegExp(` m(${Array.from({ length: 33 }, (_, at) => 3 * at + 3).join('|')})$`))
  const lines = verdictText(it.watch().at(-1)!).split('\n')
  assert.match(lines[0], /^Warning: Machine m3 is unreachable \(and 32 more like it\); all groups/)
  assert.ok(lines.length <= 5, lines.join('\n'))
})

test('expired certificates are one Critical finding, on old connections and without any', () => {
  const it = deployment()
  const expected = ['bad: The certificates have expired, so no client or peer can connect.']
  it.set(/./, { 'tls_expiry_timestamp_seconds{certificate="own"}': 1 })
  assert.deepEqual(it.causes(), expected)
  it.fail(/./, { type: 'denied', reason: 'expired', isExpired: true })
  assert.deepEqual(it.causes(), expected)
})

test('the expired certificate of one machine is named, and is no dead machine', () => {
  const it = deployment()
  it.fail(/m4/, { type: 'denied', reason: 'expired', isExpired: true })
  assert.deepEqual(it.causes(), [
    'bad: The certificate has expired on kv1-m4, kv2-m4, so nobody can connect there.',
  ])
})

test('a crash loop is one finding, whether the node, its agent or both remember it', () => {
  const it = deployment()
  const isLoop = () =>
    assert.match(it.causes().join('\n'), /^bad: Group 1: kv1-m3 keeps crashing.*$/)
  it.set(/kv1-m3/, { recent_crashes: 6 })
  isLoop()
  it.set(/shardmaster-m1/, { 'machine_unclean_exits_total{machine="m3",process="shardkv-1-1"}': 6 })
  isLoop()
  it.fail(/kv1-m3/)
  isLoop()
})

test('an archive that keeps crashing is named by its machine', () => {
  const it = deployment()
  it.set(/archive/, { recent_crashes: 3 })
  assert.match(it.causes().join('\n'), /^bad: The archive on m1 keeps crashing: 3 unclean exits, /)
})

test('a first start is no lost quorum, but the same picture after a reboot is', () => {
  const it = deployment()
  it.fail(/m[2-5]|archive/)
  for (const num of [-1, 0, 1]) {
    it.set(/shardmaster/, {
      ...UNASSIGNED,
      process_start_time_seconds: 0,
      master_config_number: num,
    })
    assert.deepEqual(it.causes(), ['unknown: The cluster is starting: no group has joined yet.'])
  }
  it.set(/shardmaster/, { master_config_number: 2 })
  assert.match(it.causes()[0], /^bad: The shardmasters have lost quorum/)
})

test('a shardmaster that has not applied the first join yet is no outage', () => {
  const it = deployment()
  it.set(/shardmaster-m3/, { ...UNASSIGNED, master_config_number: 0 })
  assert.deepEqual(it.causes(), [])
})

test('a machine whose agent reports while its scrapes time out is not called unreachable', () => {
  const it = deployment()
  it.set(/shardmaster-m1/, fleetGauges(fleetOf(5)))
  it.fail(/m3/, { type: 'timeout' })
  assert.deepEqual(it.causes(), [
    'warn: All processes of machine m3 time out; all groups serve, without margin.',
  ])
})

test('a replica that failed long after it lost the leadership was not the leader', () => {
  const it = deployment()
  it.fail(/kv1-m4/)
  it.set(/kv1-m2/, {
    'paxos_former_leader_age_seconds{peer="2"}': 56,
    'paxos_peer_silence_seconds{peer="2"}': 5,
  })
  assert.match(it.causes().join(), /kv1-m4 does not respond.* stops it\.$/)
})

test('the shards of a group that fails during a move are not counted', () => {
  const it = deployment()
  it.fail(/kv2-m[45]/)
  it.set(/kv1/, { 'shards{phase="serving"}': 11 })
  assert.match(it.causes()[0], /Group 2 has lost quorum.* its keys cannot be served/)
})

test('no repair is announced while no machine can take the replicas, and a drain is named', () => {
  const m2 = { silentMs: 60_000 }
  const drained = { drainedUntil: Date.now() + 1_800_000 }
  for (const [count, changes, action] of [
    [3, { m2 }, /^Repair needs another machine/],
    [4, { m2, m4: drained }, /^Repair needs another machine/],
    [4, { m2 }, /^Repair begins in 4 min/],
    [3, { m2: { ...m2, ...drained } }, /^It was drained for maintenance\. Repair needs/],
  ] as const) {
    const it = deployment(count)
    it.fail(/m2/)
    it.set(/shardmaster-m1/, fleetGauges(fleetOf(count, {}, changes)))
    assert.match(it.watch().at(-1)!.findings[0].action, action)
  }
})

test('a dead machine with one replica stays the cause when an election resets its silence', () => {
  const it = deployment()
  it.fail(/m5/)
  it.set(/shardmaster-m1/, fleetGauges(fleetOf(5, {}, { m5: { last: null } })))
  assert.match(it.causes().join('\n'), /^warn: Machine m5 is unreachable.*$/)
  it.set(/shardmaster-m1/, fleetGauges(fleetOf(5)))
  assert.match(it.causes().join('\n'), /^warn: Group 2: kv2-m5 does not respond.*$/)
})

test('a lost quorum names the dead machines behind it', () => {
  const it = deployment(3)
  it.fail(/m[23]/)
  assert.match(it.watch().at(-1)!.headline, /lost quorum.* Nothing responds on m\d, m\d\. Start/)
})

test('replicas that time out on running machines get no advice to start or recover them', () => {
  const it = deployment(3)
  it.fail(/kv1-/, { type: 'timeout' })
  assert.match(it.watch().at(-1)!.headline, /Group 1 is down.* timed out on .* a blocked port\./)
})

test('a majority in one zone is a warning if the machines allow better, and else a note', () => {
  for (const [zones, expected] of [
    ['a,b,c,a', /^Good: [^\n]*$/],
    [',,,', /^Good: [^\n]*$/],
    ['a,a,b,c', /^Warning: A failure of zone a would stop 3 of the groups/],
    ['a,a,b,b', /^Good: .*\nNote: A failure of zone a would stop 3 of the groups/],
    ['a,b', /^Good: .*\nNote: Repair leaves 2 of the groups alone/],
  ] as const) {
    const it = deployment(3)
    const changes = zones.split(',').map((zone, at) => [`m${at + 1}`, { zone }])
    const fleet = fleetOf(changes.length, {}, Object.fromEntries(changes))
    it.set(/shardmaster-m1/, fleetGauges(fleet, it.cluster.config))
    assert.match(verdictText(it.watch().at(-1)!), expected)
  }
})

test('a first start whose shardmasters are late gets no advice to recover', () => {
  const it = deployment(3)
  it.fail(/shardmaster/)
  it.set(/kv/, { process_start_time_seconds: 0, config_number: -1 })
  assert.doesNotMatch(verdictText(it.watch().at(-1)!), /shardctl recover/)
  it.set(/kv/, { config_number: 2, process_start_time_seconds: -60 })
  assert.match(verdictText(it.watch().at(-1)!), /shardctl recover 0/)
})

test('a reboot of all machines gets no advice to recover within its first minute', () => {
  for (const late of [/m[23]/, /kv/]) {
    const it = deployment(3)
    const advice = () => verdictText(it.watch().at(-1)!)
    it.fail(late)
    it.set(/./, { process_start_time_seconds: 0 })
    const early = advice()
    assert.match(early, /^Critical: .* may still be starting/)
    assert.doesNotMatch(early, /shardctl recover/)
    it.watch()
    assert.match(advice(), /shardctl recover/)
  }
})

test('machines that wait for their volumes are the first cause of a lost quorum, once each', () => {
  for (const gauges of [{ process_start_time_seconds: 0 }, {}]) {
    const it = deployment(3)
    it.fail(/m[13]/)
    it.set(/./, gauges)
    const verdict = it.watch().at(-1)!
    const text = verdictText(withWaiting(verdict, ['m1', 'm3'].map(it.waiting)))
    assert.match(text, /^Critical: Machine m1 runs with an empty.*\nCritical: Machine m3 runs/)
    assert.equal(text.match(/empty volume/g).length, 2)
    assert.match(text, /lost quorum.* Mount the volume of m1, m3\. Only if .* shardctl recover 0/)
    assert.doesNotMatch(text, /still be starting|Start |Nothing responds|unreachable/)
    const mixed = verdictText(withWaiting(verdict, [it.waiting('m3')]))
    assert.match(mixed, /lost quorum.* Mount the volume of m3 first\. .*shardmaster-m1/)
  }
})

test('a group that loses its quorum just after a start is not taken for one that starts', () => {
  const it = deployment(3)
  it.fail(/m[23]/)
  it.set(/./, { process_start_time_seconds: 0, paxos_leader_changes_total: 1 })
  assert.match(it.watch().at(-1)!.headline, /shardctl recover/)
})

test('the advice on a dead machine says how to give it up', () => {
  const blocked = { work: [{ purpose: 'repair', state: 'blocked' }] }
  for (const [count, fields, silentMs, advice] of [
    [4, {}, 60_000, /^Repair begins.* If it is lost for good, run/],
    [4, {}, 400_000, /^The controller is repairing.* If it is lost for good, run/],
    [3, {}, 60_000, /^Repair needs another machine: start this one, or add one and run/],
    [3, blocked, 400_000, /^Repair is blocked: start it, or add a machine and run/],
  ] as const) {
    const it = deployment(count)
    it.fail(/m2/)
    it.set(/shardmaster-m1/, fleetGauges(fleetOf(count, fields, { m2: { silentMs } })))
    const { action } = it.watch().at(-1)!.findings[0]
    assert.match(action, advice)
    assert.match(action, /run shardctl machine decommission m2\b/)
  }
})

test('a deposed leader beside its successor is no second owner of their shards', () => {
  const it = deployment()
  it.set(/kv1-m3/, { paxos_is_leader: 1 })
  assert.deepEqual(it.causes(), ['warn: Group 1: 2 replicas claim to be the leader.'])
})

test('after a recovery, no stage of a repair simply advises to start the machine', () => {
  const running = { work: [{ purpose: 'repair', state: 'running' }] }
  for (const [name, fields] of [
    ['m2', {}],
    ['m2', { pausedBy: 'a recovery' }],
    ['m2', running],
    ['m4', {}],
    ['m2', { standstill: 'silence' }],
  ] as const) {
    // The recovery of the shardmasters alone raises no epoch.
    for (const trace of [{ master_epoch: 1 }, { master_is_rebuilt: 1 }]) {
      const actionIn = (state: string): string => {
        const it = deployment(3)
        it.fail(new RegExp(name))
        const fleet = fleetOf(4, fields, { [name]: { silentMs: 60_000, state } })
        it.set(/shardmaster-m1/, { ...fleetGauges(fleet), ...trace })
        const { findings, notes } = it.watch().at(-1)!
        return [...findings, ...notes][0].action
      }
      const keptOff = `^If a recovery has given it up, keep it [^.]* decommission ${name}\\.`
      assert.match(actionIn('active'), new RegExp(keptOff))
      assert.match(actionIn('decommissioning'), /^It is being decommissioned[^.]*\.$/)
    }
  }
})

test('a busy archive neither explains nor outranks slow replicas', () => {
  const it = deployment(3)
  it.set(/archive/, { event_loop_utilization_ratio: 1 })
  it.set(/kv1-m2/, { paxos_decided_slot: 5_000, paxos_applied_slot: 1 })
  const causes = () =>
    it
      .watch(new HealthMonitor())
      .at(-1)!
      .findings.map(({ text }) => text)
  assert.match(causes().join('|'), /^Group 1: kv1-m2 applies too slowly.\|The archive has/)
  it.set(/kv1-m2/, { event_loop_utilization_ratio: 0.96 })
  assert.match(causes().join('|'), /^Group 1: kv1-m2 has a saturated event loop[^|]*$/)
})

test.run()
