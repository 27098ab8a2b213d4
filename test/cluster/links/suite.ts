// Makes one test of each cut, and prints the longest pause of each kind of work.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cut } from '../../support/network/faulty-proxy.ts'
import { prepare } from '../../support/prepare.ts'
import { Drill, PAUSE_MS_MAX } from './drill.ts'

export function suiteOfCuts(title: string, cuts: readonly Cut[]) {
  const test = suite(title)
  const drill = new Drill()
  const worst = new Map<string, { ms: number; link: string }>()
  prepare(test, () => drill.start())
  test.after(async () => {
    await drill.stop()
    for (const [name, { ms, link }] of worst) console.log(`${name}: at most ${ms} ms, ${link}`)
  })
  for (const cut of cuts) {
    const link = `${cut.from} ${cut.isOneWay ? '→' : '↔'} ${cut.to}`
    test(`all work goes on within 3 s without the link ${link}`, async () => {
      const longest = [...(await drill.run(cut))]
      for (const [name, ms] of longest)
        if (ms > (worst.get(name)?.ms ?? 0)) worst.set(name, { ms, link })
      assert.equal(
        longest.filter(([, ms]) => ms > PAUSE_MS_MAX),
        [],
      )
    })
  }
  return test
}
