// Time is virtual: the tests call the ticks themselves.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Child } from '../../../../ops/machine/agent/child.ts'
import { parseLifeSign, parseOutput } from '../../../../ops/machine/local/output.ts'
import { sampleFromPs, sampleProcess } from '../../../../ops/machine/local/process-sample.ts'
import { ProcfileWatchdog } from '../../../../ops/machine/local/procfile-watchdog.ts'
import { WATCHDOG_TICK_MS, Watchdog } from '../../../../ops/machine/local/watchdog.ts'
import { HEARTBEAT_EVERY_MS, lifeSignIn } from '../../../../server/process/heartbeat.ts'
import { SERVICES } from '../../../../server/shardmaster/fleet/registry.ts'
import { until } from '../../../support/until.ts'

const test = suite('watchdog')
const TICK_S = WATCHDOG_TICK_MS / 1_000
const TWO_MINUTES = 120 / TICK_S
const HOUR = 3_600 / TICK_S

/** `at(seconds)` gives the process's state, its share of a core, and whether a heartbeat came. */
function verdict(at, { ticks = HOUR, hasLoaded = true, isStateless = false } = {}) {
  let sample = { cpuMs: 500_000 }
  const watchdog = new Watchdog(() => sample, isStateless)
  if (hasLoaded) watchdog.onHeartbeat()
  for (let tick = 1; tick <= ticks; tick++) {
    const [state, share, hasBeaten] = at(tick * TICK_S)
    sample = { state, cpuMs: sample.cpuMs + share * WATCHDOG_TICK_MS }
    if (hasBeaten) watchdog.onHeartbeat()
    const reason = watchdog.tick()
    if (reason !== null) return reason
  }
  return 'left alone'
}

const HUNG = [
  ['is stopped', () => ['stopped', 0], /for 80 s: it is stopped by a signal/],
  ['is stopped while it loads', () => ['stopped', 0], /stopped/, { hasLoaded: false }],
  ['is deadlocked', () => ['sleeping', 0], /for 80 s: it is blocked/],
  ['loops', () => ['working', 1], /for 80 s: it is in an endless loop, and has used 60 s/],
  ['loops on an eighth of a core', () => ['working', 1 / 8], /endless loop/],
  ['is stopped during a write', s => [s < 30 ? 'working' : 'stopped', 0], /stopped/],
]

test('a process without state is killed sooner if it is idle, but not if it computes', () => {
  const isStateless = true
  for (const state of ['stopped', 'sleeping'])
    assert.match(
      verdict(() => [state, 0], { isStateless }),
      /for 25 s/,
    )
  for (const share of [0, 1])
    assert.is(
      verdict(s => ['working', share, s % 60 === 0], { isStateless }),
      'left alone',
    )
})

for (const [what, at, reason, options] of HUNG) {
  test(`a process that ${what} is killed within two minutes`, () => {
    assert.match(verdict(at, { ...options, ticks: TWO_MINUTES - 1 }), reason)
  })
}

const ALIVE = [
  ['is idle', s => ['sleeping', 0, s % 15 === 0]],
  ['is saturated', s => ['working', 1, s % 15 === 0]],
  ['needs 9 s of CPU for each turn, on 3 % of a core', s => ['working', 0.03, s % 300 === 0]],
  ['is throttled by SIGSTOP and SIGCONT', s => ['stopped', 0.01, s % 600 === 0]],
  ['gets no CPU at all', () => ['working', 0]],
  ['replays its log from a slow disk', s => ['working', 0.01, s % 300 === 0]],
  ['is paused for 70 s again and again', s => ['stopped', 0, s % 70 === 0]],
  ['computes for a minute at a time', s => ['working', 1, s % 60 === 0]],
  ['takes long to load', () => ['working', 1], { hasLoaded: false }],
  ['is of a release without heartbeats', () => ['sleeping', 0], { hasLoaded: false }],
]

for (const [what, at, options] of ALIVE) {
  test(`a process that ${what} is left alone`, () => {
    assert.is(verdict(at, options), 'left alone')
  })
}

test('a process whose heartbeats arrive is never examined', () => {
  const watchdog = new Watchdog(() => assert.unreachable('examined'))
  // The process's timer may be two seconds late.
  const ticksPerBeat = Math.ceil((HEARTBEAT_EVERY_MS + 2_000) / WATCHDOG_TICK_MS)
  for (let tick = 0; tick < HOUR; tick++) {
    if (tick % ticksPerBeat === 0) watchdog.onHeartbeat()
    assert.is(watchdog.tick(), null)
  }
})

async function freeze(pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  await until('it has stopped', () => sampleProcess(pid)?.state === 'stopped')
}

function repeat(count: number, tick: () => void): void {
  for (let done = 0; done < count; done++) tick()
}

test('/proc and ps describe a process alike, and know none that is gone', async () => {
  const child = spawn('sleep', ['600'], { detached: true })
  try {
    await freeze(child.pid)
    for (const sample of [sampleProcess, sampleFromPs]) {
      const { cpuMs, ...rest } = sample(child.pid)
      assert.equal(rest, { state: 'stopped', parent: process.pid, group: child.pid })
      assert.ok(cpuMs < 1_000, `${cpuMs}`)
    }
  } finally {
    child.kill('SIGKILL')
  }
  await once(child, 'exit')
  assert.equal([sampleProcess(child.pid), sampleFromPs(child.pid)], [null, null])
  const { state, cpuMs } = sampleProcess(process.pid)
  const { user, system } = process.cpuUsage()
  assert.ok(state === 'working' && cpuMs > 0 && cpuMs < (user + system) / 1_000 + 50, `${cpuMs}`)
})

