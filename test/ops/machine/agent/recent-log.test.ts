import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RecentLog } from '../../../../ops/machine/agent/recent-log.ts'
import { newToken } from '../../../../server/http/gate/auth.ts'
import { createLogs } from '../../../../server/process/log.ts'

const test = suite("an agent's recent log")

function rig(format = 'text') {
  const clock = { now: 1_000 }
  const recent = new RecentLog(() => clock.now)
  const output = { write: text => recent.onOutput(text.trimEnd()) }
  const { always: log } = createLogs('kv1-m2', { SHARDGLASS_LOG_FORMAT: format }, [], output)
  const lines = (cursor = '') =>
    recent.after(cursor).lines.map(one => `${one.count} ${one.source} ${one.level} ${one.text}`)
  return { clock, recent, log, lines }
}

for (const format of ['text', 'json']) {
  test(`warnings and errors in ${format} are kept, and like ones counted`, () => {
    const { log, lines } = rig(format)
    log('info', 'elected leader')
    for (const ms of [900, 1200]) log('warn', 'the disk is slow', { event: 'slow', ms })
    for (const peer of ['1/0', '1/2']) log('error', 'rejected a node', { peer })
    assert.equal(lines(), [
      '2 kv1-m2 warn the disk is slow ms=900',
      '1 kv1-m2 error rejected a node peer=1/0',
      '1 kv1-m2 error rejected a node peer=1/2',
    ])
  })
}

test('other output is left out, and what an error quotes is masked', () => {
  const { recent, log, lines } = rig()
  recent.onOutput('2027-01-04T03:00:00.000Z host0 Error: confidential')
  recent.onOutput('{"time":"x","name":"kv1","level":"warn","text":"confiden')
  recent.onOutput(
    '2027-01-04T03:00:00.000Z host0 FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory',
  )
  log('error', 'failed', { error: 'Unexpected token, "confidential" is not valid JSON' })
  log('error', 'cut', { error: `"${'confidential '.repeat(50)}"` })
  log('warn', 'export failed', { to: 'https://u:confidential@otel/v1?key=confidential' })
  log('warn', 'refused', { reason: newToken() })
  assert.equal(lines(), [
    '1 host0 error ran out of memory',
    '1 kv1-m2 error failed error=Unexpected token, …',
    '1 kv1-m2 error cut error=…',
    '1 kv1-m2 warn export failed to=https://…@otel/v1?…',
    '1 kv1-m2 warn refused reason=…',
  ])
})

test('a cursor leaves out what was read, unless the agent has restarted', () => {
  const { clock, recent, log, lines } = rig()
  log('warn', 'one')
  const { cursor } = recent.after('')
  assert.equal(lines(cursor), [])
  clock.now += 3_600_000
  log('warn', 'one')
  assert.equal(lines(cursor), ['1 kv1-m2 warn one'])
  const restarted = rig()
  restarted.log('warn', 'two')
  assert.equal(restarted.lines(cursor), ['1 kv1-m2 warn two'])
})

test("a flood of warnings displaces no error, and no line of the agent's", () => {
  const { recent, log, lines } = rig()
  log('error', 'the disk is full')
  recent.tap(() => {})('warn', 'a process exited')
  for (let client = 0; client < 1_000; client++) log('warn', 'refusing', { client: `c${client}` })
  assert.is(lines().length, 100)
  assert.equal(lines().slice(0, 2), [
    '1 kv1-m2 error the disk is full',
    '1 agent warn a process exited',
  ])
})

test.run()
