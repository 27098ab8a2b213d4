// The client package as a user installs it: into an empty folder, without a registry.

import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { startCluster } from 'shardglass/testing'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as library from '../../server/client/clerk.ts'
import { CLERK_MEANINGS, HTTP_MEANINGS } from '../docs/references/error-meanings.ts'
import { ROOT } from '../support/cluster/child.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('client package')
const folder = mkdtempSync(join(tmpdir(), 'client package-'))
const app = join(folder, 'app')
const write = (name: string, text: string) => writeFileSync(join(app, name), text)
let cluster = null
let connect = ''

function run(command: string, args: readonly string[], cwd = app): string {
  const { status, stdout, stderr } = spawnSync(command, args, { cwd, encoding: 'utf8' })
  assert.is(status, 0, `${stdout}${stderr}`)
  return stdout.trim()
}

prepare(test, async () => {
  const tarball = run('npm', ['run', '--silent', 'pack-client', '--', folder], ROOT)
  mkdirSync(app)
  run('npm', ['install', '--offline', '--no-audit', '--no-fund', '--prefix', app, tarball])
  cluster = await startCluster()
  const { shardmasters, token } = cluster
  connect = `const clerk = new Clerk(${JSON.stringify({ shardmasters, token, timeoutMs: 60_000 })})`
})

test.after(async () => {
  await cluster?.stop()
  rmSync(folder, { recursive: true, force: true })
})

test('it installs no other package', () => {
  const installed = readdirSync(join(app, 'node_modules')).filter(name => !name.startsWith('.'))
  assert.equal(installed, ['shardglass-client'])
})

test('it works from an ES module, from CommonJS and in a bundle', () => {
  const work = `${connect}; clerk.add('runs').then(sum => console.log(sum.value)).finally(() => clerk.close())`
  write('plain.mjs', `import { Clerk } from 'shardglass-client'; ${work}`)
  write('plain.cjs', `const { Clerk } = require('shardglass-client'); ${work}`)
  buildSync({
    ...{ absWorkingDir: app, entryPoints: ['plain.mjs'], outfile: 'bundle.mjs' },
    ...{ bundle: true, format: 'esm', platform: 'node' },
  })
  assert.equal(
    ['plain.mjs', 'plain.cjs', 'bundle.mjs'].map(file => run('node', [file])),
    ['1', '2', '3'],
  )
})

test("import and require give the same objects, for all of the library's exports", () => {
  const program = `import('shardglass-client').then(all => console.log(
    Object.keys(all).filter(name => all[name] === require('shardglass-client')[name]).join()))`
  assert.is(run('node', ['-e', program]), Object.keys(library).sort().join())
})

test('strict TypeScript of both module kinds checks error codes, and `await using` releases a lock', () => {
  const program = `import { Clerk, type ErrorCode, hasCode, ShardglassError } from 'shardglass-client'
    ${connect}
    export const documented: ErrorCode[] = ${JSON.stringify(Object.keys({ ...HTTP_MEANINGS, ...CLERK_MEANINGS }))}
    // @ts-expect-error: no such code
    export const misspelt: ErrorCode = 'timeuot'
    // Programs from before ErrorCode treat a code as any string.
    export const own = (code: string) => new ShardglassError({ code, detail: '', outcome: 'unknown' }).code === 'mine'
    export const other = (error: ShardglassError) => (hasCode(error, 'timeout') ? '' : error.detail)
    async function main(): Promise<void> {
      {
        await using lock = await clerk.lock('job', { ttlMs: 60_000 })
        console.log((await clerk.get('job'))?.version === lock.version)
      }
      console.log(await clerk.get('job'))
      await clerk.put('text', 'a')
      await clerk.add('text').catch((error: unknown) => {
        if (hasCode(error, 'timeout')) throw error
        if (hasCode(error, 'conflict', 'too-large')) console.log(error.code satisfies 'conflict' | 'too-large')
      })
    }
    void main().finally(() => clerk.close())`
  const files = ['strict.mts', 'strict.cts']
  for (const file of files) write(file, program)
  const compilerOptions = {
    ...{ strict: true, skipLibCheck: false, exactOptionalPropertyTypes: true },
    ...{ target: 'es2022', lib: ['es2022'], module: 'node16' },
    typeRoots: [join(ROOT, 'node_modules/@types')],
  }
  write('tsconfig.json', JSON.stringify({ compilerOptions, files }))
  run(join(ROOT, 'node_modules/.bin/tsc'), ['-p', '.'])
  for (const file of ['strict.mjs', 'strict.cjs'])
    assert.is(run('node', [file]), 'true\nnull\nconflict')
})

test("instanceof treats another copy's errors like the library's own", () => {
  const exported = { ...library }
  const copy = createRequire(join(app, 'main.js'))('shardglass-client')
  const names = Object.keys(library).filter(name => exported[name].prototype instanceof Error)
  class Derived extends library.ShardglassError {}
  const types = [...names.map(name => exported[name]), Derived]
  assert.ok(names.length >= 3)
  for (const name of names) {
    const [own, foreign] = [library, copy].map(from => new from[name]({}))
    const expected = types.map(type => Object.prototype.isPrototypeOf.call(type.prototype, own))
    assert.equal(
      types.map(type => foreign instanceof type),
      expected,
      name,
    )
    assert.not.ok([null, 'text', new Error()].some(value => value instanceof exported[name]))
  }
})

test.run()
