// The build rewrites object literals that begin with a spread, and nothing else.

import { execFileSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { withStableShapes } from '../../ops/build/stable-shapes.ts'

const test = suite('stable shapes')

function printedBy(code: string): string {
  const flags = ['--allow-natives-syntax', '--print', code]
  return execFileSync(process.execPath, flags, { encoding: 'utf8' }).trim()
}

test('objects that one literal makes share their hidden class', () => {
  const code = withStableShapes('const one = { x: 1 }; const make = y => ({ ...one, y })')
  const warm = 'for (let y = 0; y < 100; y++) make(y)'
  assert.is(printedBy(`${code}; ${warm}; String(%HaveSameMap(make(1), make(2)))`), 'true')
})

test('nested literals keep their fields and their order, a field called __proto__ too', () => {
  const code = `const one = JSON.parse('{"b":"😀","__proto__":{"c":1}}')
    JSON.stringify({ ...{ ...one, a: 1 }, b: { ...one, ...one } })`
  assert.is(withStableShapes(code).split('...null').length, 4)
  assert.is(printedBy(withStableShapes(code)), printedBy(code))
})

test('texts, comments, patterns and plain copies stay as they are', () => {
  const code = `const { ...rest } = { ...one }; f('{ ...a, b }', /{ ...a, b }/, [...a, b]) // { ...a, b }`
  assert.is(withStableShapes(code), code)
})

test.run()
