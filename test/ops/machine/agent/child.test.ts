import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Child, restartDelayMs } from '../../../../ops/machine/agent/child.ts'
import { until } from '../../../support/until.ts'

const test = suite("an agent's child")

function start(command: readonly string[]) {
  const [lines, logged] = [[], []]
  const child = new Child({
    ...{ name: 'kv1', command: () => command, cwd: '.', env: process.env, onExit: () => {} },
    log: (level, text, fields) => logged.push({ level, text, ...fields }),
    print: line => lines.push(line),
  })
  return { child, lines, logged }
}

test('a process that fails is restarted and counted, and its output gets its name', async () => {
  const line = '2026-01-01T00:00:00.000Z kv1-a info serving'
  const { child, lines } = start(['sh', '-c', `echo ${line}; echo trouble; exit 70`])
  await until('two exits', () => child.exits.uncleanExits >= 2)
  await child.stop()
  assert.is(lines[0], line)
  assert.match(lines[1], /^\S+Z kv1 trouble$/)
})

test('a child answers over IPC once it offers to, and with null when it is frozen or stops', async () => {
  const program = `
    import { answerAgent } from './server/process/inquiry.ts'
    let asked = 0
    const answers = answerAgent(() => ({ asked: ++asked }))
    process.on('SIGHUP', () => console.log(answers.stop()))
    setInterval(() => {}, 60_000)`
  const flags = ['--import', 'tsx', '--input-type=module', '--eval']
  const { child, lines } = start([process.execPath, ...flags, program])
  const { inquiry } = child
  try {
    assert.not(inquiry.isOffered)
    await until('the offer', () => inquiry.isOffered, 60_000)
    assert.equal(await inquiry.ask(60_000), { asked: 1 })
    child.process.kill('SIGSTOP')
    for (let round = 0; round < 3; round++) assert.is(await inquiry.ask(1), null)
    assert.ok(inquiry.isOverdue)
    child.process.kill('SIGCONT')
    assert.equal(await inquiry.ask(60_000), { asked: 2 })
    assert.not(inquiry.isOverdue)
    assert.equal(await inquiry.ask(60_000), { asked: 3 })
    child.reload()
    await until('the end of its answers', () => lines.length > 0, 60_000)
    assert.is(await inquiry.ask(60_000), null)
  } finally {
    await child.stop()
  }
})

test('a program that does not exist counts as a failure', async () => {
  const { child } = start(['/nonexistent/program'])
  await until('two exits', () => child.exits.uncleanExits >= 2)
  await child.stop()
  assert.not(child.exits.isRunning)
})

test('a refusal to start is reported with its reason, and retried ever more rarely', async () => {
  const { child, logged } = start(['sh', '-c', 'echo the port is in use; exit 78'])
  await until('an exit', () => child.exits.uncleanExits > 0)
  await child.stop()
  const { text, lastLine } = logged.find(({ level }) => level === 'error')
  assert.equal([text, lastLine], ['a process refuses to start', 'the port is in use'])
  assert.equal(
    [0, 1, 2, 3, 99].map(exits => restartDelayMs(78, exits) / 1000),
    [2, 5, 15, 60, 60],
  )
  assert.is(restartDelayMs(75, 99), 10_000)
})

test('the last line of a failed process names its obstacle, and a port in use is no crash', async () => {
  const cases = [
    ['listen EADDRINUSE: address already in use', 75, 'port', false],
    ['EIO: i/o error, fdatasync', 70, 'io', true],
    ['data is on a read-only file system', 75, 'read-only', true],
    ['a slot is decided once', 70, null, true],
    ['error exiting to restart on purpose', 70, null, false],
    ['an earlier warning about EIO', 137, null, true],
  ]
  for (const [line, code, ...expected] of cases) {
    const { child, logged } = start(['sh', '-c', `echo '${line}'; exit ${code}`])
    await until('an exit', () => logged.length > 1)
    await child.stop()
    assert.equal([child.exits.obstacle, child.exits.uncleanExits > 0], expected, line)
  }
})

test('SIGHUP is passed on, and a stop outlasts a process that ignores SIGTERM', async () => {
  const script = `process.on('SIGTERM', () => {}).on('SIGHUP', () => console.log('reloaded'))
    console.log('ready'); setTimeout(() => {}, 600_000)`
  const { child, lines, logged } = start([process.execPath, '-e', script])
  try {
    await until('it is ready', () => lines.length === 1)
    child.reload()
    await until('it has reloaded', () => lines[1]?.endsWith('reloaded'))
  } finally {
    await child.stop()
  }
  assert.throws(() => process.kill(logged[0].pid, 0), /ESRCH/)
  assert.is(child.exits.uncleanExits, 0)
})

test.run()
