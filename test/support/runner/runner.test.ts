import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { judgeAll } from '../../mutants/judge.ts'
import { testFiles } from '../../run.ts'
import { compile, compiledPath, startArguments, withSourcePositions } from './compile.ts'
import { costReport } from './costs.ts'
import { LONG_PARTS, planOf } from './plan.ts'
import { runNode } from './processes.ts'
import { CI, LONG, STORIES } from './tiers.ts'

const test = suite('test runner')
const ROOT = resolve(import.meta.dirname, '../../..')
let project = ''

function write(file, ...lines) {
  mkdirSync(dirname(join(project, file)), { recursive: true })
  writeFileSync(join(project, file), lines.join('\n'))
}

const importing = (names, path) => `import ${names} from '${path}'`

const copy = file => write(file, readFileSync(join(ROOT, file), 'utf8'))

async function outputOf(file, env) {
  await compile(project)
  return (await runNode(startArguments(file), { cwd: project, env, timeoutMs: 60_000 })).output
}

test.before.each(() => {
  project = mkdtempSync(join(tmpdir(), 'shardglass-runner-'))
  write('package.json', '{ "type": "module" }')
  copy('test/support/runner/start.ts')
})
test.after.each(() => rmSync(project, { recursive: true }))

const planned = (root, selection) =>
  planOf(root, testFiles(join(root, 'test'), []), {
    names: [],
    long: [],
    mutants: true,
    ...selection,
  })

test('CI and the parts of the long tier together run every file once', () => {
  const stages = [{ ci: true }, ...Object.keys(LONG).map(part => ({ long: [part] }))]
  const files = stages.flatMap(selection => planned(ROOT, selection)).flatMap(({ files }) => files)
  assert.equal(files.sort(), testFiles(join(ROOT, 'test'), []))
})

test('stories run one at a time, after the other tiers and some planted bugs', () => {
  for (const file of ['test/new.test.ts', CI[0], STORIES[0]]) write(file, '')
  assert.equal(planned(project, {}), [{ name: 'quick', files: ['test/new.test.ts'] }])
  assert.equal(planned(project, { ci: true }), [
    { name: 'quick', files: ['test/new.test.ts'] },
    { name: 'ci', files: [CI[0]] },
    { name: 'planted bugs', files: [], mutants: 'sample' },
    { name: 'story', files: [STORIES[0]], isSerial: true },
  ])
})

test('the long tier runs a file again at full size if it or its support code has two sizes', () => {
  write('test/rig.ts', importing('{ sized }', './support/size.ts'))
  write('test/a.test.ts', importing('{\n  rig,\n}', './rig.ts'))
  write('test/b.test.ts', importing('type { Rig }', './rig.ts'))
  assert.equal(planned(project, { long: LONG_PARTS, mutants: false }), [
    { name: 'full-quick', files: ['test/a.test.ts'], isFullSize: true },
  ])
})

test('the report names a file too slow for its tier, and a part of more than half an hour', () => {
  const files = ['quick', 'ci'].map(tier => ({ name: tier, tier, seconds: 30, cpuSeconds: 2 }))
  const report = costReport(files, [
    { name: 'chaos', seconds: 1_900 },
    { name: 'seeds', seconds: 1_700 },
  ])
  assert.equal(
    report.filter(line => line.startsWith('too ')),
    ['too slow for the quick tier: quick (30 s, 2 s of CPU)', 'too long for one part: chaos'],
  )
})

test('compiled code follows edits and deletions, and errors name the source line', async () => {
  write('test/a.ts', importing('{ n }', '../server/n.ts'), '', '', "throw Error('n is ' + n)")
  for (const n of [1, 2]) {
    write('server/n.ts', `export const n: number = ${n}`)
    const output = await outputOf('test/a.ts')
    assert.match(output, `n is ${n}`)
    assert.match(withSourcePositions(project, output), 'test/a.ts:4')
  }
  rmSync(join(project, 'server/n.ts'))
  await compile(project)
  assert.not(existsSync(join(project, compiledPath('server/n.ts'))))
})

test('modules run once and in order, and see the functions of Node that a test replaced', async () => {
  write(
    'test/first.ts',
    importing('os, { hostname }', 'node:os'),
    importing('{ syncBuiltinESMExports }', 'node:module'),
    "os.hostname = () => 'replaced'; syncBuiltinESMExports(); console.log('first', hostname())",
  )
  write('server/b.ts', "export const b = 'b'; console.log('second')")
  for (const name of ['c', 'd']) write(`server/${name}.ts`, "export * from './b.ts'")
  write(
    'test/a.ts',
    importing('{}', './first.ts'),
    "const [c, d] = await Promise.all([import('../server/c.ts'), import('../server/d.ts')])",
    'console.log(c.b, d.b, process.argv.length)',
  )
  for (const cache of ['cold', 'warm']) {
    assert.match(await outputOf('test/a.ts'), /^first replaced\nsecond\nb b 2\nCPU: /, cache)
  }
})

test('stress repeats the files in rounds, without planted bugs', () => {
  write('test/new.test.ts', '')
  assert.equal(
    planned(project, { ci: true, stress: 2 }),
    [1, 2].map(round => ({ name: 'quick', files: ['test/new.test.ts'], round })),
  )
})

test('a paused process is continued', async () => {
  const program = "process.on('SIGCONT', () => process.exit(7)); setInterval(() => {}, 1_000)"
  const run = await runNode(['-e', program], { cwd: project, timeoutMs: 60_000, hasPauses: true })
  assert.is(run.code, 7)
})

test('JITTER_SEED determines Math.random', async () => {
  const support = ['test/support/jitter.ts', 'test/support/random.ts', 'test/lab/history/random.ts']
  for (const file of [...support, 'server/base/bytes.ts', 'server/base/assert.ts']) copy(file)
  write('test/a.ts', 'console.log(Math.random())')
  const drawn = async seed => Number.parseFloat(await outputOf('test/a.ts', { JITTER_SEED: seed }))
  assert.is(await drawn('1'), await drawn('1'))
  assert.is.not(await drawn('1'), await drawn('2'))
})

test('a process that hangs is killed', async () => {
  const run = await runNode(['-e', 'for (;;);'], { cwd: project, timeoutMs: 10 })
  assert.equal(run, { output: '', code: null, isTimedOut: true })
})

test('a test that fails when run alone catches only the bugs that it really detects', async () => {
  symlinkSync(join(ROOT, 'node_modules'), join(project, 'node_modules'))
  copy('test/mutants/hasty-uvu.ts')
  write('server/n.ts', 'export const n = 1')
  write('server/client/clerk.ts', "export * from '../n.ts'")
  write(
    'test/a.test.ts',
    importing('{ suite }', 'uvu'),
    importing('{ n }', 'shardglass'),
    "const test = suite('a'); let sum = 0",
    "test('adds', () => { sum += n })",
    "test('is positive', () => { if (sum <= 0) throw Error('no') }); test.run()",
  )
  const by = { file: 'test/a.test.ts', test: 'is positive' }
  const bug = replace => ({ name: replace, file: 'server/n.ts', find: '1', replace, by })
  assert.equal(await judgeAll(project, [bug('0')]), { passed: 1, failed: 0 })
  assert.equal(await judgeAll(project, [bug('2')]), { passed: 0, failed: 1 })
})

test.run()
