// The host's measurement of its thread's lag.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HostPacer } from '../../../server/node/host-pacer.ts'
import { monotonicMicros } from '../../../server/process/clock.ts'
import { until } from '../../support/until.ts'

const test = suite('host pacer')

test('the lag is measured while bulk work runs beside busy clients, and is then forgotten', async () => {
  const pacer = new HostPacer()
  const lags: number[] = []
  Object.assign(pacer.core, { isActive: () => true, hasBusyClients: () => lags.length === 0 })
  Object.defineProperty(pacer.core, 'threadLagMicros', { set: micros => lags.push(micros) })
  // As if the thread had been held for a second since.
  pacer.watchThread(monotonicMicros() - 1e6)
  await until('the probes end', () => lags.length === 2)
  assert.equal([lags[0] > 900_000, lags[1]], [true, 0])
})

test.run()
