import { spawn } from 'node:child_process'
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
} from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { eventually, hasProgram } from '../chaos/command.ts'
import { labProgram } from '../launcher.ts'
import { BareLeader, startBareFollower } from './bare-log.ts'
import { Bench } from './bench.ts'
import { drive, type Figures, httpGenerator } from './drive.ts'
import { spreadOf } from './pairs.ts'
import { Program } from './program.ts'
import { measureQuiet } from './quiet.ts'
import { againstOther, ROWS, rowsNamed } from './rows.ts'
import { linesOf, textTable } from './table.ts'
import { WarmUps } from './warm-up.ts'

const test = suite('comparison')

function figures(perSecond: number): Figures {
  return { perSecond, failed: 0, p50: 1, p99: 1000 / perSecond, systemMicros: 10, clientMicros: 1 }
}

test('a row is met by the median of its pairs, in the direction that is wanted', () => {
  const row = ROWS.find(({ name }) => name === 'put-64')
  if (row === undefined) throw new Error('no row')
  const pairs = [50, 43, 10].map(ours => ({ ours: figures(ours), theirs: figures(10) }))
  const [throughput, p99, cpu] = linesOf({ row, pairs })
  assert.equal([throughput?.ratio?.median, throughput?.isMet], [4.3, true])
  assert.equal([p99?.isMet, cpu?.isMet], [true, false])
  assert.match(textTable([throughput!]), /43\.0\/s +10\.0\/s +4\.30 \(1\.00–5\.00\) +≥ 4\.2 +ok$/)
})

test('the comparison leads with the default deployment, whose idle CPU is bounded from above', () => {
  const [row] = ROWS
  assert.equal([row.name, row.ours.system], ['deployed-cpu-idle', 'deployed'])
  const lineAt = (corePercent: number, of = row) =>
    linesOf({ row: of, pairs: [{ ours: { corePercent }, theirs: { corePercent: 4 } }] })[0]
  assert.equal([lineAt(8).isMet, lineAt(9).isMet], [true, false])
  assert.match(textTable([lineAt(9)]), /9\.00 % of a core +4\.00 % of a core +2\.25 /)
  const { work, isMet } = lineAt(9, againstOther([row])[0])
  assert.equal([work, isMet], ['CPU at idle', null])
})

test('the idle CPU of a system is that of all its processes, and of no others', async () => {
  const sleeping = new Program('sleep', ['600'])
  const busy = new Program('sh', ['-c', 'while :; do :; done'])
  const side = (...pids) => ({ system: { pids, leaderUrl: () => '' }, load: { clients: 0 } })
  const isBusyCounted = async (): Promise<boolean> => {
    const sides = [side(sleeping.pid, busy.pid), side(sleeping.pid)]
    const { ours, theirs } = await measureQuiet(...sides, { seconds: 0.02, warmup: 0 })
    return ours.corePercent > 0 && theirs.corePercent === 0
  }
  try {
    assert.ok(await eventually(isBusyCounted, 30_000))
  } finally {
    await Promise.all([sleeping.stop(), busy.stop()])
  }
})

test('a row without a target never misses', () => {
  const row = ROWS.find(({ name }) => name === 'limit-64')
  if (row === undefined) throw new Error('no row')
  const [line] = linesOf({ row, pairs: [{ ours: figures(5), theirs: figures(10) }] })
  assert.is(line?.isMet, null)
  assert.match(textTable([line!]), /0\.50 \(0\.50–0\.50\) +stated$/)
})

test('the median of an even number of values lies between two', () => {
  assert.equal(spreadOf([4, 1, 3, 2]), { median: 2.5, min: 1, max: 4 })
})

test('rows are chosen by name or by the work', () => {
  assert.equal(
    rowsNamed(['get']).map(({ name }) => name),
    ['get-1', 'get-16', 'get-64', 'get-256'],
  )
  assert.equal(rowsNamed([]).length, ROWS.length)
  assert.is(new Set(ROWS.map(({ name }) => name)).size, ROWS.length)
})

test('another build takes the place of the others, where a plain cluster is loaded', () => {
  const others = ['limit-64', 'keys', 'replicas', 'seen']
  const rows = againstOther(rowsNamed(['put-64', 'clerk-get', ...others]))
  assert.equal(
    rows.map(({ ours, theirs }) => [ours.system, theirs.system, theirs.load === ours.load]),
    Array(2).fill(['shardglass', 'shardglass-other', true]),
  )
})

