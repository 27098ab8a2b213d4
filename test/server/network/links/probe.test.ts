// Every third round trip takes 250 ms, which pass at one of five places. The two ends are scripted,
// since transports in one process always stall together.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LinkProbe } from '../../../../server/network/links/probe.ts'

const test = suite('the cause of late pings')
const PLACES = {
  'in the network': 'lossy',
  'in this process, ahead of the ping': 'ok',
  'in the peer, before it reads': 'ok',
  'in the peer, before it writes': 'ok',
  'in this process, before it reads': 'ok',
}

function afterDelays(place: number): { state: string; pings: number } {
  const readDelay = { micros: 0, stalledMicros: 0, extend: () => undefined }
  let [pings, stalledMicros] = [0, 0]
  const ping = onPong => {
    const delay = ++pings % 3 === 0 ? 250_000 : 0
    const at = (index: number) => (index === place ? delay : 0)
    const pong = { wallMs: 0, waitedMicros: 30_000 + at(2), stalledMicros: stalledMicros + at(2) }
    stalledMicros += at(2) + at(3)
    readDelay.stalledMicros += at(1) + at(4)
    readDelay.micros = 30_000 + at(4)
    onPong(pong, 300 + delay)
  }
  const link = { ping, carriedBytes: 0 }
  const channel = { link, relay: null, suspectSince: null, openToMeasure: () => undefined }
  const probe = new LinkProbe({
    ...{ peer: {}, intervalSweeps: 1, firstSweep: 0, readDelay },
    ...{ channel: () => channel, wallMs: () => 0, onClock: () => undefined },
  })
  for (let sweep = 0; sweep < 15; sweep++) probe.sweep()
  return { state: probe.state, pings }
}

for (const [index, [place, state]] of Object.entries(PLACES).entries())
  test(`with delays ${place}, the link is ${state}`, () =>
    assert.is(afterDelays(index).state, state))

test('an examination ends once it has found a stall, and is not repeated at once', () => {
  const [network, peer] = [0, 2].map(place => afterDelays(place).pings)
  assert.ok(network > 35 && peer < 20, `${network} and ${peer} pings`)
})

test.run()
