import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { explained } from './references/errors.ts'
import { PROGRAMS } from './references/flags.ts'
import { referencePages } from './references/pages.ts'

const test = suite('the generated references')
const read = path => readFileSync(join(import.meta.dirname, '../..', path), 'utf8')

test('the pages are what `npm run references` writes', () => {
  const stale = [...referencePages()].filter(([path, text]) => read(path) !== text)
  assert.deepEqual(
    stale.map(([path]) => path),
    [],
    'a reference is stale: run npm run references',
  )
})

test("the reference of flags covers every command in shardglass's usage", () => {
  const [, usage] = /^usage='([^']*)'/m.exec(read('ops/shardglass.sh'))
  const commands = [...usage.matchAll(/shardglass ([a-z|-]+)/g)].flatMap(([, names]) =>
    names.split('|'),
  )
  assert.deepEqual(Object.keys(PROGRAMS).sort(), [...new Set(commands)].sort())
})

test('generation fails on an error code without a meaning, and on a meaning without a code', () => {
  assert.throws(() => explained({ a: 'A.' }, ['a', 'b']), /add b$/)
  assert.throws(() => explained({ a: 'A.', b: 'B.' }, ['a']), /remove b$/)
})

test.run()
