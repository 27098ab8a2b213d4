// The package as a user installs it: npm packs a copy of the tree that was never built, as it does
// for an installation from git, and installs the result in an empty folder. Install scripts are
// left out: better-sqlite3 would be compiled for a minute. This tree's build of it is used instead.

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freeBase, until } from '../support/cluster/cluster.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('package')
const ROOT = resolve(fileURLToPath(import.meta.url), '../../..')
const NATIVE = 'node_modules/better-sqlite3/build/Release/better_sqlite3.node'
const PACKED_BYTES_MAX = 1_600_000
const folder = mkdtempSync(join(tmpdir(), 'package-'))
const app = join(folder, 'app')
let tarball = ''
let cluster: ChildProcess | null = null

prepare(test, () => {
  const tree = join(folder, 'tree')
  const listed = ['ls-files', '--cached', '--others', '--exclude-standard', '-z']
  for (const file of run('git', listed, ROOT).split('\0')) {
    if (file === '' || !existsSync(join(ROOT, file))) continue
    mkdirSync(dirname(join(tree, file)), { recursive: true })
    cpSync(join(ROOT, file), join(tree, file))
  }
  symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'))
  run('npm', ['pack', '--pack-destination', folder], tree)
  tarball = join(folder, readdirSync(folder).find(name => name.endsWith('.tgz')) ?? '')
  mkdirSync(app)
  writeFileSync(join(app, 'package.json'), '{"type": "module", "private": true}')
  const quiet = ['--no-audit', '--no-fund', '--prefer-offline']
  run('npm', ['install', '--ignore-scripts', ...quiet, tarball], app)
  mkdirSync(dirname(join(app, NATIVE)), { recursive: true })
  cpSync(join(ROOT, NATIVE), join(app, NATIVE))
})

test.after(async () => {
  if (cluster !== null && cluster.exitCode === null) {
    cluster.kill('SIGINT')
    await new Promise(done => cluster?.on('exit', done))
  }
  rmSync(folder, { recursive: true, force: true })
})

function run(command: string, args: readonly string[], cwd: string, env = {}): string {
  return execFileSync(command, args, {
    cwd,
    env: { ...process.env, ...env },
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  })
}

test('the package has its runtime files, and no sources, tests or maps', () => {
  assert.ok(statSync(tarball).size < PACKED_BYTES_MAX, `${statSync(tarball).size} bytes`)
  const files = run('tar', ['-tzf', tarball], folder).trim().split('\n')
  const others = files.filter(file => /\.map$|(?<!\.d)\.tsx?$|\/(?:test|chaos)\//.test(file))
  assert.equal(
    others.filter(file => !file.includes('/docs/examples/')),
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

test('shardglass start serves, with its data where it was called', async () => {
  const env = { SHARDGLASS_BASE_PORT: String(await freeBase()), SHARDGLASS_DATA: '' }
  const child = spawn(join(app, 'node_modules/.bin/shardglass'), ['start'], {
    cwd: app,
    env: { ...process.env, ...env },
  })
  cluster = child
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      output += chunk
    })
  }
  const isUp = () => output.includes('Ctrl-C stops')
  await until('the welcome', isUp, 120_000).catch(cause => {
    throw new Error(output.slice(-3_000), { cause })
  })
  assert.ok(existsSync(join(app, 'data/kv1a/identity.json')))
  const program = `import { readFileSync } from 'node:fs'
    import { Clerk } from 'shardglass'
    const token = readFileSync('data/admin.token', 'utf8')
    const clerk = new Clerk({ shardmasters: [process.argv[2]], token: token.trim() })
    await clerk.put('greeting', 'hello')
    console.log((await clerk.get('greeting')).value.toString())
    await clerk.close()`
  writeFileSync(join(app, 'plain.js'), program)
  const master = `http://127.0.0.1:${Number(env.SHARDGLASS_BASE_PORT) + 1}`
  assert.is(run('node', ['plain.js', master], app), 'hello\n')
  assert.is(run('node_modules/.bin/shardctl', ['get', 'greeting'], app, env), 'hello')
  assert.match(readFileSync(join(app, 'data/dashboard/login.link'), 'utf8'), /login\?once=/)
  child.kill('SIGINT')
  assert.is(await new Promise(done => child.on('exit', done)), 0)
})

test.run()
