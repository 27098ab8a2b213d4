// A gateway that forwards to modelled leaders, in virtual time.

import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DeadlineList } from '../../../../server/client/calls/deadline-list.ts'
import { createGateway } from '../../../../server/http/routes/kv-replies.ts'
import { useVirtualTime } from '../../../support/steady-clock.ts'

const test = suite('forwarding under overload')
const OK = { type: 'ok', version: 1 }
const LOST = { type: 'unreachable', isDefinite: false }
const UNSENT = { type: 'unreachable', isDefinite: true }
/** How long the network takes to find a silent replica down. */
const NOTICE_MS = 600
const NEVER = Number.POSITIVE_INFINITY

/** A leader that serves calls in order, from `stallMs` on. Returns how long each takes. */
function leader(msPerCall: number, stallMs = 0): () => number {
  let freeAt = performance.now() + stallMs
  return () => {
    freeAt = Math.max(freeAt, performance.now()) + msPerCall
    return freeAt - performance.now()
  }
}

/** A key begins with its group, whose replicas have the URLs `<gid>a` and `<gid>b`. */
function forwarding(latencyOf: (url: string, key: string) => number) {
  const sent = new Set<string>()
  const downAt = new Map<string, number>()
  const redirect = ({ key: [gid] }) => {
    return { type: 'wrongGroup', config: 1, gid: Number(gid), servers: [`${gid}a`, `${gid}b`] }
  }
  const call = ({ url }, { key }, timeoutMs: number) => {
    const ms = latencyOf(url, key)
    if (ms === NEVER && !downAt.has(url)) downAt.set(url, performance.now() + NOTICE_MS)
    const untilDownMs = (downAt.get(url) ?? NEVER) - performance.now()
    if (untilDownMs <= 0) return Promise.resolve(UNSENT)
    sent.add(key)
    if (ms === NEVER) return sleep(Math.min(timeoutMs, untilDownMs), LOST)
    return ms < timeoutMs ? sleep(ms, OK) : sleep(timeoutMs, LOST)
  }
  const gateway = createGateway({
    backend: { redirect, submit: (request, done) => done(redirect(request)) },
    peers: { call },
    self: { gid: 1, replica: 0 },
    replicas: () => [0],
    deadlines: new DeadlineList(),
    onFault: error => assert.unreachable(String(error)),
    random: () => 0,
  })
  let serial = 0
  const puts = (length: number, deadlineMs: number, prefix = '2', tokenName = 'app') =>
    Array.from({ length }, async () => {
      const key = `${prefix}/${serial++}`
      const request = { type: 'write', key, write: { op: 'put', value: Buffer.of(1) } }
      const options = { deadlineMs, tokenName, isDirect: false }
      const { reply, isDefinite } = await gateway.call(request, options)
      if (!isDefinite) return 'unknown'
      return sent.has(key) ? reply.type : `${reply.type} unsent`
    })
  return puts
}

async function tally(puts: readonly Promise<string>[]): Promise<Record<string, number>> {
  const counts = {}
  for (const ending of await Promise.all(puts)) counts[ending] = (counts[ending] ?? 0) + 1
  return counts
}

let endVirtualTime: () => void
test.before(() => {
  endVirtualTime = useVirtualTime()
})
test.after(() => endVirtualTime())

test('a flood is served at capacity, its excess is refused unsent, and other tokens pass', async () => {
  const puts = forwarding(leader(1))
  const [flood, others] = [[], []]
  for (let round = 0; round < 150; round++) {
    flood.push(...puts(100, 1_000))
    others.push(...puts(1, 1_000, '2', 'other'))
    await sleep(20)
  }
  const { ok, ...rest } = await tally(flood)
  assert.equal(rest, { 'overloaded unsent': 15_000 - ok })
  assert.ok(ok >= 2_850, `${ok} served`)
  assert.equal(await tally(others), { ok: 150 })
})

for (const [name, create] of [
  ['by a busy leader', () => leader(1)],
  ['after a stall', () => leader(0.1, 900)],
  ['after a long stall', () => leader(0.1, 2_500)],
  ['by a distant leader', () => () => 400],
  ['by the successor of a silent leader', () => url => (url === '2a' ? NEVER : 5)],
]) {
  test(`a burst that fits in its deadline is served ${name}`, async () => {
    assert.equal(await tally(forwarding(create())(2_000, 5_000)), { ok: 2_000 })
  })
}

test('a dead group delays no other, and is not reported as overloaded', async () => {
  const puts = forwarding(url => (url.startsWith('2') ? NEVER : 5))
  const doomed = puts(1_000, 900)
  assert.equal(await tally(puts(200, 100, '3')), { ok: 200 })
  assert.equal(Object.keys(await tally(doomed)).sort(), ['unknown', 'wrongGroup unsent'])
})

test('calls that wait for a lock do not hold up later ones', async () => {
  const puts = forwarding((_, key) => (key.startsWith('2locked') ? 900 : 5))
  const all = [...puts(50, 5_000, '2locked'), ...puts(1_000, 500)]
  assert.equal(await tally(all), { ok: 1_050 })
})

test.run()
