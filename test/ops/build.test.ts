// When a build is made, and what an interrupted one leaves. A stand-in for the compiler notes each call.

import { execFileSync, spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'

const test = suite('build')
const ROOT = resolve(fileURLToPath(import.meta.url), '../../..')
/** Copies the sources as if compiled; fails where one says so. */
const COMPILER = `#!/bin/sh
echo called >>calls
while [ "$1" != --outDir ]; do shift; done
mkdir -p "$2/ops/build" && touch "$2/ops/shardctl.js" "$2/ops/build/bundle.js" && cp -R server "$2/server"
! grep -rq broken server
`
let folder = ''

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'build-'))
  for (const part of ['ops', 'server', 'dashboard', 'node_modules/.bin']) {
    mkdirSync(join(folder, part), { recursive: true })
  }
  cpSync(join(ROOT, 'ops/build.sh'), join(folder, 'ops/build.sh'))
  for (const file of ['tsconfig.build.json', 'package-lock.json']) write(file, '{}')
  write('server/one.ts', '1')
  write('server/two.ts', '2')
  writeFileSync(join(folder, 'node_modules/.bin/tsc'), COMPILER, { mode: 0o755 })
})

test.after.each(() => rmSync(folder, { recursive: true, force: true }))

function write(file: string, text: string): void {
  writeFileSync(join(folder, file), text)
}

/** Builds from another folder; returns how often the compiler has run so far. */
function build(): number {
  execFileSync('sh', [join(folder, 'ops/build.sh')], { cwd: tmpdir() })
  return readFileSync(join(folder, 'calls'), 'utf8').trim().split('\n').length
}

test('sources are compiled when they have changed, and not otherwise', () => {
  assert.is(build(), 1)
  assert.is(build(), 1)
  write('server/one.ts', '1') // only its time is new
  assert.is(build(), 1)
  write('server/one.ts', 'one')
  assert.is(build(), 2)
  write('package-lock.json', '{"compiler": "next"}')
  assert.is(build(), 3)
})

test('nothing is left of a deleted source', () => {
  build()
  rmSync(join(folder, 'server/two.ts'))
  assert.is(build(), 2)
  assert.equal(readdirSync(join(folder, 'dist/server')), ['one.ts'])
})

test('a build that fails changes nothing, and the next one is made', () => {
  build()
  write('server/one.ts', 'broken')
  assert.is(spawnSync('sh', [join(folder, 'ops/build.sh')]).status, 1)
  assert.is(readFileSync(join(folder, 'dist/server/one.ts'), 'utf8'), '1')
  assert.equal(
    readdirSync(folder).filter(name => name.startsWith('dist')),
    ['dist'],
  )
  write('server/one.ts', 'mended')
  assert.is(build(), 3)
})

test('without the compiler the build says what to do, unless there is nothing to compile', () => {
  build()
  rmSync(join(folder, 'node_modules'), { recursive: true })
  assert.is(build(), 1, 'after npm prune --omit=dev')
  write('server/one.ts', 'new')
  const { status, stderr } = spawnSync('sh', [join(folder, 'ops/build.sh')], { encoding: 'utf8' })
  assert.is(status, 1)
  assert.match(stderr, /run npm ci \(without --omit=dev\)/)
  assert.ok(existsSync(join(folder, 'dist')))
})

const recordedCommit = () => readFileSync(join(folder, 'dist/commit'), 'utf8').trim()

test('a source archive names its commit, and a copy of a build keeps it until a source changes', () => {
  mkdirSync(join(folder, 'ops/build'))
  write('ops/build/archived-commit', `${'0123456789'.repeat(4)}\n`)
  build()
  assert.is(recordedCommit(), '0123456')
  write('ops/build/archived-commit', '$Format:%H$\n')
  assert.equal([build(), recordedCommit()], [1, '0123456'])
  write('server/one.ts', 'changed')
  build()
  assert.not.ok(existsSync(join(folder, 'dist/commit')))
})

test.run()
