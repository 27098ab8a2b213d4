// A granted lease lasts its TTL, however the requests that set, renew and end it are delayed.

import '../../../support/steady-clock.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { leaseViolations } from '../../../lab/history/leases.ts'
import { LeaseWorld } from '../../../support/http/lease-world.ts'
import { Random } from '../../../support/random.ts'
import { useVirtualTime } from '../../../support/steady-clock.ts'

const test = suite('leases')
const FIRST_SEED = Number(process.env.SEED ?? 1)
const [SHORT, LONG, STUCK] = [1_000, 3_000, 600]
let endVirtualTime: () => void

test.before(() => {
  endVirtualTime = useVirtualTime()
})
test.after(() => endVirtualTime())

async function inWorld(work) {
  const world = new LeaseWorld()
  return work(world).finally(() => world.stop())
}

/** Starts a request whose next read or write of this kind is stuck, and waits until it is. */
async function stuck(world, kind, send) {
  let isStuck = false
  world.delayMs = request => {
    if (isStuck || (request.write?.op ?? request.type) !== kind) return 0
    isStuck = true
    return STUCK
  }
  const response = send()
  while (!isStuck) await sleep(1)
  return { response }
}

/** Every request that renews a lock, stuck at each of its steps. Resolves to the fencing token. */
const LATE_RENEWALS = {
  'a renewal': async (world, kind) => {
    const { version } = await world.acquire(SHORT, 'a')
    return { version, ...(await stuck(world, kind, () => world.renew(version, SHORT))) }
  },
  'a repeated acquire': async (world, kind) => {
    const { version } = await world.acquire(SHORT, 'a')
    return { version, ...(await stuck(world, kind, () => world.acquire(SHORT, 'a'))) }
  },
  // It finds the lock taken by its retry, and takes so long that it renews twice.
  'an overtaken acquire': async (world, kind) => {
    const { response } = await stuck(world, kind === 'get' ? kind : 'put', () =>
      world.acquire(SHORT, 'a'),
    )
    return { version: (await world.acquire(SHORT, 'a')).version, response }
  },
}

for (const [name, start] of Object.entries(LATE_RENEWALS)) {
  for (const kind of ['get', 'touch']) {
    test(`${name} that is stuck at its ${kind} shortens no lease`, () =>
      inWorld(async world => {
        const { version, response } = await start(world, kind)
        assert.is((await world.renew(version, LONG)).status, 200)
        assert.equal(await response, { status: 200, version })
        while ((await world.acquire(SHORT, 'b')).status === 409) await sleep(50)
        assert.equal(leaseViolations(world.history), [])
      }))
  }
}

test('a short renewal that is stuck does not prolong a long lease either', () =>
  inWorld(async world => {
    const { version } = await world.acquire(LONG, 'a')
    await (await stuck(world, 'touch', () => world.renew(version, SHORT))).response
    assert.ok((await world.remainingMs()) <= LONG - STUCK)
  }))

for (const [end, endIt] of Object.entries({
  expired: () => undefined,
  'been released': (world, version) => world.release(version),
})) {
  test(`a renewal does not revive a lock that has ${end} since its read`, () =>
    inWorld(async world => {
      const { version } = await world.acquire(STUCK / 2, 'a')
      const { response } = await stuck(world, 'touch', () => world.renew(version, LONG))
      await endIt(world, version)
      assert.equal([(await response).status, await world.remainingMs()], [412, null])
    }))
}

test("a release that is stuck spares the next holder's lock", () =>
  inWorld(async world => {
    const { version } = await world.acquire(STUCK / 3, 'a')
    const { response } = await stuck(world, 'delete', () => world.release(version))
    while ((await world.acquire(LONG, 'b')).status === 409) await sleep(10)
    assert.is((await response).status, 204)
    assert.ok((await world.remainingMs()) > 0)
  }))

/** Three clients take turns. Their requests are duplicated, and overtake each other. */
async function contend(world, seed) {
  const random = new Random(seed, 'leases')
  const endsAt = performance.now() + 15_000
  const ttlMs = () => random.pick([150, 300, 2_000])
  const inFlight = []
  const send = request => {
    if (random.chance(0.3)) inFlight.push(sleep(random.between(1, 500)).then(request))
    return inFlight[inFlight.push(request()) - 1]
  }
  const client = async name => {
    for (let turn = 0; performance.now() < endsAt; turn++) {
      const [ttl, key] = [ttlMs(), `${name}-${turn}`]
      const { version } = await send(() => world.acquire(ttl, key))
      for (let left = version === null ? 0 : random.between(1, 5); left > 0; left--) {
        const renewalMs = ttlMs()
        void send(() => world.renew(version, renewalMs))
        await sleep(random.between(1, 80))
      }
      if (version !== null && random.chance(0.3)) void send(() => world.release(version))
      await sleep(random.between(20, 200))
    }
  }
  const faults = async () => {
    while (performance.now() < endsAt) {
      await sleep(random.between(2_000, 5_000))
      if (random.chance(0.5)) world.move()
      else world.restart()
    }
  }
  world.delayMs = () => (random.chance(0.2) ? random.between(1, 400) : 0)
  await Promise.all([client('a'), client('b'), client('c'), faults()])
  await Promise.all(inFlight)
  while (!world.isIdle) await sleep(10)
}

test('no lease ends early or never when renewals are delayed, duplicated and reordered', async () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + 3; seed++) {
    await inWorld(async world => {
      await contend(world, seed)
      assert.equal(leaseViolations(world.history), [], `seed ${seed}`)
      const holders = new Set(world.history.map(({ version }) => version))
      assert.ok(holders.size >= 3, `seed ${seed} had ${holders.size} holders`)
      // A group's clock stands still during a restart, so count from its next response.
      await world.remainingMs()
      await sleep(2_100)
      assert.is(await world.remainingMs(), null, `seed ${seed}`)
    })
  }
})

test.run()
