import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { roleOf, serviceTarget } from '../../../../ops/monitoring/alerts/scrape.ts'
import { HealthMonitor } from '../../../../ops/monitoring/health/monitor.ts'
import { verdictText } from '../../../../ops/monitoring/health/verdict-text.ts'
import { simulatedScrape } from '../../../support/dashboard/simulated-metrics.ts'
import { simulated } from '../../../support/dashboard/simulated-nodes.ts'

const test = suite('the verdict')

/** Three shardmasters, two groups and both services, scraped every 2 s of virtual time. */
class Watched {
  cluster = simulated(16, 2)
  monitor = new HealthMonitor()
  seconds = 0
  isBusy = false
  slowCount = 0
  results = {}
  targets = [...this.cluster.statuses]
    .map(([url, { gid, replica }]) => {
      const name = gid === 0 ? `sm${replica + 1}` : `kv${gid}${'abc'[replica]}`
      return { url, name, role: roleOf(gid), gid, replica }
    })
    .concat(serviceTarget('archive', 'archive'), serviceTarget('dashboard', 'dashboard'))

  urls(prefix) {
    return this.targets.filter(({ name }) => name.startsWith(prefix)).map(({ url }) => url)
  }

  set(prefix, gauges) {
    const { metrics } = this.cluster
    for (const url of this.urls(prefix)) metrics.set(url, { ...metrics.get(url), ...gauges })
  }

  kill(...prefixes) {
    for (const url of prefixes.flatMap(prefix => this.urls(prefix))) {
      this.cluster.statuses.delete(url)
      this.results[url] = { type: 'down' }
    }
  }

  scrape() {
    this.seconds += 2
    if (this.isBusy) this.slowCount += 100
    this.set('kv', {
      event_loop_utilization_ratio: this.isBusy ? 0.99 : 0.1,
      ...beyond('event_loop_lag_seconds', '', this.slowCount),
      ...beyond('wal_sync_duration_seconds', '', this.slowCount),
      ...beyond('request_duration_seconds', 'op="put",', this.slowCount),
      ...beyond('paxos_peer_answer_seconds', 'peer="0",', this.slowCount),
      ...beyond('paxos_peer_answer_seconds', 'peer="2",', this.slowCount),
    })
    const scraped = this.targets.map(one => ({
      ...one,
      ...(this.results[one.url] ?? simulatedScrape(this.cluster, one)),
    }))
    return this.monitor.observe(this.seconds * 1000, scraped)
  }

  watch(seconds) {
    return Array.from({ length: seconds / 2 }, () => this.scrape())
  }

  /** The verdicts of a new observer, until it has settled. */
  restart() {
    this.monitor = new HealthMonitor()
    const verdicts = []
    while (!this.monitor.isSettled) assert.ok(verdicts.push(this.scrape()) <= 7, 'it settles')
    return verdicts
  }
}

/** A histogram whose values all lie beyond its last bucket. */
const beyond = (name, labels, count) => ({
  [`${name}_bucket{${labels}le="0.4096"}`]: 0,
  [`${name}_bucket{${labels}le="+Inf"}`]: count,
})
const names = findings => [...new Set(findings.map(one => one.condition.replace('Shardglass', '')))]

function move(it) {
  it.set('kv', { handoff_oldest_age_seconds: 25, handoff_arrival_age_seconds: 21 })
  it.set('kv1', { 'handoffs_in_progress{direction="out"}': 1 })
  it.set('kv2', { 'handoffs_in_progress{direction="in"}': 1 })
}

const FAILING_PROBE = { 'probe_failing_seconds{probed_group="2"}': 15 }
const HOT = { hot_key_shard: 4, hot_key_operations_per_second: 900, hot_key_load_ratio: 0.9 }

/** The gauges of a replica on a disk of 100 GiB. */
function diskWith({ usedGib, ownGib }) {
  return {
    disk_size_bytes: 100 * 2 ** 30,
    disk_free_bytes: (100 - usedGib) * 2 ** 30,
    store_bytes: (ownGib - 0.5) * 2 ** 30,
    wal_bytes: 2 ** 28,
    retained_log_bytes: 2 ** 28,
  }
}

