import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { RECORDING_GROUPS, RECORDINGS } from '../../../../ops/monitoring/alerts/recording-rules.ts'
import { DASHBOARD_URL } from '../../../../ops/monitoring/generators/dashboard-url.ts'
import { alertsText, recordingsText } from '../../../../ops/monitoring/generators/rules-text.ts'
import { CASES } from '../../../support/observe/alert-cases.ts'
import type { AlertCase, Situation } from '../../../support/observe/alert-series.ts'
import { hasPromtool } from '../../../support/observe/promtool.ts'

const test = suite('alert cases')
const folder = mkdtempSync(join(tmpdir(), 'alerts-'))

test.after(() => rmSync(folder, { recursive: true, force: true }))

/** The recorded series that an expression needs, directly or not. */
function recordedIn(expr: string): string[] {
  const used = RECORDINGS.filter(({ record }) => expr.match(/[\w:]+/g).includes(record))
  return used.flatMap(one => [one.record, ...recordedIn(one.expr)])
}

/** Writes promtool's test file, with no other rules than the alert needs. JSON is YAML too. */
function fileOf({ alert, fires, spares, sparesToo = [], stepSeconds = 5 }: AlertCase): string {
  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, `${alert}-${name}`), text)
    return join(folder, `${alert}-${name}`)
  }
  const rule = ALERTS.find(({ name }) => name === alert)
  const needed = recordedIn(rule.expr)
  const groups = RECORDING_GROUPS.map(group => ({
    ...group,
    recordings: group.recordings.filter(({ record }) => needed.includes(record)),
  }))
  const file = {
    rule_files: [
      write('recording.yml', recordingsText(groups)),
      write('alerts.yml', alertsText([{ name: alert, alerts: [rule] }], DASHBOARD_URL)),
    ],
    evaluation_interval: `${stepSeconds}s`,
    tests: [
      testOf(alert, stepSeconds, { firing: 1, ...fires }),
      ...[spares, sparesToo].flat().map(one => testOf(alert, stepSeconds, { firing: 0, ...one })),
    ],
  }
  return write('cases.json', JSON.stringify(file))
}

function testOf(alert: string, stepSeconds: number, situation: Situation): unknown {
  const { what, series, at, firing } = situation
  const expr = `count(ALERTS{alertname="${alert}", alertstate="firing"}) or vector(0)`
  return {
    name: `${alert}: ${what}`,
    interval: `${stepSeconds}s`,
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
    promql_expr_test: [{ expr, eval_time: at, exp_samples: [{ labels: '{}', value: firing }] }],
  }
}

function run(cases: readonly AlertCase[]) {
  const args = ['test', 'rules', ...cases.map(fileOf)]
  // Each situation gets a new database. Collecting their garbage less eagerly saves 40 % of the CPU time.
  const env = { ...process.env, GOMAXPROCS: '1', GOGC: '400' }
  return spawnSync('promtool', args, { encoding: 'utf8', env })
}

test('every alert has its case', () => {
  assert.equal(CASES.map(({ alert }) => alert).sort(), ALERTS.map(({ name }) => name).sort())
})

if (hasPromtool) {
  test('every alert fires in its case and not in the neighbouring ones', () => {
    const { status, stdout, stderr } = run(CASES)
    assert.is(status, 0, stderr)
    assert.is(stdout.match(/SUCCESS/g).length, CASES.length)
  })

  test('a case that does not hold is reported', () => {
    const [{ alert, fires, spares }] = CASES
    assert.match(run([{ alert, fires: spares, spares: fires }]).stderr, /FAILED.*got: /s)
  })
} else {
  console.log('SKIPPED: alerts in made-up situations: promtool (prometheus) is not installed')
}

test.run()
