// start.ts replaces uvu by this while a bug is planted. Once the test named by CATCHING_TEST has
// failed, the rest are skipped; hooks still clean up.
// With CATCHING_SCOPE=alone no other test runs at all.

import type { Callback, Context, Test } from 'uvu'
import * as uvu from 'uvu'

const catching = process.env.CATCHING_TEST
const isAlone = process.env.CATCHING_SCOPE === 'alone'
let isCaught = false

export function suite<State = Context>(title?: string, state?: State): Test<State> {
  const test = uvu.suite(title, state)
  const add = (name: string, handler: Callback<State>): void => {
    if (isAlone && !name.includes(catching ?? '')) return
    test(name, async context => {
      if (isCaught) return
      try {
        await handler(context)
      } catch (error) {
        isCaught = catching !== undefined && name.includes(catching)
        throw error
      }
    })
  }
  return Object.assign(add, test)
}