const INCIDENTS = {
  'a killed leader': {
    make: it => {
      it.kill('kv1a')
      it.set('kv1b', {
        paxos_is_leader: 1,
        'paxos_former_leader_age_seconds{peer="0"}': 12,
        'paxos_peer_silence_seconds{peer="0"}': 12,
      })
    },
    line: /^Warning: Group 1: kv1a does not respond.* It was the leader until kv1b took over\..* start it again/,
    symptoms: ['OneFailureFromLoss', 'ReplicaSilent'],
  },
  'a frozen follower': {
    make: it => it.set('kv1b', { event_loop_frozen_ratio: 0.82, wal_sync_median_seconds: 0.9 }),
    line: /^Warning: Group 1: kv1b was frozen for at least 82 % .* Find what pauses it/,
    symptoms: ['DiskSlow'],
  },
  'a slow disk': {
    make: it => {
      it.set('kv2c', { wal_sync_median_seconds: 0.9 })
      it.set('kv2a', { 'paxos_peer_lag_slots{peer="2"}': 4000 })
    },
    line: /^Warning: Group 2: kv2c has a slow disk: the median fsync takes 900 ms.* replace it/,
    symptoms: ['ReplicaLagging'],
  },
  'a full disk': {
    make: it => it.set('kv1', { disk_is_full: 1, disk_free_bytes: 1, disk_size_bytes: 100 }),
    line: /^Critical: Group 1: the disk is full on kv1a, kv1b, kv1c, so writes .* refused\. Free/,
    symptoms: ['DiskFilling'],
  },
  "a disk that another program's file has filled": {
    make: it => it.set('kv1a', { disk_is_full: 1, ...diskWith({ usedGib: 100, ownGib: 1 }) }),
    line: /full on kv1a\. On \S+, replicas take 1.00 GiB of the disk and other files 99.0 GiB\. Find those files with du -x there, and remove them or add space\.$/m,
    symptoms: ['DiskFilling'],
  },
  'a disk that keys have filled': {
    make: it => it.set('kv1a', { disk_is_full: 1, ...diskWith({ usedGib: 100, ownGib: 98 }) }),
    line: /replicas take 98.0 GiB of the disk and other files 2.00 GiB\. Free or add space, delete keys/,
    symptoms: ['DiskFilling'],
  },
  'a reserve above the size of the disk': {
    make: it => it.set('kv1', { disk_is_full: 1, disk_free_bytes: 90, disk_size_bytes: 100 }),
    line: /the disk is full on .* Much of it is free: lower SHARDGLASS_DISK_RESERVE \(MiB/,
    symptoms: [],
  },
  'such a reserve on a disk that is mostly used': {
    make: it => it.set('kv1', { disk_is_full: 1, disk_free_bytes: 8e10, disk_size_bytes: 25e10 }),
    line: /the disk is full on .* Much of it is free: lower SHARDGLASS_DISK_RESERVE/,
    symptoms: [],
  },
  'an archive that is down': {
    make: it => it.kill('the archive'),
    line: /^Warning: The trace archive is down on \S+\. Start it/,
  },
  'the loss of all shardmasters': {
    make: it => {
      it.kill('sm')
      it.set('kv', { config_poll_age_seconds: 20 })
    },
    line: /^Critical: The shardmasters are down.* Start sm1, sm2, sm3 again/,
    symptoms: ['MasterUnreachable', 'ReplicaDown'],
  },
  'a lost majority': {
    make: it => it.kill('kv1a', 'kv1c'),
    line: /^Critical: Group 1 has lost quorum: 1 of 3 .* 8 shards .* Start kv1a, kv1c again/,
    symptoms: ['NoLeader', 'ReplicaDown', 'ReplicaNotReady'],
  },
  'a dead group': {
    make: it => {
      it.kill('kv2')
      it.set('the dashboard', FAILING_PROBE)
    },
    line: /^Critical: Group 2 is down.* shardctl recover 2/,
    symptoms: ['ProbeFailing', 'ReplicaDown', 'ShardNoOwner'],
  },
  'a stuck move': {
    make: move,
    line: /^Critical: The move of shards from group 1 to group 2 is stuck.* shardctl cancel/,
  },
  'a move to a tight disk': {
    make: it => {
      move(it)
      for (const name of ['kv1a', 'kv2b']) it.set(name, { disk_is_tight: 1 })
    },
    line: /^Critical: The move of shards to group 2 waits for disk space on kv2b\..* cancel --to 2/,
  },
  'a move to a group that never came': {
    make: it => {
      move(it)
      it.kill('kv2')
      it.set('kv1', { 'shards{phase="serving"}': 16 })
    },
    line: /^Critical: Group 2 does not respond, so the move .* is stuck.* cancel --to 2/,
    symptoms: ['HandoffStuck', 'ReplicaDown', 'ShardNoOwner'],
  },
  'a corrupt replica that exited': {
    make: it => {
      it.kill('kv1c')
      it.set('kv1a', { 'state_is_diverged{peer="2"}': 1, state_mismatch_age_seconds: 3 })
    },
    line: /^Critical: Group 1: kv1c had a corrupt store.* test its disk/,
    symptoms: ['OneFailureFromLoss', 'ReplicaDown', 'StatesDiffer'],
  },
  'a corrupt replica that has healed': {
    make: it => it.set('kv1c', { store_quarantine_age_seconds: 7200 }),
    line: /^Critical: Group 1: kv1c had a corrupt store/,
  },
  'an expired token': {
    make: it =>
      it.set('kv1a', {
        'client_refusals_per_second{token="billing",reason="expired"}': 80,
        'token_ended_timestamp_seconds{token="billing"}': 1,
      }),
    line: /^Warning: billing: 80 requests\/s refused, its token expired at 00:00 UTC\. .*token create/,
  },
  'a flood of unknown secrets': {
    make: it =>
      it.set('kv1', { 'client_refusals_per_second{token="(unknown)",reason="unknown"}': 9 }),
    line: /^Warning: 27 requests\/s .* unknown or missing/,
  },
  'a stuck lock': {
    make: it =>
      it.set('kv1a', {
        'stuck_lock_waiters{token="worker"}': 5,
        stuck_lock_age_seconds: 21,
        stuck_lock_shard: 7,
      }),
    line: /^Warning: A lock in shard 7 has been held by worker for at least 21.0 s, and 5 clients wait/,
  },
  'a hot key': {
    make: it => it.set('kv1a', HOT),
    line: /^Warning: Group 1 has a hot key in shard 4.* shardctl top --shard 4/,
  },
  'a contended key': {
    make: it =>
      it.set('kv1a', { ...HOT, contended_key_shard: 4, contended_key_conflicts_per_second: 80 }),
    line: /^Warning: Group 1 has a contended key in shard 4.* use add/,
    symptoms: ['HotKey'],
  },
  'an audit violation': {
    make: it => it.set('the archive', { 'audit_open_violations{check="ownership"}': 1 }),
    line: /^Critical: The audit found a violation of its ownership check.* shardctl audit/,
  },
  'a failing probe of a group that looks well': {
    make: it => it.set('the dashboard', FAILING_PROBE),
    line: /^Critical: Reads through group 2 have been failing for 15.0 s/,
  },
  'a restore': {
    make: it => it.set('sm', { restore_in_progress: 1 }),
    line: /^Critical: A restore has not finished/,
  },
}

for (const [what, { make, line, symptoms = [] }] of Object.entries(INCIDENTS)) {
  test(`${what} is the only cause within 20 s, and for an observer that starts later`, () => {
    const it = new Watched()
    assert.equal(it.restart().at(-1).status, 'good')
    make(it)
    const [watched, restarted] = [it.watch(20), it.restart()]
    assert.ok(restarted.every(({ status }) => status !== 'good'))
    for (const verdict of [watched.at(-1), restarted.at(-1)]) {
      assert.match(verdictText(verdict), line)
      assert.equal(verdict.findings.length, 1, verdictText(verdict))
      assert.deepEqual(names(verdict.findings[0].symptoms).sort(), symptoms)
    }
  })

  test(`${what} comes first on an overloaded machine`, () => {
    const it = new Watched()
    it.isBusy = true
    it.restart()
    make(it)
    assert.match(verdictText(it.watch(20).at(-1)), line)
    assert.match(verdictText(it.restart().at(-1)), line)
  })
}

test('a disk that fills up is told by when it will be full, and a steady one by its free space', () => {
  const it = new Watched()
  let verdict = null
  // 12 GiB an hour for 11 minutes, which leaves 28 GiB.
  for (let minute = 0; minute <= 11; minute++) {
    it.set('kv1a', diskWith({ usedGib: 69.8 + minute / 5, ownGib: 1 }))
    verdict = it.watch(60).at(-1)
  }
  assert.match(
    verdict.headline,
    /^Group 1: kv1a will have a full disk in about 2 h 20 min, at the recent rate; 28 % is free\. On \S+, replicas take 1.00 GiB of the disk and other files 71.0 GiB\. Find/,
  )
  it.set('kv1a', diskWith({ usedGib: 95, ownGib: 90 }))
  assert.match(
    it.restart().at(-1).headline,
    /^Group 1: kv1a has 5 % of its disk free\..* delete keys/,
  )
})

test('after a recovery nobody is advised to start the old directories', () => {
  const it = new Watched()
  it.kill('kv1b', 'kv1c')
  it.set('kv1a', { paxos_is_leader: 1, paxos_is_ready: 1, paxos_members: 1 })
  const text = verdictText(it.restart().at(-1))
  assert.match(
    text,
    /kv1b does not respond, and has no vote.*kv1c does not respond, and has no vote/s,
  )
  assert.doesNotMatch(text, /its data directory/)
})

test('a busy machine is one finding; no leader blames itself, and a last bucket is no figure', () => {
  const it = new Watched()
  it.isBusy = true
  const [cause, ...others] = it.restart().at(-1).findings
  assert.deepEqual(others, [])
  assert.match(cause.text, /starved of CPU.* more than 410 ms \(and 5 more like it\)/)
  assert.deepEqual(cause.nodes, it.urls('kv'))
  assert.equal(it.monitor.figures(1, 0).acceptP99, undefined)
  assert.equal(it.monitor.figures(1, 2).acceptP99.isLowerBound, true)
})

test('fsyncs that only wait for a CPU are no slow disk', () => {
  const it = new Watched()
  it.isBusy = true
  it.set('kv', { wal_sync_median_seconds: 0.3 })
  const { findings } = it.restart().at(-1)
  assert.deepEqual(
    findings.map(one => one.condition),
    ['ShardglassProcessorStarved'],
  )
})

test('a slow moment as observation starts, an election and a move that advances are no findings', () => {
  const it = new Watched()
  it.isBusy = true
  assert.deepEqual(names(it.watch(4).flatMap(one => one.findings)), ['Checking'])
  it.isBusy = false
  it.set('kv1', { paxos_is_leader: 0, paxos_is_ready: 0 })
  const election = it.watch(4)
  it.cluster.metrics.clear()
  move(it)
  it.set('kv2', { handoff_arrival_age_seconds: 1 })
  assert.deepEqual(
    [...election, ...it.watch(40)].flatMap(one => one.findings),
    [],
  )
})

test('a token that leaks watches is one finding, and another resource is one of its own', () => {
  const findingsWith = resource => {
    const it = new Watched()
    const share = `tenant_over_share_seconds{kind="token",tenant="app",resource="${resource}"}`
    it.set('kv1a', { watch_usage_ratio: 1, [share]: 10 })
    return names(it.restart().at(-1).findings).sort()
  }
  assert.deepEqual(findingsWith('watchers'), ['WatchesExhausted'])
  assert.deepEqual(findingsWith('memory'), ['TenantOverShare', 'WatchesExhausted'])
})

test('after an outage, the errors that go on have their own share, and none is called over', () => {
  const it = new Watched()
  const totals = { ok: 0, 'no-leader': 0 }
  const serve = (seconds, failedShare) =>
    Array.from({ length: seconds / 2 }, () => {
      totals.ok += 1_000 * (1 - failedShare)
      totals['no-leader'] += 1_000 * failedShare
      for (const [code, total] of Object.entries(totals))
        it.set('kv1a', { [`requests_total{op="put",code="${code}"}`]: total })
      return it.scrape()
    }).at(-1)
  assert.match(verdictText(serve(90, 0.4)), /failed 40 % of its recent requests/)
  const text = verdictText(serve(80, 0.01))
  assert.match(text, /^Warning: The cluster failed 1 % of its recent requests/)
  assert.doesNotMatch(text, /not seen/)
  assert.match(verdictText(serve(64, 0)), /^Good: .*since this check began to watch it/s)
})

test('trouble that ended a minute ago is a note while its alert lingers, and can return', () => {
  const it = new Watched()
  it.isBusy = true
  it.restart()
  it.isBusy = false
  assert.equal(it.watch(40).at(-1).status, 'warning')
  assert.match(
    verdictText(it.watch(24).at(-1)),
    /^Good: .*\nNote: .*starved.* not seen in the last minute/,
  )
  it.isBusy = true
  assert.deepEqual(names(it.scrape().findings), ['ProcessorStarved'])
})

test('nodes that reject the token are unknown and not down, and hide no other cause', () => {
  const it = new Watched()
  for (const url of it.urls('kv2')) it.results[url] = { type: 'denied', reason: 'no' }
  assert.match(verdictText(it.restart().at(-1)), /^Unknown: .* of kv2a and 2 more: no\..*$/)
  it.kill('kv1b')
  assert.deepEqual(names(it.scrape().findings), ['ReplicaDown', 'MetricsDenied'])
})

test('a node is called by its own name, and failed requests are one symptom', () => {
  const it = new Watched()
  it.set('kv1b', { disk_is_full: 1, 'node_info{name="anna"}': 1 })
  it.targets.find(({ name }) => name === 'kv1b').name = '127.0.1.2:4000'
  const [, { findings }] = [0, 50].map(count => {
    it.set('kv1a', { 'requests_total{op="put",code="disk-full"}': count })
    return it.scrape()
  })
  assert.equal(findings[0].text, 'Group 1: the disk is full on anna.')
  assert.deepEqual(names(findings[0].symptoms), ['ErrorBudgetBurnsFast'])
  it.kill('127.0.1.2')
  assert.match(it.scrape().headline, /^Group 1: anna does not respond/)
})

test('shardmasters without any group are not good', () => {
  const it = new Watched()
  it.targets = it.targets.filter(({ gid }) => gid === 0)
  assert.match(it.scrape().headline, /^A group has just joined/)
  it.set('sm', { 'master_group_shards{owner="1"}': 0, 'master_group_shards{owner="2"}': 0 })
  assert.deepEqual(names(it.scrape().findings), ['NoGroups'])
})

test('independent causes are both named, keep their key, and end with their remedy', () => {
  const it = new Watched()
  it.set('kv1b', { event_loop_frozen_ratio: 0.8 })
  it.set('kv2c', { disk_is_full: 1 })
  it.set('sm', { master_shard_spread: 3 })
  const [first, second] = it.watch(4)
  assert.deepEqual(names(first.findings), ['DiskFull', 'ProcessFrozen'])
  assert.deepEqual(second.findings, first.findings)
  it.set('kv', { event_loop_frozen_ratio: 0, disk_is_full: 0 })
  assert.match(verdictText(it.scrape()), /^Good: .*\nNote: Shard counts per group differ by 3/)
})

test('a busy client is no finding, but the first line names it, also under load', () => {
  const it = new Watched()
  it.set('kv', {
    'client_requests_per_second{token="batch"}': 170,
    'client_requests_per_second{token="(other)"}': 30,
  })
  const named = 'batch sends 85 % of the 1200 requests/s'
  assert.match(verdictText(it.restart().at(-1)), new RegExp(`^Good: .*${named}`))
  it.isBusy = true
  assert.match(verdictText(it.restart().at(-1)), new RegExp(`^Warning: .*${named}`))
  it.set('kv', { 'client_requests_per_second{token="(other)"}': 900 })
  assert.doesNotMatch(it.scrape().headline, / sends /)
})

test('an observer behind a cut names the link, and still reports a node that is really down', () => {
  const it = new Watched()
  it.set('kv1b', { 'link_is_failing{link="1/1 1/2",hosts="b and c",state="relayed"}': 1 })
  it.results[it.urls('kv1c')[0]] = { type: 'timeout' }
  const { findings } = it.restart().at(-1)
  assert.deepEqual(names(findings), ['LinkBroken'])
  assert.match(findings[0].text, /kv1b and kv1c is cut.* Do not stop kv1a:/)
  it.kill('kv2c')
  assert.deepEqual(names(it.scrape().findings).sort(), ['LinkBroken', 'ReplicaDown'])
})

for (const [name, address, state, expected] of [
  ['kv2a', '2/0', 'unreachable', ['LinkBroken']],
  ['kv2a', '2/0', 'relayed', ['HandoffStuck', 'LinkBroken']],
  ['kv1b', '1/1', 'unreachable', ['HandoffStuck', 'LinkBroken']],
  ['sm1', '0/0', 'unreachable', ['HandoffStuck', 'LinkBroken']],
]) {
  test(`a stuck move, with ${name} ${state} from its source, is reported as ${expected}`, () => {
    const it = new Watched()
    move(it)
    const cut = { [`link_is_failing{link="1/0 ${address}",hosts="a and b",state="${state}"}`]: 1 }
    for (const end of ['kv1a', name]) it.set(end, cut)
    const { findings } = it.restart().at(-1)
    assert.deepEqual(names(findings), expected)
    assert.equal(findings[0].level, 'bad')
  })
}

test('a replica that has just restarted is not blamed for its silence while it was down', () => {
  const it = new Watched()
  it.set('kv1a', { 'paxos_peer_silence_seconds{peer="2"}': 15 })
  it.set('kv1c', { process_start_time_seconds: 0 })
  assert.deepEqual(names(it.restart().at(-1).findings), [])
  assert.deepEqual(names(it.watch(20).at(-1).findings), ['ReplicaSilent'])
})

test('a replica that keeps crashing explains the leader changes of its own group only', () => {
  const it = new Watched()
  it.set('kv2c', { recent_crashes: 6 })
  for (let changes = 0; changes < 40; changes++) {
    it.set('kv', { paxos_leader_changes_total: changes })
    it.scrape()
  }
  const [crashes, ...others] = it.scrape().findings
  assert.deepEqual(names([crashes, ...crashes.symptoms]), ['Restarting', 'LeaderFlapping'])
  assert.deepEqual(names(others), ['LeaderFlapping'])
  assert.match(others[0].text, /^Group 1 changed its leader/)
})

test('a stalled disk is named', () => {
  const it = new Watched()
  it.set('sm1', {
    'machine_process_is_blocked{machine="m3",process="agent-0-0",obstacle="stalled"}': 1,
  })
  const [finding] = it.restart().at(-1).findings
  assert.match(finding.text, /^The data disk of machine m3 completes no writes/)
})

test('a taken port is named, although the other program denies the scrape', () => {
  const it = new Watched()
  it.set('sm1', {
    'machine_process_is_blocked{machine="m3",process="shardkv-2-2",obstacle="port"}': 1,
  })
  it.results[it.urls('kv2c')[0]] = { type: 'denied', reason: 'HTTP status 404' }
  const { findings } = it.restart().at(-1)
  assert.deepEqual(names(findings), ['PortTaken'])
  assert.match(findings[0].text, /kv2c cannot start: another program has port \d+/)
})

test('clients that are refused for different causes are never said to be alike', () => {
  const refused = reasons => {
    const watched = new Watched()
    for (const [token, reason] of Object.entries(reasons))
      watched.set('kv1a', {
        [`client_refusals_per_second{token="${token}",reason="${reason}"}`]: 2,
      })
    return watched.watch(30).at(-1).findings
  }
  const two = { old: 'expired', report: 'forbidden' }
  assert.deepEqual(
    refused(two).map(({ text, href }) => [text, href]),
    [
      ['old: 2 requests/s refused, its token expired.', '/clients?token=old'],
      [
        'report: 2 requests/s refused, the role or prefix of its token does not allow them.',
        '/clients?token=report',
      ],
    ],
  )
  const [many] = refused({ ...two, a: 'revoked', b: 'revoked', c: 'revoked', d: 'revoked' })
  assert.match(many.text, /expired\. The Clients page has the warnings about report, a, /)
  assert.deepEqual([many.href, many.merged.length], ['/clients', 6])
})

test.run()
