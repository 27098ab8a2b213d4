import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PROMISES } from './promises.ts'
import { cellsOf, verdictOn } from './verdict.ts'

const test = suite('promises of time')
const PAGE = resolve(import.meta.dirname, '../../../docs/concepts/guarantees.md')

/** The rows that begin with a name, as cells. */
const rowsIn = (text: string) =>
  [...text.matchAll(/^\| (`\w+` \|.*) \|$/gm)].map(([, row]) => row.split(' | '))

function judged(rounds: Record<string, number[]>) {
  const { text, exitCode } = verdictOn(new Map(Object.entries(rounds)))
  return [...rowsIn(text).map(cells => cells.slice(2).join('; ')), exitCode]
}

test('the manual makes exactly the promises that are measured', () => {
  const rows = rowsIn(readFileSync(PAGE, 'utf8')).map(cells => cells.slice(0, 3))
  assert.equal(rows, Object.keys(PROMISES).map(cellsOf))
})

test('the median decides, so two slow rounds of five are no miss', () => {
  assert.equal(judged({ kill: [9_000, 90, 1_000, 8_000, 500] }), [
    '1,000 ms; 1,000 ms; 9,000 ms; kept',
    0,
  ])
})

test('one median above its promise gives exit code 1', () => {
  assert.equal(judged({ idle: [1, 35.1, 36, 2, 37], link: [5, 4, 3, 2, 1] }), [
    '35 %; 36 %; 37 %; MISSED',
    '3,000 ms; 3 ms; 5 ms; kept',
    1,
  ])
})

test('a promise that could not be measured is missed', () => {
  assert.equal(judged({ stop: [] }), ['500 ms; failed; failed; MISSED', 1])
})

test.run()
