// Commits on ten hot accounts do not collapse as clients are added. Time is virtual, so the figures
// repeat.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { measureHotAccounts } from '../../../simulation/hot-accounts.ts'

const test = suite('hot accounts')

// The warm-up lets the queues fill: adds wait for their turn, where `transact` fails and tries again.
for (const [work, warmUpMs] of [
  ['transact', 50],
  ['adds', 800],
] as const) {
  test(`${work}: 1,024 clients commit at least 0.7 of the best rate, and gets stay quick`, async () => {
    const rates: number[] = []
    for (const clients of [64, 256, 1024]) {
      const times = { warmUpMs: Math.min(warmUpMs, 2 * clients), measureMs: 200 }
      const figures = await measureHotAccounts({ work, clients, isAcross: true, ...times })
      assert.is(figures.failed, 0)
      assert.ok(figures.longestGetMs < 100, `a get took ${figures.longestGetMs} ms`)
      rates.push(figures.commitsPerSecond)
    }
    assert.ok(rates[2] > 0.7 * Math.max(...rates), `commits per second: ${rates}`)
  })
}

test.run()