/** What the command printed, and its exit code. */
function ran(args: readonly string[]): Promise<{ readonly output: string; readonly code: number }> {
  const child = spawn(process.execPath, [...labProgram('compare/run-compare.ts'), ...args])
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', chunk => (output += chunk))
  return new Promise(done => child.on('close', code => done({ output, code: code ?? -1 })))
}

test('a wrong flag gets a sentence, and help is there', async () => {
  const wrong = await ran(['--rows', 'put'])
  assert.is(wrong.code, 2)
  assert.match(wrong.output, /^Unknown option '--rows'/)
  assert.not.match(wrong.output, /^\s+at /m, 'no stack')
  const help = await ran(['--help'])
  assert.is(help.code, 0)
  assert.match(help.output, /^npm run \w+ -- \[flags\]/)
  const unbuilt = await ran(['--against', tmpdir()])
  assert.equal([unbuilt.code, unbuilt.output.includes('there is no build')], [2, true])
  assert.match((await ran(['--pairs', 'x'])).output, /^--pairs is a number above 0, not x/)
})

test('an interrupted comparison leaves no process or folder, even after several signals', async () => {
  await interrupted(['--row', 'bare-256'])
})

test('a bench that is closed twice at once removes its folder only when nothing runs there', async () => {
  const bench = new Bench()
  await bench.have(['bare'])
  const { pids } = bench.system('bare')
  const first = bench.close()
  await bench.close()
  const left = pids.filter(pid => existsSync(`/proc/${pid}`))
  await first
  assert.equal(left, [])
})

async function interrupted(terms: readonly string[]): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'interrupted-test-'))
  const args = [...terms, '--folder', folder]
  const child = spawn(process.execPath, [...labProgram('compare/run-compare.ts'), ...args])
  const complaint = textOf(child.stderr)
  const gone = new Promise(done => child.once('close', done)) // its children hold its output, too
  const isLoaded = (): boolean =>
    readdirSync(folder, { recursive: true }).some(name => String(name).endsWith('.wal'))
  assert.ok(await eventually(isLoaded, 30_000))
  const again = setInterval(() => child.kill('SIGINT'), 20) // as npm passes on what all were sent
  assert.is(await gone.finally(() => clearInterval(again)), 130, await complaint)
  assert.equal(readdirSync(folder), [])
  rmSync(folder, { recursive: true })
}

/** More than the test writes; the file has its full length from the start. */
function headOf(path: string): Buffer {
  const head = Buffer.alloc(16_384)
  const file = openSync(path, 'r')
  readSync(file, head)
  closeSync(file)
  return head
}

test('the bare log answers when a majority has a value on disk', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'bare-log-test-'))
  const [first = 0, second = 0] = await freePorts(2)
  const path = (name: string): string => join(folder, name)
  const followers = [
    await startBareFollower(first, path('1')),
    await startBareFollower(second, path('2')),
  ]
  const leader = new BareLeader(path('0'), [first, second])
  await new Promise<void>(resolve => leader.server.listen(0, '127.0.0.1', resolve))
  const { port } = leader.server.address() as AddressInfo
  try {
    const values = Array.from({ length: 200 }, (_, index) => `<value ${index}>`)
    const put = (body: string) => fetch(`http://127.0.0.1:${port}/v1/kv/k`, { method: 'PUT', body })
    const answers = await Promise.all(
      values.map(async value => {
        const { status } = await put(value)
        const holders = ['0', '1', '2'].filter(name => {
          return headOf(path(name)).includes(value)
        })
        return [status, holders.length >= 2]
      }),
    )
    assert.equal(
      answers,
      values.map(() => [204, true]),
    )
    const before = headOf(path('0'))
    const got = await fetch(`http://127.0.0.1:${port}/v1/kv/k`)
    assert.equal([got.status, (await got.text()).length], [200, 256])
    assert.equal(headOf(path('0')), before, 'a get is not written')
  } finally {
    leader.close()
    for (const follower of followers) follower.close()
    rmSync(folder, { recursive: true })
  }
})

