// What must hold for every alert and recording rule: it leaves out no operation, code or role by accident,
// and it does not count the samples of dead targets.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALERT_GROUPS, ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { RECORDING_GROUPS, RECORDINGS } from '../../../../ops/monitoring/alerts/recording-rules.ts'
import { DASHBOARD_URL } from '../../../../ops/monitoring/generators/dashboard-url.ts'
import { alertsText, recordingsText } from '../../../../ops/monitoring/generators/rules-text.ts'
import { Engine } from '../../../../ops/monitoring/promql/engine.ts'
import { durationOf } from '../../../../server/base/duration.ts'
import { classOf, ENDINGS } from '../../../../server/http/clients/endings.ts'
import { PROBLEM_CODES, problem, problemResponse } from '../../../../server/http/gate/problem.ts'
import { CATALOG } from '../../../../server/telemetry/metrics/metric-catalog.ts'
import { CASES } from '../../../support/observe/alert-cases.ts'
import { afterRepair } from '../../../support/observe/alert-cases-groups.ts'
import { of } from '../../../support/observe/alert-series.ts'
import {
  expand,
  hasPromtool,
  promtoolFailures,
  snapshotsOf,
} from '../../../support/observe/promtool.ts'

const test = suite('every rule')
const RULES = [...ALERTS, ...RECORDINGS]
const valuesOf = (metric: string, label: string) =>
  CATALOG.find(({ name }) => name === `shardglass_${metric}`).labels[label]
const isServerError = (code: string) => problemResponse(problem(code, '')).status >= 500

const ROLES = ['shardmaster', 'shardkv', 'archive', 'dashboard']
const NOT_REPLICAS = { all: ROLES, omitted: ['archive', 'dashboard'] }

/** Each label that a rule matches against a list of values: all its values, and those omitted on purpose. */
const LISTS = {
  'up role': NOT_REPLICAS,
  'shardglass_build_info role': NOT_REPLICAS,
  'process_start_time_seconds role': { all: ROLES, omitted: [] },
  'process_open_fds role': { all: ROLES, omitted: [] },
  'shardglass_trace_spans_total result': {
    all: valuesOf('trace_spans_total', 'result'),
    omitted: ['exported', 'thinned'],
  },
  'shardglass_client_recent_failures cause': {
    all: Object.keys(ENDINGS),
    // A rule lists each of its classes whole.
    omittedBy: (listed: string[]) =>
      Object.keys(ENDINGS).filter(ending => !listed.map(classOf).includes(classOf(ending))),
  },
  'shardglass_requests_total code': {
    all: PROBLEM_CODES.filter(isServerError),
    // Contention between clients, a restore (which has its own alert), and a refused defragmentation.
    omitted: ['key-locked', 'given-up', 'restoring', 'no-room'],
  },
}

test('a list of label values in a rule omits only what it is meant to', () => {
  const seen = new Set()
  for (const { name, record, expr } of RULES) {
    for (const [, metric, matchers] of expr.matchAll(/([\w:]+)\{(.*?)\}/g)) {
      for (const [, label, pattern] of matchers.matchAll(/(\w+)=~"(.*?)"/g)) {
        const list = LISTS[`${metric} ${label}`]
        assert.ok(list, `${name ?? record} lists values of ${label}: use !~, or add a row`)
        const omitted = list.all.filter(value => !new RegExp(`^(?:${pattern})$`).test(value))
        assert.equal(omitted, list.omitted ?? list.omittedBy(pattern.split('|')), name ?? record)
        seen.add(`${metric} ${label}`)
      }
    }
  }
  assert.equal([...seen].sort(), Object.keys(LISTS).sort())
})

/** The series that the alert has after ten minutes of these samples. */
function resultOf(alert: string, series: Record<string, string>) {
  const engine = new Engine(new Map(RECORDINGS.map(({ record, expr }) => [record, expr])))
  const query = engine.compile(ALERTS.find(({ name }) => name === alert).expr)
  return snapshotsOf(series, 60, 600).map(query).at(-1)
}

