// A build step that only affects speed. Node 20 gives each object made by `{ ...one, more }` its
// own hidden class, which takes ten times as long as the copy and defeats the inline caches of all
// code that reads such objects. `{ ...null, ...one, more }` is equivalent, and its objects share
// one class, as test/cluster/stable-shapes.test.ts shows.

import { parse } from 'acorn'
import { simple } from 'acorn-walk'

/** Rewrites a JavaScript module without changing its line numbers. */
export function withStableShapes(code: string): string {
  const offsets: number[] = []
  simple(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), {
    ObjectExpression: ({ properties: [first, second] }) => {
      if (first?.type === 'SpreadElement' && second !== undefined) offsets.push(first.start)
    },
  })
  offsets.sort((one, other) => one - other)
  return [0, ...offsets].map((from, index) => code.slice(from, offsets[index])).join('...null, ')
}
