// Log lines: their two formats, their levels, and the rate limit.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { describe } from '../../../server/process/lifecycle.ts'
import { createLogs, LEVELS, type Level } from '../../../server/process/log.ts'
import { LINES_MAX, LogRateLimit } from '../../../server/process/log-rate-limit.ts'

const test = suite('log')

function written(work: () => void): readonly string[] {
  const lines: string[] = []
  const original = process.stdout.write
  process.stdout.write = (text: string | Uint8Array) => {
    lines.push(String(text))
    return true
  }
  try {
    work()
  } finally {
    process.stdout.write = original
  }
  return lines
}

test('the level and the format come from a flag, or else from the environment', () => {
  const shown = (env: Record<string, string>, ...argv: string[]): string => {
    const { log } = createLogs('n', env, argv)
    const lines = written(() => {
      for (const level of LEVELS) log(level, 'x')
    })
    return lines.map(line => (line.startsWith('{') ? 'j' : 't')).join('')
  }
  assert.is(shown({}), 'ttt')
  assert.is(shown({ SHARDGLASS_LOG_LEVEL: 'error' }), 't')
  assert.is(shown({ SHARDGLASS_LOG_LEVEL: 'error' }, '--log-level', 'debug'), 'tttt')
  assert.is(
    shown({ SHARDGLASS_LOG_LEVEL: '', SHARDGLASS_LOG_FORMAT: 'json' }, '--log-level=warn'),
    'jj',
  )
  assert.is(shown({ SHARDGLASS_LOG_FORMAT: 'json' }, '--log-format', 'text'), 'ttt')
  assert.is(shown({ SHARDGLASS_LOG_FORMAT: 'json' }), 'jjj')
})

/** Ends a line, clears a screen (also in one byte of C1), turns text round, hides in astral tags. */
const EVIL = 'a\r\n\u2028\u001b[2J\u009b2J\u202e\u{e0041}"b'

test('an event is one line without terminal control codes, whatever its values', () => {
  for (const format of ['text', 'json']) {
    const { log } = createLogs('n', {}, ['--log-format', format])
    const lines = written(() =>
      log('info', EVIL, { key: EVIL, level: 'error', long: 'x'.repeat(1e6) }),
    )
    assert.is(lines.length, 1)
    assert.match(lines[0] ?? '', /^[\x20-\x7e…]+\n$/)
    assert.ok((lines[0] ?? '').length < 3_000)
    if (format === 'text') continue
    const { text, key, level } = JSON.parse(lines[0] ?? '')
    assert.equal([text, key, level], [EVIL, EVIL, 'info'])
  }
})

test('a burst of one level is cut and counted, and hides no other', () => {
  let now = 0
  const told: unknown[] = []
  const bound = new LogRateLimit<Level>(
    (...count) => told.push(count),
    () => now,
  )
  const admitted = (level: Level, count: number) =>
    Array.from({ length: count }, () => bound.admits(level)).filter(Boolean).length
  assert.is(admitted('info', 100_000), LINES_MAX)
  assert.is(admitted('error', 3), 3)
  now = 10_000
  assert.is(admitted('info', 5), 5)
  assert.equal(told, [['info', 100_000 - LINES_MAX, 10]])
  now = 20_000
  assert.is(admitted('info', 5), 5)
  assert.is(told.length, 1)
})

test("a worker thread's error is described by its fields", () => {
  assert.is(describe({ code: 'SQLITE_READONLY_DBMOVED' }), "{ code: 'SQLITE_READONLY_DBMOVED' }")
})

test.run()