test('every timed operation raises SlowRequests when it takes 3 s', () => {
  const ops = valuesOf('request_duration_seconds', 'op')
  const counts = { 2.048: '0x10', 4.096: '0+60x10', '+Inf': '0+60x10' }
  const series = ops.flatMap(op =>
    Object.entries(counts).map(([le, values]) => [
      of('request_duration_seconds_bucket', {}, `op="${op}", le="${le}"`),
      values,
    ]),
  )
  const slow = resultOf('ShardglassSlowRequests', Object.fromEntries(series))
  assert.ok(ops.includes('atomic'))
  assert.equal(slow.map(({ labels }) => labels.op).sort(), [...ops].sort())
})

test('failures of every operation burn the error budget', () => {
  for (const op of valuesOf('requests_total', 'op').filter(one => one !== 'other')) {
    const series = { [of('requests_total', {}, `op="${op}", code="timeout"`)]: '0+60x10' }
    assert.is(resultOf('ShardglassErrorBudgetBurnsFast', series).length, 1, op)
  }
})

test('after a repair, a member that is down is reported, and the replaced replica is not', () => {
  const ups = [1, 1, 0, 0].map((up, replica) => [of('up', { replica }), `${up}x10`])
  const down = resultOf('ShardglassReplicaDown', afterRepair(Object.fromEntries(ups)))
  assert.equal(
    down.map(({ labels }) => labels.replica),
    ['3'],
  )
})

const STEP_SECONDS = 30

/**
 * The situation's last two scrapes, after which all its targets die. A running Prometheus marks their
 * series as stale; one that restarts does not.
 */
function dying({ series, at }, stepSeconds: number, cluster: string, end: string) {
  const last = durationOf(at) / 1e6 / stepSeconds
  const entries = Object.entries(series).map(([name, notation]) => {
    const values = expand(notation)
    const scrapes = [last - 1, last]
      .map(step => values[Math.floor(step)] ?? values.at(-1))
      .join(' ')
    return [name.replace('cluster="c"', `cluster="${cluster}"`), scrapes]
  })
  const upOf = (name: string) =>
    `up{${name.match(/\b(cluster|role|group|replica|instance)=".*?"/g)}}`
  const ups = entries.filter(([name]) => name.startsWith('up{'))
  return [
    ...entries.map(([name]) => [upOf(name), '1 1 0 0']),
    ...ups.map(([name, scrapes]) => [upOf(name), `${scrapes} 0 0`]),
    ...entries.filter(one => !ups.includes(one)).map(([name, scrapes]) => [name, scrapes + end]),
  ]
}

if (hasPromtool) {
  test('targets that die while Prometheus restarts give the same results as those that it sees die', () => {
    const series = CASES.flatMap(({ alert, stepSeconds = 5, fires, spares, sparesToo = [] }) =>
      [fires, spares, sparesToo]
        .flat()
        .flatMap((situation, index) => [
          ...dying(situation, stepSeconds, `${alert} ${index} running`, ' stale'),
          ...dying(situation, stepSeconds, `${alert} ${index} restarted`, ''),
        ]),
    )
    const differences = (metric: string): string => {
      const [running, restarted] = ['running', 'restarted'].map(
        mode =>
          `label_replace(${metric}{cluster=~".* ${mode}"}, "cluster", "$1", "cluster", "(.*) .*")`,
      )
      const unmatched = `(${restarted} unless ${running}) or (${running} unless ${restarted})`
      return `${unmatched} or abs(${running} - ${restarted}) > 1e-9`
    }
    const check = (expr: string, samples = []) => ({ expr, eval_time: '90s', exp_samples: samples })
    const checks = [
      check('count(ALERTS{cluster=~".* restarted"}) > bool 100', [{ labels: '{}', value: 1 }]),
      ...['ALERTS', ...RECORDINGS.map(({ record }) => record)].map(name =>
        check(differences(name)),
      ),
    ]
    const rules = [recordingsText(RECORDING_GROUPS), alertsText(ALERT_GROUPS, DASHBOARD_URL)]
    const run = { series: Object.fromEntries(series), stepSeconds: STEP_SECONDS, rules, checks }
    assert.is(promtoolFailures(run), '')
  })
} else {
  console.log('SKIPPED: samples of dead targets: promtool (prometheus) is not installed')
}

test.run()
