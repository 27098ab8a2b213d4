import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { unreadyNodes } from '../../../../ops/machine/local/ports.ts'
import { built, Child, ROOT } from '../../../support/cluster/child.ts'
import { until } from '../../../support/cluster/cluster.ts'
import { LocalStart } from '../../../support/cluster/local.ts'
import { hasProc } from '../../../support/cluster/process-cost.ts'
import { isFullSize } from '../../../support/size.ts'

const test = suite('local cluster')
const LOG_LINE = /^\d{4}-\S+Z kv1a info starting pid=\d+$/m
let local: LocalStart

test.before.each(async () => {
  local = await LocalStart.plan()
})

test.after.each(async () => {
  for (const pid of ours()) process.kill(pid, 'SIGKILL')
  await local.stop('SIGKILL')
})

/** Runs a program of ops/ to its end, and resolves to its output. */
async function outputOf(program: string): Promise<string> {
  const child = new Child(program).run(built(`ops/${program}.js`, []), local.env)
  await child.gone()
  return child.output
}

function shell(line: string): string {
  const env = { ...process.env, ...local.env }
  return execFileSync('sh', ['-c', line], { cwd: ROOT, env, encoding: 'utf8' })
}

/** On a slow machine the welcome does not wait for the dashboard, and names the link's file. */
const LINK = /http:\S+\/login\?once=\S+|its link will be in \S+/

/** Every process that has this test's data folder in its environment, however it was started. */
function ours(): readonly number[] {
  const mark = `SHARDGLASS_DATA=${local.env.SHARDGLASS_DATA}`
  return readdirSync('/proc')
    .filter(name => /^\d+$/.test(name) && Number(name) !== process.pid)
    .filter(name => {
      try {
        return readFileSync(`/proc/${name}/environ`, 'utf8').split('\0').includes(mark)
      } catch {
        return false // gone meanwhile
      }
    })
    .map(Number)
}

/** The process of a node, by the flag with its name. */
function processOf(name: string): number | undefined {
  return ours().find(pid => {
    try {
      const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
      const isNode = readlinkSync(`/proc/${pid}/exe`).endsWith('/node')
      return isNode && words.includes('--local') && words.includes(name)
    } catch {
      return false
    }
  })
}

function allReady(): Promise<void> {
  const { nodes } = local.layout
  return local.until('all nodes ready', async () => (await unreadyNodes(nodes)).length === 0)
}

async function survivesKill(name: string): Promise<void> {
  const first = processOf(name)
  assert.type(first, 'number')
  process.kill(first ?? 0, 'SIGKILL')
  await until('another process of that name', () => ![first, undefined].includes(processOf(name)))
  await allReady()
}

/** Sends the signal, perhaps twice, and waits until nothing is left. */
async function stopsClean(signal: NodeJS.Signals, times: number): Promise<void> {
  for (let count = 0; count < times; count++) {
    local.starter.signal(signal)
    await new Promise(done => setTimeout(done, 100))
  }
  await local.starter.gone()
  await until('no process left', () => ours().length === 0)
}

test('npm start comes up, says what to try, survives kill -9, and Ctrl-C twice ends all', async () => {
  await local.start()
  const { starter } = local
  await local.until('the link', () => LINK.test(starter.output))
  const screen = starter.output.split('\n').filter(line => !/^(\d\d:|Waiting|$)/.test(line))
  assert.ok(screen.length <= 16, starter.output)
  assert.match(screen.at(-1), LINK)
  assert.match(readFileSync(local.layout.log, 'utf8'), LOG_LINE)
  const commands = starter.output.split('\n').filter(line => /^ {2}(?:curl|SHARD)/.test(line))
  assert.is(commands.length, 3, starter.output)
  const [put = '', get = '', join = ''] = commands.map(line => line.trim())
  // The commands have their default timeouts, which a machine that still loads could exceed.
  await allReady()
  await local.settled()
  assert.is(shell(put.replace('curl', 'curl -sS')), '')
  assert.is(shell(get.replace('curl', 'curl -sS')), 'hello')
  const [, front, password] = /etcdctl --endpoints (\S+) --user "local-etcd:(\S+ \S+)"/.exec(
    starter.output,
  )
  const range = `curl -fsS -H "Authorization: ${password}" -d '{"key":"YQ=="}' ${front}/v3/kv/range`
  assert.is(JSON.parse(shell(range)).header.revision, '1')
  const joined = shell(join.replace('npx shardctl', 'node dist/ops/shardctl.js'))
  assert.match(joined, /join of group 3 by admin/)
  await survivesKill('kv1b')
  assert.match(starter.output, /kv1b supervisor: exited with code 137; restarting in 0\.2 s/)
  const second = await outputOf('start')
  assert.match(second, /the cluster in .* is already running.*SHARDGLASS_DATA=data-\d+ npm start/)
  assert.match(await outputOf('reset'), /stop it first/)
  await stopsClean('SIGINT', 2)
  assert.is(starter.ended, 'code 0')
  if (isFullSize) {
    await local.start(built('ops/start.js', ['--logs']))
    assert.match(local.starter.output, LOG_LINE)
    assert.is(shell(get.replace('curl', 'curl -sS')), 'hello', 'data outlives the processes')
    await stopsClean('SIGTERM', 1)
  }
  assert.match(await outputOf('reset'), /removed the data/)
  assert.not(existsSync(local.layout.folder))
})

if (isFullSize) {
  test('kill -9 of npm start leaves nothing behind', async () => {
    await local.start()
    local.starter.signal('SIGKILL')
    await until('no process left', () => ours().length === 0)
  })

  test("the Procfile works under Debian's foreman as well", async () => {
    const foreman = ['/usr/bin/foreman', '/usr/local/bin/foreman'].find(existsSync)
    if (foreman === undefined) return console.log('\nSKIPPED: ruby-foreman is not installed')
    local.run([foreman, 'start'])
    await allReady()
    await local.until('the link', () => LINK.test(local.starter.output))
    await survivesKill('sm1')
    await stopsClean('SIGTERM', 2)
  })
}

if (!hasProc('the local cluster')) process.exit()
test.run()
