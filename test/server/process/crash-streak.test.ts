import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import {
  crashCount,
  markInUse,
  NO_CRASHES,
  withCrash,
} from '../../../server/process/crash-streak.ts'
import { PlannedRestart } from '../../../server/process/planned-restart.ts'
import { NodeRun } from '../../../server/runtime/node-run.ts'

const test = suite('the count of recent crashes')
const folder = mkdtempSync(join(tmpdir(), 'crashes-'))
const MODULE = new URL('../../../server/process/crash-streak.ts', import.meta.url)

test.after(() => rmSync(folder, { recursive: true }))

/** Runs a process that ends with the given statement, and returns the count that it saw. */
function run(end: string, dir = folder): string {
  const script = `import { writeSync } from 'node:fs'
    import { recentCrashes, trackCrashes } from '${MODULE}'
    trackCrashes(${JSON.stringify(dir)}, () => {})
    writeSync(1, String(recentCrashes()))
    ${end}`
  const args = ['--import', 'tsx', '--input-type=module', '-e', script]
  return spawnSync(process.execPath, args, { encoding: 'utf8' }).stdout
}

test('kills and fatal errors count, and clean exits do not', () => {
  const ends = [
    'process.exit(0)',
    "process.kill(process.pid, 'SIGKILL')",
    'process.exit(70)',
    '',
    '',
  ]
  assert.deepEqual(
    ends.map(end => run(end)),
    ['0', '0', '1', '2', '2'],
  )
})

test('a planned restart does not count, unless its run had already failed', () => {
  const dir = mkdtempSync(join(folder, 'planned-'))
  const countBefore = (...errors: Error[]): number => {
    const mark = markInUse(dir, () => {})
    const node = new NodeRun({}, () => void node.abort())
    node.clearCrashMark = mark.clear
    for (const error of errors) node.onFatal(error)
    return mark.streak.count
  }
  const planned = new PlannedRestart('a recovery')
  const fault = new Error('a bug')
  assert.deepEqual(
    [countBefore(planned), countBefore(fault), countBefore(fault, planned), countBefore()],
    [0, 0, 1, 2],
  )
})

test('a torn or unwritable file stops no process', () => {
  writeFileSync(join(folder, 'crashes.json'), '{"cou')
  assert.deepEqual([run(''), run('', join(folder, 'missing'))], ['0', '0'])
})

test('a streak ends after 15 minutes without a crash', () => {
  const streak = [10, 20, 30].reduce((before, at) => withCrash(before, at * 60_000), NO_CRASHES)
  assert.deepEqual(
    [44, 45].map(at => crashCount(streak, at * 60_000)),
    [3, 0],
  )
  assert.equal(withCrash(streak, 50 * 60_000).count, 1)
})

test.run()
