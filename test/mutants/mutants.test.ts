import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALL_MUTANTS } from './all.ts'
import { type Mutant, plant, verdictOf } from './mutant.ts'
import { SAMPLE, sampleOf } from './sample.ts'

const test = suite('the list of mutants')

const ROOT = resolve(import.meta.dirname, '../..')

test('there are enough planted bugs, each with a unique name', () => {
  assert.ok(ALL_MUTANTS.length >= 60)
  assert.is(new Set(ALL_MUTANTS.map(({ name }) => name)).size, ALL_MUTANTS.length)
})

test('each bug that sample.ts names for CI exists', () => {
  const found = sampleOf(ALL_MUTANTS).map(({ name }) => name)
  assert.equal(
    SAMPLE.filter(name => !found.includes(name)),
    [],
  )
})

test('each bug can be planted: its text occurs once in its file', () => {
  for (const mutant of ALL_MUTANTS) {
    const planted = plant(readFileSync(join(ROOT, mutant.file), 'utf8'), mutant)
    assert.type(planted, 'string', `${mutant.name}: its text is there ${planted} times`)
  }
})

test('the test that must catch each bug exists under its name', () => {
  for (const { name, by } of ALL_MUTANTS) {
    if ('simulation' in by) continue
    assert.ok(existsSync(join(ROOT, by.file)), `${name}: ${by.file}`)
    const source = readFileSync(join(ROOT, by.file), 'utf8')
    const word = by.test.split(/ \(on disk\)/)[0] ?? ''
    assert.ok(word !== '' && source.includes(word), `${name}: "${by.test}" in ${by.file}`)
  }
})

const MUTANT: Mutant = {
  name: 'example',
  file: 'a.ts',
  find: 'one',
  replace: 'two',
  by: { file: 'a.test.ts', test: 'adds' },
}

test('a text that is not there, or twice, is stale', () => {
  assert.is(plant('zero one three', MUTANT), 'zero two three')
  assert.is(plant('zero', MUTANT), 0)
  assert.is(plant('one one', MUTANT), 2)
})

test('only the named test catches; crashes, hangs and other failures do not', () => {
  const { by } = MUTANT
  const fail = (name: string) => `   FAIL  suite  "${name}"\n`
  const failed = { code: 1, isTimedOut: false }
  assert.is(verdictOf(by, fail('it adds numbers'), failed).type, 'caught')
  assert.is(verdictOf(by, fail('another'), failed).type, 'unclear')
  assert.is(verdictOf(by, 'SyntaxError', failed).type, 'unclear')
  assert.is(verdictOf(by, '', { code: null, isTimedOut: true }).type, 'unclear')
  assert.is(verdictOf(by, '', { code: 0, isTimedOut: false }).type, 'survived')
  const seeds = { simulation: '--single' }
  assert.is(verdictOf(seeds, 'seed 17: two values in slot 3\n', failed).type, 'caught')
  assert.is(
    verdictOf(seeds, '20 seeds, 0 failed\n', { code: 0, isTimedOut: false }).type,
    'survived',
  )
})

test('a catcher ends with the failure of its test, not of another one, and cleans up', () => {
  const script = `
    import { suite } from './test/mutants/hasty-uvu.ts'
    const test = suite('example')
    test.after(() => console.log('<after>'))
    for (const name of ['first', 'it adds', 'last']) {
      test(name, () => { console.log('<' + name + '>'); throw new Error('no') })
    }
    test.run()`
  const args = ['--import', 'tsx', '--input-type=module', '--eval', script]
  const env = { ...process.env, FORCE_COLOR: '0', CATCHING_TEST: 'adds' }
  const { stdout, status } = spawnSync(process.execPath, args, { cwd: ROOT, env, encoding: 'utf8' })
  assert.equal(stdout.match(/<[a-z ]+>(?=\n)/g), ['<first>', '<it adds>', '<after>'])
  const verdict = verdictOf(MUTANT.by, stdout, { code: status, isTimedOut: false })
  assert.equal(verdict, { type: 'caught', by: ['first', 'it adds'] })
})

test.run()
