// The series that the committed Grafana panels get from made-up samples, according to promtool.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { withNames } from '../../../../ops/monitoring/generators/rules-text.ts'
import { PANELS } from '../../../support/observe/grafana-display.ts'
import { filledIn } from '../../../support/observe/promql.ts'
import { hasPromtool, promtoolFailures } from '../../../support/observe/promtool.ts'

if (!hasPromtool) {
  console.log('SKIPPED: series of Grafana panels: promtool (prometheus) is not installed')
  process.exit(0)
}

const test = suite('series of Grafana panels')
const on = (replica: number, host = `h${replica}`) =>
  `cluster="c", role="shardkv", group="1", replica="${replica}", instance="${host}:4201"`

/** Replica 0 leads and has a stale second target, 1 has died, and 2 has never responded. */
const NODES = {
  [`up{${on(0)}}`]: '1x10',
  [`up{${on(0, 'old')}}`]: '0x10',
  [`up{${on(1)}}`]: '1 0x9',
  [`up{${on(2)}}`]: '0x10',
  [`shardglass_node_info{${on(0)}, name="kv1-a"}`]: '1x10',
  [`shardglass_node_info{${on(1)}, name="kv1-b"}`]: '1 stale',
  [`shardglass_paxos_is_leader{${on(0)}}`]: '1x10',
  [`shardglass_paxos_has_leader{${on(0)}}`]: '1x10',
}

/** One series of the leader for each entry of `values`, numbered by `label`. */
function numbered(metric: string, label: string, values: readonly string[]) {
  return Object.fromEntries(
    values.map((one, at) => [`shardglass_${metric}{${on(0)}, ${label}="${at}"}`, one]),
  )
}

/** `expected`: the value of the panel's first query after ten minutes, by `label`. */
function expectSeries({ title, label, series = {}, machine = '.*' }, expected): void {
  const [{ expr }] = PANELS.find(one => one.title === title).targets
  const filled = filledIn(expr, { cluster: 'c', machine, __rate_interval: '2m', __interval: '1m' })
  const exp_samples = Object.entries(expected).map(([text, value]) => ({
    labels: text === '' ? '{}' : `{${label}="${text}"}`,
    value,
  }))
  const checks = [{ expr: `sum by (${label}) (${filled})`, eval_time: '10m', exp_samples }]
  assert.is(promtoolFailures({ series: { ...NODES, ...series }, stepSeconds: 60, checks }), '')
}

test('a dead replica keeps its name, and one without a name keeps its series', () => {
  const leaders = { title: 'Leader by replica', label: 'name' }
  expectSeries(leaders, { 'kv1-a': 1, 'kv1-b': -2, 'shardkv h2:4201': -2 })
  expectSeries({ ...leaders, machine: 'h1' }, { 'kv1-b': -2 })
  const series = numbered('paxos_peer_lag_slots', 'peer', ['0x10', '5x10', '6x10', '7x10'])
  expectSeries(
    { title: 'Replication lag', label: 'peer_name', series },
    { 'kv1-a': 0, 'kv1-b': 5, 'shardkv h2:4201': 6, '1/3': 7 },
  )
})

test('only a shard without exactly one owner has a row of its own', () => {
  const values = Array(11).fill('1x10').with(2, '0x10').with(10, '0x10')
  const series = numbered('shard_serving', 'shard', values)
  expectSeries(
    { title: 'Groups serving each shard', label: 'row', series },
    { 'all served shards': 1, 'shard 002': 0, 'shard 010': 0 },
  )
})

test('the hottest shards are those of the whole time range', () => {
  const steady = Array(10).fill('600+60x10')
  const series = numbered('shard_operations_total', 'shard', [...steady, '0x9 240'])
  expectSeries(
    { title: 'Hottest shards', label: 'shard', series },
    steady.map(() => 1),
  )
})