test('a pair with etcd runs with a gRPC client and without wrk', async () => {
  if (!hasProgram('etcd'))
    return console.log('\nSKIPPED: comparison with etcd: etcd is not installed')
  const folder = mkdtempSync(join(tmpdir(), 'compare-test-'))
  try {
    const json = join(folder, 'out.json')
    const brief = ['--pairs', '1', '--seconds', '1', '--warmup', '1']
    const terms = ['--row', 'put-16,limit-16,batch', ...brief, '--json', json]
    const { output, code } = await ran([...terms, '--generator', 'load', '--folder', folder])
    assert.ok(existsSync(json), output)
    assert.ok(code === 0 || code === 1, output)
    const { outcomes } = JSON.parse(readFileSync(json, 'utf8'))
    for (const { pairs, row } of outcomes) {
      for (const side of [pairs[0].ours, pairs[0].theirs]) {
        assert.ok(side.perSecond > 0 && side.systemMicros > 0, `${row.name}: ${output}`)
        assert.is(side.failed, 0, row.name)
      }
    }
    assert.equal(readdirSync(folder), ['out.json'], 'all that was started is gone')
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
})

test('two builds of Shardglass are compared side by side', async () => {
  const root = resolve(import.meta.dirname, '../../..')
  const terms = ['--pairs', '1', '--seconds', '1', '--warmup', '1', '--generator', 'load']
  const { output, code } = await ran(['--row', 'put-16', '--against', root, ...terms])
  assert.match(output, /^put-16 +this build against the other/m)
  assert.is(code, 0)
})

test('wrk drives both dialects, where it is installed, and reads find keys', async () => {
  if (httpGenerator(null) !== 'wrk') return console.log('\nSKIPPED: wrk: it is not installed')
  const folder = mkdtempSync(join(tmpdir(), 'compare-test-'))
  try {
    const json = join(folder, 'out.json')
    const rows = `${hasProgram('etcd') ? 'get-16' : 'bare-256'},seen-64`
    const { output } = await ran([
      '--row',
      rows,
      '--pairs',
      '1',
      '--seconds',
      '1',
      '--warmup',
      '1',
      '--json',
      json,
      '--folder',
      folder,
    ])
    assert.ok(existsSync(json), output)
    const { outcomes } = JSON.parse(readFileSync(json, 'utf8'))
    const [{ ours, theirs }] = outcomes[0].pairs
    for (const side of [ours, theirs]) {
      assert.ok(side.perSecond > 0 && side.clientMicros > 0, output)
      assert.is(side.failed, 0, output)
    }
    assert.is(outcomes[1].pairs.length, 4, 'one cluster, with and without traces')
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
})

test('wrk spreads a mix with options over the nodes, and both stores accept all of it', async () => {
  if (httpGenerator(null) !== 'wrk' || !hasProgram('etcd'))
    return console.log('\nSKIPPED: spread clients: wrk or etcd is not installed')
  const bench = new Bench()
  try {
    await bench.have(['shardglass', 'etcd'])
    const [row] = rowsNamed(['spread-mix'])
    const terms = { seconds: 1, generator: 'wrk' } as const
    for (const side of [row!.ours, row!.theirs]) {
      const system = bench.system(side.system)
      const load = { ...side.load, keys: 50, clients: 3 }
      await new WarmUps().ensure(system, load, terms)
      assert.is((await drive(system, load, terms)).failed, 0, side.system)
    }
    const { nodeUrls, token } = bench.system('shardglass')
    for (const url of nodeUrls) {
      const headers = { authorization: `Bearer ${token}` }
      const metrics = await (await fetch(`${url}/metrics`, { headers })).text()
      assert.match(metrics, /requests_total\{[^}]*op="get",code="ok"[^}]*\} [1-9]/, url)
    }
  } finally {
    await bench.close()
  }
})

test('a bound on our own figure is missed, however much worse theirs is', () => {
  const [row] = rowsNamed(['watch-delay'])
  const isMet = (perSecond: number) =>
    linesOf({ row: row!, pairs: [{ ours: figures(perSecond), theirs: figures(1) }] })[0]?.isMet
  assert.equal([isMet(90), isMet(110)], [false, true])
})

test('a minimum for our own figure is missed in the same way', () => {
  const [row] = rowsNamed(['import'])
  const isMet = (perSecond: number) =>
    linesOf({ row: row!, pairs: [{ ours: figures(perSecond), theirs: figures(1) }] })[0]?.isMet
  assert.equal([isMet(49_999), isMet(50_000)], [false, true])
})

test.run()
