// The package as a user installs it: npm packs a copy of the tree, and installs the result in an empty
// folder. In the full form that copy was never built, as in an installation from git. Install scripts
// are left out, since the package must work without them.

import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LocalStart } from '../support/cluster/local.ts'
import { assertStartServes, copyTree, install, run } from '../support/installed.ts'
import { prepare } from '../support/prepare.ts'
import { isFullSize } from '../support/size.ts'

const test = suite('package')
const ROOT = resolve(fileURLToPath(import.meta.url), '../../..')
/** What programs and scripts take from an installed release by its path. */
const OFFERED = Object.entries({
  '.': 'Procfile Procfile.observe',
  'dist/dashboard': 'start.js',
  'dist/ops': `shardctl.js start.js reset.js deploy.js start-archive.js start-dev.js start-host.js
    start-front.js start-shardkv.js start-shardmaster.js start-prometheus.js
    machine/dev/testing.js machine/dev/testing.cjs`,
  'dist/server/client': 'clerk.js clerk.d.ts',
  'docs/examples': 'leader.ts queue.ts rate-limit.ts sessions.ts settings.ts openapi-client.mjs',
  grafana: 'provisioning/dashboards/shardglass.yml provisioning/datasources/shardglass.yml',
  'grafana/dashboards':
    'overview.json paxos.json runtime-and-tracing.json shards-and-handoff.json storage.json',
  ops: 'alertmanager.yml alerts.yml prometheus.yml recording.yml node.sh shardglass.sh supervise.sh',
  'ops/clients': 'go/go.mod python/pyproject.toml',
}).flatMap(([folder, names]) => names.split(/\s+/).map(name => join(folder, name)))
const local = await LocalStart.plan('app/data')
const { folder } = local
const app = join(folder, 'app')
let tarball = ''

prepare(test, () => {
  const tree = join(folder, 'tree')
  copyTree(tree)
  if (!isFullSize) cpSync(join(ROOT, 'dist'), join(tree, 'dist'), { recursive: true })
  symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'))
  run('npm', ['pack', '--pack-destination', folder], tree)
  tarball = join(folder, readdirSync(folder).find(name => name.endsWith('.tgz')) ?? '')
  install(app, '--ignore-scripts', tarball)
})

test.after(() => local.stop())

test('the package has its runtime files, and no sources, tests or maps', () => {
  const files = run('tar', ['-tzf', tarball], folder).trim().split('\n')
  const others = files.filter(file => /\.map$|(?<!\.d)\.tsx?$|\/(?:test|chaos)\//.test(file))
  assert.equal(
    others.filter(file => !file.includes('/docs/examples/')),
    [],
  )
})

test('the Python and Go packages are there whole, without their tests', () => {
  const tracked = run('git', ['ls-files'], join(ROOT, 'ops/clients')).trim().split('\n')
  const found = readdirSync(join(app, 'node_modules/shardglass/ops/clients'), { recursive: true })
  assert.equal(
    tracked.filter(file => found.includes(file)),
    tracked.filter(file => !/test_|_test/.test(file)),
  )
})

test('nothing in the folders that ship is a link, which npm would leave out', () => {
  const { files } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const shipped = files.filter(path => !path.startsWith('!')).map(path => `:(glob)${path}`)
  const tracked = run('git', ['ls-files', '--stage', '--', ...shipped], ROOT).split('\n')
  assert.ok(tracked.some(line => line.endsWith('docs/examples/queue.ts')))
  assert.equal(
    tracked.filter(line => line.startsWith('120000')),
    [],
  )
})

test('every file that a release offered to programs is still there', () => {
  assert.equal(
    OFFERED.filter(path => !existsSync(join(app, 'node_modules/shardglass', path))),
    [],
  )
})

test("the package's types hold in a strict program that checks libraries too", () => {
  const program = `import { Clerk, type ClerkOptions, ShardglassError } from 'shardglass'
    const options: ClerkOptions = { shardmasters: ['http://127.0.0.1:1'], token: 'token' }
    const clerk = new Clerk(options)
    const found = await clerk.get('key').catch((error: unknown) => {
      if (error instanceof ShardglassError && error.outcome === 'not_applied') return null
      throw error
    })
    export const text: string | undefined = found?.value.toString('utf8')`
  writeFileSync(join(app, 'strict.ts'), program)
  const testing = `import { type Cluster, startCluster } from 'shardglass/testing'
    export async function url(): Promise<string> {
      await using cluster: Cluster = await startCluster({ groups: 1 })
      return cluster.url
    }`
  for (const file of ['testing.mts', 'testing.cts']) writeFileSync(join(app, file), testing)
  const compilerOptions = {
    ...{ strict: true, skipLibCheck: false, exactOptionalPropertyTypes: true, noEmit: true },
    ...{ target: 'es2022', module: 'nodenext', types: ['node'] },
    typeRoots: [join(ROOT, 'node_modules/@types')],
  }
  writeFileSync(join(app, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
  try {
    run(join(ROOT, 'node_modules/.bin/tsc'), ['-p', '.'], app)
  } catch (error) {
    const output = error instanceof Error && 'stdout' in error ? String(error.stdout) : ''
    assert.unreachable(output || String(error))
  }
})

test("the manual's test with startCluster passes", () => {
  const page = readFileSync(join(ROOT, 'docs/develop/dev-cluster.md'), 'utf8')
  writeFileSync(join(app, 'visits.js'), /^```js\n(.*?)^```/ms.exec(page)[1])
  assert.match(run('node', ['--test-reporter=tap', 'visits.js'], app), '# pass 1\n')
})

test('each program refuses a Node below that of `engines`, in one line', () => {
  const { engines } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const major = Number(engines.node.replace('>=', ''))
  const pretend = `Object.defineProperty(process.versions, 'node', { value: '${major - 1}.9.0' })`
  const programs = OFFERED.filter(path => /^dist\/\w+\/[\w-]+\.js$/.test(path))
  assert.ok(programs.length > 10)
  for (const program of programs) {
    const args = ['--import', `data:text/javascript,${pretend}`, program, '--help']
    const cwd = join(app, 'node_modules/shardglass')
    const { status, stderr } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' })
    assert.match(stderr, new RegExp(`^Shardglass needs Node ${major} or newer, .*\n$`), program)
    assert.is(status, 78)
  }
})

test('shardglass start serves, with its data where it was called', async () => {
  await assertStartServes(local)
})

test.run()
