// The client library in programs of others: on Node, Bun and Deno, in strict TypeScript, and without any
// package. Needs `npm run build`. The other runtimes come from npm, once, into a folder that git ignores.

import { spawn, spawnSync } from 'node:child_process'
import {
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
import { join, resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'
import { ShardmasterNode } from '../../support/http/shardmaster-node.ts'

const test = suite('runtimes')
const LIBRARY = resolve('dist/server/client/clerk.js')
const PROGRAM = resolve('test/server/client/program.mjs')
const CACHE = resolve('node_modules/.cache/shardglass-runtimes')
const RUNTIMES = { bun: '1.5.0', deno: '2.9.6' }
const INSTALL_MS_MAX = 180_000

/** Null where npm cannot install it. */
function binaryOf(name: keyof typeof RUNTIMES): string | null {
  const folder = join(CACHE, `${name}-${RUNTIMES[name]}`)
  const known = programIn(folder, name)
  if (known !== null) return known
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "private": true }\n')
  const terms = ['--no-audit', '--no-fund', '--fetch-retries=1']
  const given = ['install', `${name}@${RUNTIMES[name]}`, ...terms]
  spawnSync('npm', given, { cwd: folder, timeout: INSTALL_MS_MAX })
  return programIn(folder, name)
}

/** Where packages put it differs with npm's way of running their scripts; the others are small. */
function programIn(folder: string, name: string): string | null {
  if (!existsSync(folder)) return null
  for (const file of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    const path = join(file.parentPath, file.name)
    const isNamed = file.isFile() && (file.name === name || file.name === `${name}.exe`)
    if (isNamed && statSync(path).size > 1_000_000) return path
  }
  return null
}

function run(command: string, given: readonly string[]): Promise<string> {
  const child = spawn(command, given, { stdio: ['ignore', 'pipe', 'pipe'], timeout: 60_000 })
  let output = ''
  child.stdout.on('data', chunk => {
    output += chunk
  })
  child.stderr.on('data', chunk => {
    output += chunk
  })
  return new Promise((done, reject) => child.on('error', reject).on('close', () => done(output)))
}

/** A cluster of one replica, whose clients have a token for one prefix alone. */
async function withCluster(work: (shardmaster: string) => Promise<void>): Promise<void> {
  const kv = new KvNode()
  await withServer(kv.app, async ({ port }) => {
    await withServer(new ShardmasterNode().app, async master => {
      const url = `http://127.0.0.1:${master.port}`
      const admin = new ShardmasterClient({ shardmasters: [url], token: TOKENS.admin })
      await admin.join(1, [`http://127.0.0.1:${port}`])
      await admin.close()
      await work(url)
    })
  })
}

test('a plain program works on Node, with a token for one prefix', async () => {
  await withCluster(async url => {
    const given = [PROGRAM, LIBRARY, url, TOKENS.prefixed]
    assert.is(await run(process.execPath, given), 'ok\n')
  })
})

for (const [name, flags] of [
  ['bun', ['run']],
  ['deno', ['run', '-A']],
] as const) {
  test(`the same program works on ${name}`, async () => {
    const binary = binaryOf(name)
    if (binary === null) {
      console.log(`SKIPPED: npm could not install ${name}`)
      return
    }
    await withCluster(async url => {
      const given = [...flags, PROGRAM, LIBRARY, url, TOKENS.prefixed]
      assert.is(await run(binary, given), 'ok\n')
    })
  })
}

test('the library imports nothing but what Node, Bun and Deno have', () => {
  const imports = readFileSync(LIBRARY, 'utf8').matchAll(
    /(?<!['"])(?:\bfrom|\bimport|\bimport\() *['"]([^'"]+)['"]/g,
  )
  const names = Array.from(imports, ([, name = '']) => name)
  assert.ok(names.includes('node:http'))
  assert.equal(
    names.filter(name => !name.startsWith('node:')),
    [],
  )
})

const TYPED = `
import { Clerk, type ClerkOptions, ShardglassError } from 'shardglass'

const options: ClerkOptions = { shardmasters: ['http://127.0.0.1:1'], token: 't' }
const clerk = new Clerk(options)
export async function greet(name: string): Promise<string | null> {
  try {
    const { version } = await clerk.put(name, 'hello', { condition: { ifAbsent: true } })
    const entry = await clerk.get(name, { consistency: 'stale' })
    return entry === null ? null : entry.value.toString('utf8') + version.toFixed()
  } catch (error) {
    if (error instanceof ShardglassError && error.outcome === 'not_applied') return null
    throw error
  }
}
// @ts-expect-error conditions have a place of their own
void clerk.put('a', 'x', { ifVersion: 9 })
`

test('a program in strict TypeScript is checked against its types', () => {
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-typed-'))
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(resolve('.'), join(folder, 'node_modules/shardglass'))
  symlinkSync(resolve('node_modules/@types'), join(folder, 'node_modules/@types'))
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(folder, 'app.ts'), TYPED)
  const strict = ['--strict', '--exactOptionalPropertyTypes', '--noUncheckedIndexedAccess']
  const module = ['--module', 'nodenext', '--target', 'es2022', '--types', 'node', '--noEmit']
  const tsc = resolve('node_modules/typescript/bin/tsc')
  const checked = spawnSync(
    process.execPath,
    [tsc, ...strict, ...module, '--skipLibCheck', 'false', 'app.ts'],
    { cwd: folder, encoding: 'utf8' },
  )
  rmSync(folder, { recursive: true })
  assert.is(checked.stdout, '')
  assert.is(checked.status, 0)
})

test.run()
