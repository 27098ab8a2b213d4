// Made-up series in promtool's notation, for promtool itself and for the in-process evaluator.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Snapshot } from '../../../ops/monitoring/promql/engine.ts'

export const hasPromtool = spawnSync('promtool', ['--version']).status === 0

/** `0+5x2` is 0, 5, 10. Null: no sample. */
export function expand(notation: string): (number | null)[] {
  return notation.split(' ').flatMap(part => {
    if (/^(_|stale)/.test(part)) return Array(Number(part.split('x')[1] ?? 1)).fill(null)
    const [, first, step = 0, count = 0] = /^(-?[\d.]+)([+-][\d.]+)?(?:x(\d+))?$/.exec(part)
    return Array.from({ length: Number(count) + 1 }, (_, index) => Number(first) + index * step)
  })
}

/** One for each step from 0 to `endSeconds`. A series stays at its last value, as within Prometheus's lookback. */
export function snapshotsOf(
  series: Readonly<Record<string, string>>,
  stepSeconds: number,
  endSeconds: number,
): Snapshot[] {
  const inputs = Object.entries(series).map(([text, values]) => {
    const labels = Object.fromEntries([...text.matchAll(/(\w+)="(.*?)"/g)].map(m => m.slice(1)))
    return { name: text.split('{')[0], labels, values: expand(values) }
  })
  return Array.from({ length: Math.floor(endSeconds / stepSeconds) + 1 }, (_, step) => {
    const metrics = new Map(inputs.map(({ name }) => [name, []]))
    for (const { name, labels, values } of inputs) {
      const value = values[Math.min(step, values.length - 1)]
      if (value !== null) metrics.get(name).push({ labels, value })
    }
    return { at: step * stepSeconds * 1000, metrics }
  })
}

type Run = {
  readonly series: Readonly<Record<string, string>>
  readonly stepSeconds: number
  /** The texts of rule files. */
  readonly rules?: readonly string[]
  /** Entries of `promql_expr_test`. */
  readonly checks: readonly unknown[]
  /** Entries of `alert_rule_test`. */
  readonly alerts?: readonly unknown[]
}

/** What promtool reports; '' if every check holds. */
export function promtoolFailures({
  series,
  stepSeconds,
  rules = [],
  checks,
  alerts = [],
}: Run): string {
  const folder = mkdtempSync(join(tmpdir(), 'promtool-'))
  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  try {
    const interval = `${stepSeconds}s`
    const input = Object.entries(series).map(([name, values]) => ({ series: name, values }))
    const file = JSON.stringify({
      rule_files: rules.map((text, index) => write(`${index}.yml`, text)),
      evaluation_interval: interval,
      tests: [{ interval, input_series: input, promql_expr_test: checks, alert_rule_test: alerts }],
    })
    const args = ['test', 'rules', write('test.json', file)]
    const { status, stdout, stderr } = spawnSync('promtool', args, { encoding: 'utf8' })
    return status === 0 ? '' : `exit code ${status}: ${stdout}${stderr}`
  } finally {
    rmSync(folder, { recursive: true })
  }
}
