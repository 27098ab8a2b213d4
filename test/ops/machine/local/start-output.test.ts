import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { logFileWriter } from '../../../../ops/machine/local/log-file.ts'
import { parseOutput } from '../../../../ops/machine/local/output.ts'

const test = suite('output of npm start')
const NOW = new Date(2026, 0, 2, 3, 4, 5)
const TIME = NOW.toISOString()
const from = (name, text, clock = '3:04:05 AM') =>
  parseOutput(`${clock} ${name}.1   |  ${text}`, NOW)

test('a log line has its name and time once, in any locale', () => {
  const lines = [`${TIME} kv1a warn lost v0.3 |  peer=1/2`, `{"time":"${TIME}","name":"kv1a"}`]
  for (const clock of ['3:04:05\u202fAM', '03:04:05', '3.04.05', 'PG 3.04.05', '٣:٠٤:٠٥ ص']) {
    for (const text of lines) assert.equal(from('kv1a', text, clock), { text, notice: null })
  }
})

test('errors, crashes and findings need attention', () => {
  const cases = [
    ['sm1', `${TIME} sm1 error refuses to start`, 'sm1 error: refuses to start'],
    ['sm1', 'sm1 supervisor: exited with code 70', 'sm1 supervisor: exited with code 70'],
    ['sm1', 'FATAL ERROR: out of memory', 'sm1 FATAL ERROR: out of memory'],
    [
      'dashboard',
      `${TIME} dashboard warn finding: It is down. condition=A`,
      'finding: It is down.',
    ],
    [
      'dashboard',
      `${TIME} dashboard info resolved: It is down. condition=A`,
      'resolved: It is down.',
    ],
  ]
  for (const [name, text, notice] of cases) assert.is(from(name, text).notice, `03:04:05 ${notice}`)
  assert.equal(parseOutput('[FAIL] No Procfile', NOW), {
    text: `${TIME} foreman [FAIL] No Procfile`,
    notice: '03:04:05 foreman [FAIL] No Procfile',
  })
})

test('an orderly start and stop need none', () => {
  const lines = [
    '[WARN] No ENV file found',
    '[WARN] Interrupted by User',
    '[DONE] Killing all processes with signal  SIGINT',
    '3:04:05 AM sm1.1       |  sm1 supervisor: stopped',
    '3:04:05 AM sm1.1       Exited Successfully',
  ]
  for (const line of lines) assert.is(parseOutput(line, NOW).notice, null, line)
})

test('the log file is rotated, and a failure to write it is reported once', () => {
  const folder = mkdtempSync(join(tmpdir(), 'log-'))
  const [file, failures] = [join(folder, 'log'), []]
  const write = logFileWriter(file, error => failures.push(error.code), 4)
  for (const line of 'abcde') write(line)
  const kept = [`${file}.1`, file].map(path => readFileSync(path, 'utf8'))
  rmSync(folder, { recursive: true })
  for (const line of 'fg') write(line)
  assert.equal(kept, ['c\nd\n', 'e\n'])
  assert.equal(failures, ['ENOENT'])
})

test.run()
