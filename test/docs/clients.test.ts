import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'

const test = suite("the manual's pages on the clients")
const ROOT = join(import.meta.dirname, '../..')
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const namesIn = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(one => one[1])

/** From the source, since `private` leaves no trace at run time. */
function publicMethods(file: string): readonly string[] {
  const body = /^export class .*?^}/ms.exec(read(`server/client/${file}`))[0]
  return namesIn(body, /^ {2}(?:async )?\*?(?!constructor)(\w+)[(<]/gm)
}

function assertNamed(names: readonly string[], page: string, spelling: (name: string) => string) {
  assert.ok(names.length >= 3)
  assert.equal(
    names.filter(name => !RegExp(spelling(name)).test(page)),
    [],
  )
}

const [clerkPage, mastersPage] = read('docs/develop/clerk.md').split(/^## .* the configuration$/m)

for (const [file, page, receiver] of [
  ['clerk.ts', clerkPage, '(?:`|clerk\\.)'],
  ['shardmaster/client.ts', mastersPage, '(?:`|masters\\.)'],
  ['shardmaster/token-calls.ts', mastersPage, '`tokens\\.'],
  ['shardmaster/recovery-calls.ts', mastersPage, '`recovery\\.'],
]) {
  test(`they show every public method of ${file}`, () => {
    assertNamed(publicMethods(file), page, name => `${receiver}${name}\\(`)
  })
}

test('they name every function of the Python package', () => {
  const names = namesIn(read('ops/clients/python/shardglass/__init__.py'), /^ {4}"([a-z_]+)",/gm)
  const pages = read('docs/develop/python.md') + read('docs/develop/tracing.md')
  assertNamed(names, pages, name => `(?:\`|shardglass\\.)${name}\\b`)
})

test('they name every function of the Go module', () => {
  const sources = readdirSync(join(ROOT, 'ops/clients/go')).filter(name => !name.includes('_test'))
  const names = sources.flatMap(name =>
    namesIn(read(`ops/clients/go/${name}`), /^func ([A-Z]\w*)/gm),
  )
  const pages = read('docs/develop/go.md') + read('docs/develop/tracing.md')
  assertNamed(names, pages, name => `(?:\`|shardglass\\.)${name}\\b`)
})

test.run()