const BEATS_ONCE = 'echo shardglass-heartbeat $$; echo up; exec sleep 600'

function agentChild(env = {}) {
  const [lines, logged] = [[], []]
  const child = new Child({
    ...{ name: 'host0', command: () => ['sh', '-c', BEATS_ONCE], cwd: '.', onExit() {} },
    env: { ...process.env, ...env },
    log: (_, text, fields) => logged.push({ text, ...fields }),
    print: line => lines.push(line.split(' ').at(-1)),
  })
  return { child, lines, logged }
}

test('an agent replaces a blocked child, says why and counts a crash', async () => {
  const { child, lines, logged } = agentChild()
  try {
    await until('it is up', () => lines.length === 1)
    const { pid } = logged[0]
    await until('it sleeps', () => readFileSync(`/proc/${pid}/stat`, 'utf8').includes('(sleep) S'))
    repeat(TWO_MINUTES, () => child.tickWatchdog())
    await until('its successor is up', () => lines.length === 2)
    const { text, reason, ...fields } = logged[1]
    assert.equal(fields, { event: 'processHung', process: 'host0', pid })
    assert.match(`${text}: ${reason}`, /^killing a process that hangs: .* it is blocked$/)
    assert.equal([lines, child.exits.uncleanExits], [['up', 'up'], 1])
  } finally {
    await child.stop()
  }
})

test('neither an hour on the clocks nor a watchdog that is off kills a stopped child', async () => {
  const [paused, off] = [agentChild(), agentChild({ SHARDGLASS_WATCHDOG: 'off' })]
  const clocks = [Date, performance].map(clock => [clock, clock.now])
  try {
    for (const { logged } of [paused, off]) await freeze(logged[0].pid)
    for (const [clock, now] of clocks) clock.now = () => now.call(clock) + 3_600_000
    repeat(5, () => paused.child.tickWatchdog())
    repeat(HOUR, () => off.child.tickWatchdog())
    assert.equal([paused.logged.length, off.logged.length], [1, 1])
  } finally {
    for (const [clock, now] of clocks) clock.now = now
    for (const { logged } of [paused, off]) process.kill(logged[0].pid, 'SIGCONT')
    await Promise.all([paused.child.stop(), off.child.stop()])
  }
})

test('a stopped process of a Procfile is replaced, unless its supervisor is stopped too', async () => {
  const env = { ...process.env, SHARDGLASS_HEARTBEAT: 'yes' }
  // The script stands in for foreman as the leader of the group.
  const script = spawn('sh', ['ops/supervise.sh', 'kv1a', 'sleep', '600'], { env, detached: true })
  const [pids, logged] = [[], []]
  const [ours, foreign] = [script.pid, process.pid].map(
    pid => new ProcfileWatchdog(pid, (_level, _text, fields) => logged.push(fields)),
  )
  createInterface({ input: script.stdout }).on('line', line => {
    const life = parseLifeSign(`3:04:05 AM kv1a.1   |  ${line}`)
    if (life === null) return
    pids.push(life.sign.pid)
    for (const watchdog of [ours, foreign]) watchdog.onLifeSign(life.name, life.sign)
  })
  try {
    await until('the start', () => pids.length === 1)
    for (const pid of [pids[0], script.pid]) await freeze(pid)
    repeat(2 * TWO_MINUTES, () => ours.tick())
    script.kill('SIGCONT')
    await until('the script goes on', () => sampleProcess(script.pid)?.state === 'sleeping')
    repeat(2 * TWO_MINUTES, () => foreign.tick())
    assert.equal(logged, [])
    repeat(TWO_MINUTES, () => ours.tick())
    await until('the second start', () => pids.length === 2)
    const events = logged.map(({ event, process, pid }) => [event, process, pid])
    assert.equal(events, [['processHung', 'kv1a', pids[0]]])
  } finally {
    process.kill(-script.pid, 'SIGKILL')
  }
})

test("the event appears on the terminal of npm start under the supervisor's name", () => {
  const line = '2026-01-02T03:04:05.000Z supervisor error killing a process that hangs process=sm1'
  assert.match(parseOutput(line, new Date()).notice, / supervisor error: killing .* process=sm1$/)
})

const PROGRAMS = new Set([
  ...['host', 'shardmaster', ...SERVICES].map(name =>
    name === 'dashboard' ? 'dist/dashboard/start.js' : `dist/ops/start-${name}.js`,
  ),
  ...readFileSync('ops/supervise.sh', 'utf8').match(/(?<=node\.sh" "\$folder\/\.\.\/)[^"]+/g),
])

for (const program of PROGRAMS) {
  test(`${program} sends a heartbeat before it starts its work`, async () => {
    const env = { SHARDGLASS_HEARTBEAT: 'yes', SHARDGLASS_SUPERVISOR: `${process.pid}` }
    const child = spawn(process.execPath, [program, '--no-such-flag'], { env })
    const ended = once(child, 'close')
    const [line] = await once(createInterface({ input: child.stdout }), 'line')
    child.kill('SIGKILL')
    await ended
    assert.equal(lifeSignIn(line), { isHeartbeat: true, pid: child.pid })
  })
}

test.run()
