// Each program's own test compares its version with the manual's table. This one finds rows that
// have no test.

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { listedPrograms } from '../../support/etcd/program-rig.ts'

const test = suite("the manual's table of programs")
const NAME = /(?:: Program = \{|assertListed\(\{)\s+name: (['"])(.+?)\1/g

test('it has a row for each program that is run, and no other', () => {
  const sources = globSync(join(import.meta.dirname, '**/*.ts'))
  const text = sources.map(file => readFileSync(file, 'utf8')).join('\n')
  const run = [...text.matchAll(NAME)].map(([, , name]) => name)
  assert.deepEqual([...listedPrograms().keys()].sort(), run.sort())
})

test.run()
