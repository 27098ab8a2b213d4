// What a catcher gets in place of uvu, which tells of failures only when a whole suite is over. Once the test
// has failed that the environment's CATCHING_TEST names, the rest are passed over; hooks still clean up. Those
// before it are run: it may need what they did, and would fail without any bug.

import type { Callback, Context, Test } from 'uvu'

// By its file: in a tree of mutants, its name means this one.
const uvu: typeof import('uvu') = await import(
  new URL('../../node_modules/uvu/dist/index.mjs', import.meta.url).href
)

const catching = process.env.CATCHING_TEST
let isCaught = false

export function suite<State = Context>(title?: string, state?: State): Test<State> {
  const test = uvu.suite(title, state)
  const add = (name: string, handler: Callback<State>): void =>
    test(name, async context => {
      if (isCaught) return
      try {
        await handler(context)
      } catch (error) {
        isCaught = catching !== undefined && name.includes(catching)
        throw error
      }
    })
  return Object.assign(add, test)
}
