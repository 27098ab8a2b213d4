// Series stay few where shards and groups are many, and targets are named however their URLs look.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { isTrialCluster, trialClusterId } from '../../../../server/base/trial-cluster.ts'
import { followServices } from '../../../../server/credentials/services-file.ts'
import { Traffic } from '../../../../server/http/traffic.ts'
import { targetsOf } from '../../../../server/runtime/discovery/targets-route.ts'
import type { ShardkvStatus } from '../../../../server/shardkv/status.ts'
import { type Config, initialConfig } from '../../../../server/shardmaster/config/config.ts'
import { KEYSPACE_SERIES_MAX } from '../../../../server/telemetry/metrics/families-keyspaces.ts'
import { keyspaceSources } from '../../../../server/telemetry/metrics/keyspace-metrics.ts'
import { SHARD_SERIES_MAX } from '../../../../server/telemetry/metrics/metric-family.ts'
import type { AnySource, Sample } from '../../../../server/telemetry/metrics/metric-sources.ts'
import { ShardMetrics } from '../../../../server/telemetry/metrics/shard-metrics.ts'
import { shardkvSources } from '../../../../server/telemetry/metrics/shardkv-metrics.ts'
import { shardmasterSources } from '../../../../server/telemetry/metrics/shardmaster-metrics.ts'

const test = suite('bounds of series')

function samples(source: AnySource): readonly Sample[] {
  const read = source()
  if (typeof read === 'number') return [{ labels: {}, value: read }]
  return Symbol.iterator in read ? ([...read] as Sample[]) : []
}

function shardkv(shardCount: number): ReadonlyMap<string, AnySource> {
  const traffic = new Traffic(1)
  const shards = Array.from({ length: shardCount }, (_, shard) => {
    traffic.ran(shard, true, false)
    return { shard, phase: 'serving', config: 1, peer: 0, keys: 1, bytes: 2 } as const
  })
  const status: ShardkvStatus = {
    config: 1,
    phases: { absent: 0, awaited: 0, serving: shardCount, leaving: 0, releasing: 0, kept: 0 },
    shards: shards.slice(1),
    handoffs: [],
    sessions: 0,
    shardmasterSilentMicros: 0,
    isDataMissing: false,
    isSafeToStop: false,
  }
  const { sources } = shardkvSources({
    locks: { awaited: () => [] },
    keyspaces: () => [],
    status: () => status,
    shardCount: () => shardCount,
    shards: new ShardMetrics(1),
    traffic,
    nowMicros: () => 0,
  })
  return new Map<string, AnySource>(Object.entries(sources))
}

const BY_SHARD = ['shard_serving', 'shard_keys', 'shard_bytes', 'shard_operations_total']

test('with many shards none has a series of its own, and their sums stay', () => {
  const few = shardkv(SHARD_SERIES_MAX)
  const counts = BY_SHARD.map(name => samples(few.get(name)!).length)
  assert.equal(counts, [256, 255, 255, 256])
  const served = samples(few.get('shard_serving')!)
  assert.is(served[0]?.value, 0, 'nobody here serves the first one, which is told, too')
  assert.is(served[1]?.value, 1)
  const many = shardkv(SHARD_SERIES_MAX + 1)
  for (const name of BY_SHARD) assert.equal(samples(many.get(name)!), [], name)
  const phases = samples(many.get('shards')!)
  assert.is(phases.find(({ labels }) => labels.phase === 'serving')?.value, 257)
})

test('of many keyspaces, the closed, the fullest and those whose watchers lag have series', () => {
  const names = Array.from({ length: 1_000 }, (_, index) => `k${index}`)
  const served = names.map((name, at) => ({ name, revision: 1, bytes: 10, quota: 2_000 - at }))
  for (const one of served) one.isClosed = one.name === 'k7'
  const watchers = names.map(keyspace => {
    const behindMs = keyspace === 'k500' ? 1_000 : 0
    return { token: null, keyspace, count: 1, behindMs }
  })
  const traffic = new Traffic()
  for (const front of [1, 2, 2]) traffic.fronts.add({ front, clients: [], refusals: [], watchers })
  const totals = {
    requests: 9,
    reads: 0,
    misses: 0,
    writes: 0,
    conflicts: 0,
    bytesIn: 9,
    bytesOut: 9,
  }
  const failures = [{ cause: 'internal', op: 'Put', count: 1 }]
  const keyspaces = names.map(name => ({ name: `${name}/Put`, totals, latency: [9], failures }))
  const excesses = names.map(keyspace => ({ keyspace, resource: 'memory' }))
  const tenants = { methods: [], keyspaces, excesses }
  traffic.fronts.add({ front: 3, clients: [], refusals: [], watchers: [], tenants })
  const sources = keyspaceSources({ keyspaces: () => served, traffic, growers: () => [] })
  for (const [name, source] of Object.entries(sources))
    assert.is(samples(source).length, KEYSPACE_SERIES_MAX, name)
  assert.equal(samples(sources.keyspace_closed)[0], { labels: { keyspace: 'k7' }, value: 1 })
  assert.is(samples(sources.keyspace_bytes)[1].labels.keyspace, 'k999')
  assert.equal(samples(sources.keyspace_watchers)[0], { labels: { keyspace: 'k500' }, value: 2 })
})

