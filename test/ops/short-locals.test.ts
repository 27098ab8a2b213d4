import { runInNewContext } from 'node:vm'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { withShortLocals } from '../../ops/build/short-locals.ts'

const test = suite("the build's short local names")

/** Bodies of a function with the parameter `given`, which sees the variables `outer` and `e`. */
const BODIES: Readonly<Record<string, string>> = {
  'a shorthand property': 'const one = 1; return { one, two: { one }, [one]: one }',
  'a pattern': 'const { one, two = one, ...rest } = { one: 1, six: 6 }; return [one, two, rest]',
  'an assignment to a pattern': 'let one; ({ one = 2, outer } = { outer: 3 }); return one',
  'a name declared in a block': '{ const outer = 1 } return outer',
  'a name declared in a case': 'switch (outer) { default: const outer = 1 }',
  'a caught error': 'try { throw 1 } catch (outer) { e = outer } return [e, outer]',
  'a default value': 'return ((one = outer) => { const outer = 1; return one })()',
  'a computed key': 'const { [outer]: one } = { 7: 1 }; return one',
  'a letter in use': 'return e + given',
  'the name of a function': `function one() {} class Two {} const three = () => {}
    let four; four ??= () => {}; const { five = class {} } = {}
    return [one, Two, three, four, five, main].map(({ name }) => name)`,
}

for (const [name, body] of Object.entries(BODIES)) {
  test(`${name} keeps its meaning`, () => {
    const code = `let outer = 7, e = 8; function main(given) { ${body} }
      JSON.stringify([main(9), outer])`
    const short = withShortLocals(code)
    assert.not.match(short, 'given')
    assert.is(runInNewContext(short), runInNewContext(code))
  })
}

test.run()
