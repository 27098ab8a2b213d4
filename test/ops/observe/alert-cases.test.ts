import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { AlertGroup } from '../../../ops/observe/alert.ts'
import { ALERT_GROUPS, ALERTS } from '../../../ops/observe/alert-rules.ts'
import { DASHBOARD_URL } from '../../../ops/observe/dashboard-url.ts'
import { RECORDING_GROUPS } from '../../../ops/observe/recording-rules.ts'
import { alertsText, recordingsText } from '../../../ops/observe/rules-text.ts'
import { CASES } from '../../support/observe/alert-cases.ts'
import type { AlertCase, Situation } from '../../support/observe/alert-series.ts'

const test = suite('alert cases')
const folder = mkdtempSync(join(tmpdir(), 'alerts-'))
const hasPromtool = spawnSync('promtool', ['--version']).status === 0

test.after(() => rmSync(folder, { recursive: true, force: true }))

/** promtool's test file, as JSON, which is YAML too. */
function fileOf(cases: readonly AlertCase[], rules: readonly string[], stepSeconds: number) {
  return {
    rule_files: rules,
    evaluation_interval: `${stepSeconds}s`,
    tests: cases.flatMap(({ alert, fires, spares, sparesToo }) => [
      testOf(alert, stepSeconds, { firing: 1, ...fires }),
      ...[spares, sparesToo]
        .flat()
        .filter(one => one !== undefined)
        .map(one => testOf(alert, stepSeconds, { firing: 0, ...one })),
    ]),
  }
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

/** The cases of one group of rules, with no other rules than theirs. */
function run(group: AlertGroup, cases: readonly AlertCase[], stepSeconds: number) {
  const place = (name: string): string => join(folder, `${group.name}-${stepSeconds}-${name}`)
  const asksRecorded = group.alerts.some(({ expr }) => /\w:shardglass_/.test(expr))
  const recordings = asksRecorded ? RECORDING_GROUPS : []
  writeFileSync(place('recording.yml'), recordingsText(recordings))
  writeFileSync(place('alerts.yml'), alertsText([group], DASHBOARD_URL))
  const rules = ['recording.yml', 'alerts.yml'].map(place)
  writeFileSync(place('cases.json'), JSON.stringify(fileOf(cases, rules, stepSeconds)))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', place('cases.json')], {
    encoding: 'utf8',
  })
  return { ok: status === 0, output: stdout + stderr }
}

test('every alert has its case', () => {
  assert.equal(CASES.map(({ alert }) => alert).sort(), ALERTS.map(({ name }) => name).sort())
})

if (hasPromtool) {
  for (const one of CASES) {
    test(`${one.alert} fires in its case and not in the neighbouring one`, () => {
      const group = ALERT_GROUPS.find(({ alerts }) => alerts.some(({ name }) => name === one.alert))
      assert.ok(group)
      const { ok, output } = run(group, [one], one.stepSeconds ?? 5)
      assert.ok(ok, output)
    })
  }

  test('a case that does not hold is reported', () => {
    const [first] = CASES
    const swapped = { alert: first!.alert, fires: first!.spares, spares: first!.fires }
    const group = ALERT_GROUPS.find(({ alerts }) =>
      alerts.some(({ name }) => name === first!.alert),
    )
    assert.not(run(group!, [swapped], 5).ok)
  })
} else {
  console.log('SKIPPED: alerts in made-up situations: promtool (prometheus) is not installed')
}

test.run()
