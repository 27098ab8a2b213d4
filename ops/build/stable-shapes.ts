// A step of the build, for speed alone. Node 20 gives each object made by `{ ...one, more }` a hidden class of its
// own: that takes ten times as long as the copy, and all code that reads such objects misses its caches for ever.
// `{ ...null, ...one, more }` means the same, and its objects share one class. test/cluster/stable-shapes.test.ts shows it.

import { parse } from 'acorn'
import { simple } from 'acorn-walk'

/** The same module of JavaScript, line for line. */
export function withStableShapes(code: string): string {
  const places: number[] = []
  simple(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), {
    ObjectExpression: ({ properties: [first, second] }) => {
      if (first?.type === 'SpreadElement' && second !== undefined) places.push(first.start)
    },
  })
  places.sort((one, other) => one - other)
  return [0, ...places].map((from, index) => code.slice(from, places[index])).join('...null, ')
}