test('the table of alerts says what each alert concerns', () => {
  const subjects = ['machine="m2"', 'token="shop"', 'backup_job="nightly"'].map(
    one => `cluster="c", ${one}`,
  )
  const firing = 'alertname="ShardglassAny", alertstate="firing", severity="warning"'
  const series = Object.fromEntries(
    [...subjects, on(1)].map(one => [`ALERTS{${firing}, ${one}}`, '1x10']),
  )
  const expected = { machine: 'm2', token: 'shop', backup_job: 'nightly', name: 'kv1-b' }
  const [{ expr }] = PANELS.find(({ title }) => title === 'Firing alerts').targets
  const check = {
    expr: `sum by (${Object.keys(expected)}) (${filledIn(expr, { cluster: 'c' })})`,
    eval_time: '10m',
    exp_samples: Object.entries(expected).map(([label, text]) => ({
      labels: `{${label}="${text}"}`,
      value: 2,
    })),
  }
  assert.is(
    promtoolFailures({ series: { ...NODES, ...series }, stepSeconds: 60, checks: [check] }),
    '',
  )
})

test('two archives give one series for each legend, and each violation counts once', () => {
  const ofBoth = (metric: string, label: string, values: readonly number[]) =>
    values.map((value, at) => [
      `shardglass_${metric}{cluster="c", role="archive", instance="h${at}:4300", ${label}}`,
      `${value}x10`,
    ])
  const series = Object.fromEntries([
    ...ofBoth('archive_class_reach_seconds', 'class="rare"', [60, 90]),
    ...ofBoth('audit_open_violations', 'check="quorum"', [1, 1]),
  ])
  expectSeries({ title: 'How far back traces reach', label: 'class', series }, { rare: 90 })
  expectSeries({ title: 'Open audit violations', label: 'check', series }, { quorum: 1 })
  expectSeries({ title: 'Audit violations', label: 'none', series }, { '': 1 })
})

test('an alert calls a process and a group by their names', () => {
  const group = '{{ $labels.role }} {{ $labels.group }}'
  const other = (role: string) =>
    `cluster="c", role="${role}", group="0", replica="0", instance="h:1"`
  const leads = `shardglass_paxos_is_leader{${on(0)}}`
  const cases = [
    [`up{${on(0)}}`, `${group}-{{ $labels.replica }}`, 'Group 1: kv1-a'],
    [`up{${on(1)}}`, `${group}-{{ $labels.replica }}`, 'Group 1: kv1-b'],
    [`up{${on(2)}}`, `${group}-{{ $labels.replica }}`, 'Group 1: replica 2'],
    [`lag{${on(0)}, peer="1"}`, `${group}-{{ $labels.peer }}`, 'Group 1: kv1-b'],
    [`up{${other('archive')}}`, `${group}-{{ $labels.replica }}`, 'The archive at h:1'],
    [
      `up{${other('shardmaster')}}`,
      `${group}-{{ $labels.replica }}`,
      'The shardmasters: replica 0',
    ],
    [`up{${other('shardmaster')}}`, group, 'The shardmaster group'],
    [leads, group, 'Group 1'],
  ]
  const rules = cases.map(([expr, template], at) => ({
    alert: `A${at}`,
    expr,
    annotations: { summary: withNames(template) },
  }))
  const alerts = cases.map(([expr, , summary], at) => {
    const exp_labels = Object.fromEntries([...expr.matchAll(/(\w+)="(.*?)"/g)].map(m => m.slice(1)))
    const exp_alerts = [{ exp_labels, exp_annotations: { summary } }]
    return { alertname: `A${at}`, eval_time: '10m', exp_alerts }
  })
  const series = { ...Object.fromEntries(cases.map(([expr]) => [expr, '1x10'])), ...NODES }
  const file = JSON.stringify({ groups: [{ name: 'names', rules }] })
  assert.is(promtoolFailures({ series, stepSeconds: 60, rules: [file], checks: [], alerts }), '')
})

test.run()