function withGroups(count: number): Config {
  const gids = Array.from({ length: count }, (_, index) => index + 1)
  const groups = Object.fromEntries(gids.map(gid => [String(gid), [`http://g${gid}:1`]]))
  const shards = Array.from({ length: 128 }, (_, shard) => (shard % count) + 1)
  return { ...initialConfig(128, 'hash'), num: 7, at: 1_700_000_000_500, groups, shards }
}

function shardmaster(config: Config | null): ReadonlyMap<string, AnySource> {
  const events = new ShardMetrics(0)
  const { sources } = shardmasterSources({ config: () => config, sessions: () => 3, events })
  return new Map<string, AnySource>(Object.entries(sources))
}

test('a backup is missing since the cluster began, unless it has had one or is a trial', () => {
  const now = Date.now()
  const day = 86_400_000
  const events = new ShardMetrics(0)
  const born = { identity: { id: '', bornAt: now - 3 * day }, at: now - day }
  for (const [config, more, days] of [
    [born, {}, 3],
    [{ ...born, identity: { id: '', bornAt: 0 } }, {}, 1],
    [null, {}, 0],
    [born, { lastBackup: () => ({ at: 1, alertAfterMs: 0, jobs: [] }) }, 0],
    [born, { isTrial: isTrialCluster(trialClusterId('local', new Uint8Array(6))) }, 0],
    [born, { isTrial: isTrialCluster('dev-cluster') }, 3],
  ]) {
    const { sources } = shardmasterSources({ config: () => config, events, ...more })
    assert.is(Math.round(sources.backup_missing_seconds() / 86_400), days)
  }
})

test('with many groups none has a series of its own, and the spread stays', () => {
  const few = shardmaster(withGroups(64))
  assert.is(samples(few.get('master_group_shards')!).length, 65)
  const many = shardmaster(withGroups(65))
  assert.equal(samples(many.get('master_group_shards')!), [])
  assert.is(samples(many.get('master_shard_spread')!)[0]?.value, 1)
  assert.is(samples(many.get('master_groups')!)[0]?.value, 65)
  assert.is(samples(many.get('master_config_timestamp_seconds')!)[0]?.value, 1_700_000_000.5)
})

test('the members of changed groups have a series each, up to a limit', () => {
  const members = (groups: number, addresses: object) =>
    samples(shardmaster({ ...withGroups(groups), addresses }).get('master_group_members')!)
  const urls = ['http://a:1', '', 'http://c:1']
  assert.equal(
    members(2, { 0: urls, 2: urls, 9: urls }).map(({ labels }) => labels.member),
    ['0/0', '0/2', '2/0', '2/2'],
  )
  const changed = (count: number) => Array.from({ length: count }, () => Array(5).fill(urls[0]))
  assert.is(members(70, { ...changed(64) }).length, 320)
  assert.equal(members(70, { ...changed(65) }), [])
})

test('a shardmaster that knows no configuration says so', () => {
  const none = shardmaster(null)
  assert.is(samples(none.get('master_config_number')!)[0]?.value, -1)
  assert.is(samples(none.get('master_shard_spread')!)[0]?.value, 0)
  assert.equal(samples(none.get('master_group_shards')!), [{ labels: { owner: '0' }, value: 0 }])
})

test('a group without shards has 0, and shards without a group are of owner 0', () => {
  const config = { ...withGroups(2), shards: [0, 0, 1] }
  assert.equal(samples(shardmaster(config).get('master_group_shards')!), [
    { labels: { owner: '0' }, value: 2 },
    { labels: { owner: '1' }, value: 1 },
    { labels: { owner: '2' }, value: 0 },
  ])
  assert.is(samples(shardmaster(config).get('master_shard_spread')!)[0]?.value, 1)
})

test('targets keep the scheme and the path of their URLs', () => {
  const groups = { '4': ['https://kv.example:8443/shardglass/', 'http://[::1]:4211'] }
  const config = { ...withGroups(1), groups }
  const found = targetsOf({
    cluster: 'c',
    shardmasters: () => ['http://sm:1'],
    leavers: () => ({}),
    config: () => config,
  })
  const common = { cluster: 'c', role: 'shardkv', group: '4' }
  assert.equal(found, [
    {
      targets: ['sm:1'],
      labels: {
        ...{ cluster: 'c', role: 'shardmaster', group: '0', replica: '0' },
        ...{ __metrics_path__: '/metrics', __scheme__: 'http' },
      },
    },
    {
      targets: ['kv.example:8443'],
      labels: {
        ...{ ...common, replica: '0' },
        ...{ __metrics_path__: '/shardglass/metrics', __scheme__: 'https' },
      },
    },
    {
      targets: ['[::1]:4211'],
      labels: {
        ...{ ...common, replica: '1' },
        ...{ __metrics_path__: '/metrics', __scheme__: 'http' },
      },
    },
  ])
})

test('targets follow the archive and the dashboard in the services file', () => {
  const folder = mkdtempSync(join(tmpdir(), 'services-'))
  const file = join(folder, 'services.json')
  const services = followServices(file)
  const listed = () =>
    targetsOf({ shardmasters: () => [], leavers: () => ({}), config: () => null, services }).map(
      ({ targets, labels }) => `${labels.role} ${labels.__scheme__} ${targets}`,
    )
  try {
    assert.equal(listed(), [])
    writeFileSync(file, '{"archive": "https://a:4300", "dashboard": "https://a:4400"}')
    assert.equal(listed(), ['archive https a:4300', 'dashboard https a:4400'])
    writeFileSync(file, '{"archive": "https://b:4300", "dashboard": null}')
    assert.equal(listed(), ['archive https b:4300'])
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test.run()
