// The table of outages.ts against the Clerk, Python and Go, with a real cluster behind the faults.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { until } from '../../support/cluster/cluster.ts'
import { isInstalled } from '../../support/languages.ts'
import { prepare } from '../../support/prepare.ts'
import { sized } from '../../support/size.ts'
import { buildGoDriver, clerkDriver, preparePythonDriver } from './drivers.ts'
import { Front } from './front.ts'
import { OUTAGES as ALL_OUTAGES, freeze, problem, trickle } from './outages.ts'

const test = suite('three clients in outages')
const folder = mkdtempSync(join(tmpdir(), 'outages-'))
/** A case starts only while this process, which runs the cluster too, has time to spare. */
const CASES_MAX = 80
const BUSY_MAX = 0.7
const WAIT_MS = 120_000
/** One outage for each way in which a client has to react. */
const SAMPLE = /closed|untrusted|frozen|broken|overloaded|404|disk-full|unauthorized/
const OUTAGES = sized(
  ALL_OUTAGES.filter(({ name }) => SAMPLE.test(name)),
  ALL_OUTAGES,
)
const clients = { Clerk: clerkDriver }
let cluster: DevCluster
let store: Clerk
const scenarios = []
let keys = 0

prepare(test, async () => {
  if (isInstalled('python3')) clients.Python = await preparePythonDriver(folder)
  if (isInstalled('go')) clients.Go = await buildGoDriver(folder)
  cluster = await DevCluster.start({ groups: 1 })
  const { url, token } = cluster.access
  store = new Clerk({ endpoints: [url], token, timeoutMs: WAIT_MS })
  await startCases()
})

test.after(async () => {
  await store?.close()
  await cluster?.stop()
  rmSync(folder, { recursive: true, force: true })
})

/** Each call on a key whose value is 1: what it returns, and the value that it leaves. */
const CALLS = {
  get: { result: () => '1', leaves: '1', isRead: true },
  list: { result: key => [key], leaves: '1', isRead: true },
  put: { result: () => true, leaves: 'new' },
  cas: { result: () => true, leaves: 'new' },
  delete: { result: () => true, leaves: null },
  add: { result: () => 2, leaves: '2' },
  atomic: { result: () => true, leaves: '2' },
}

const newName = () => `key/${keys++}/`
const valueAt = async key => (await store.get(key))?.value.toString() ?? null
const soon = (what, condition) => until(what, condition, WAIT_MS)
const isRenewal = ({ request, status }) => request.method !== 'GET' && status < 300

async function newKey() {
  const key = newName()
  return { key, value: 'new', version: (await store.put(key, '1')).version }
}

/** One client in one outage. */
class Case {
  fronts = []

  constructor(client, outage) {
    Object.assign(this, { client, outage, driver: clients[client](cluster.access.token) })
  }

  async healthy(options) {
    this.fronts.push(await Front.open(cluster.access.url, options))
    return this.fronts.at(-1)
  }

  async failing() {
    const { address, fault = null } = this.outage
    const front = await this.healthy({ isTls: address === 'untrusted' })
    if (address === 'plain') front.url = front.url.replace('http', 'https')
    if (address === 'closed') this.begin(front)
    front.fault = fault
    return front
  }

  begin(front) {
    const { fault, isSilent } = this.outage
    if (fault !== undefined) return front.fail(fault, { isSilent })
    front.close()
  }

  /** Starts a watch or takes a lock, and resolves after its first event. */
  async start(command) {
    const running = { events: [], ending: null }
    const onEvent = event => running.events.push(event)
    void this.driver.run(command, onEvent).then(ending => Object.assign(running, { ending }))
    await soon(`the ${command.op} has begun`, () => running.events.length > 0 || running.ending)
    assert.ok(running.events.length > 0, JSON.stringify(running.ending))
    return running
  }

  async close() {
    await this.driver.close()
    for (const front of this.fronts) front.close()
  }
}

async function isBusy() {
  const [before, startedAt] = [performance.eventLoopUtilization(), performance.now()]
  await sleep(30)
  const isLate = performance.now() - startedAt > 60
  return isLate || performance.eventLoopUtilization(before).utilization > BUSY_MAX
}

/** Declares a test that runs `check` for each client in each outage, and reports all its failures. */
function scenario(name, outages, check, { skips = '' } = {}) {
  const declared = { outages, check, skips, cases: [] }
  scenarios.push(declared)
  test(name, async () => {
    const failures = (await Promise.all(declared.cases)).filter(failure => failure !== null)
    assert.ok(failures.length === 0, failures.join('\n'))
  })
}

/** The cases of all tests overlap, since they mostly wait. */
async function startCases() {
  let running = 0
  for (const { outages, check, skips, cases } of scenarios) {
    for (const outage of outages) {
      for (const client of Object.keys(clients).filter(name => name !== skips)) {
        while (running > 0 && ((await isBusy()) || running >= CASES_MAX));
        const one = new Case(client, outage)
        const describe = ({ message, actual, expects }) =>
          `${client}, ${outage.name}: ${message} ${JSON.stringify({ actual, expects })}`
        const close = async () => {
          await one.close()
          running -= 1
        }
        running += 1
        cases.push(
          check(one)
            .then(() => null, describe)
            .finally(close),
        )
      }
    }
  }
}

const AT_ONE_NODE = OUTAGES.filter(({ code }) => code === undefined || code === 'tls')
const NO_NODE = OUTAGES.filter(({ code }) => /^http-|bad-answer|not-found/.test(code))
/** A server cannot change its certificate or protocol under a running client. */
const canBegin = ({ address }) => address === undefined || address === 'closed'

scenario(
  'a call gets past a failing node, is applied once, and later calls avoid that node',
  AT_ONE_NODE,
  async one => {
    for (const [op, { result, leaves }] of Object.entries(CALLS)) {
      const [bad, good, command] = [await one.failing(), await one.healthy(), await newKey()]
      const run = { op, urls: [bad.url, good.url], ...command }
      assert.equal(await one.driver.run(run), { result: result(command.key) }, op)
      assert.is(await valueAt(command.key), leaves, op)
      if (op !== 'get') continue
      // A busy machine may make the good node miss an attempt too.
      await soon('a get that avoids the failing node', async () => {
        const before = bad.seen.length
        await one.driver.run(run)
        return bad.seen.length === before
      })
    }
  },
)

scenario('an address that leads to no node does not hold on to its client', NO_NODE, async one => {
  for (const op of ['put', 'atomic']) {
    const urls = [(await one.failing()).url, (await one.healthy()).url]
    const put = async () => one.driver.run({ op, urls, ...(await newKey()) })
    await soon(`a successful ${op}`, async () => (await put()).result)
  }
})

scenario(
  'a call fails with the code of a refusal, and with the outcome of all its attempts',
  OUTAGES,
  async one => {
    const { fault, code, outcome, pauseMs = 0 } = one.outage
    for (const [op, { isRead }] of Object.entries(CALLS)) {
      const front = await one.failing()
      const isRetried = code === undefined
      // The retry is refused, so the call ends without a deadline, which might cut an attempt short.
      if (fault && isRetried)
        front.fault = exchange =>
          (front.seen.length > 1 ? problem(403, 'forbidden') : fault)(exchange)
      // The Clerk retries what another node might serve until the deadline, even if it has no other.
      const isPatient = code === 'tls' || (op === 'list' && /404|not-found/.test(code))
      const timesOut =
        fault && isRetried ? false : isRetried || (one.client === 'Clerk' && isPatient)
      const command = {
        op,
        urls: [front.url],
        ...(await newKey()),
        ...(timesOut && { seconds: 0.5 }),
      }
      const { error, result } = await one.driver.run(command)
      const expected = timesOut ? 'timeout' : (code ?? 'forbidden')
      assert.equal({ result, code: error?.code }, { result: undefined, code: expected }, op)
      if (timesOut && fault) continue
      assert.is(error.outcome, isRead ? 'not_applied' : outcome, op)
      if (pauseMs > 0)
        assert.ok(front.seen[1].at - front.seen[0].at > pauseMs - 10, `${op} made no pause`)
    }
  },
)

const ENDLESS = [
  { name: 'a frozen node', fault: freeze, isSilent: true },
  { name: 'a response that trickles', fault: trickle },
]

scenario('a call ends at its deadline', ENDLESS, async one => {
  for (const op of Object.keys(CALLS)) {
    const urls = [(await one.failing()).url]
    const { error } = await one.driver.run({ op, urls, ...(await newKey()), seconds: 0.3 })
    assert.is(error?.code, 'timeout', op)
  }
})

scenario(
  'a lock is given up before its lease can end, whatever happens to its renewals',
  [...OUTAGES.filter(canBegin), ENDLESS[1]],
  async one => {
    const [front, ttl] = [await one.healthy(), 4]
    const [asked, signalled] = [newName(), newName()]
    const lock = { op: 'lock', urls: [front.url], ttl }
    const { events } = await one.start({ ...lock, key: signalled })
    await one.start({ ...lock, key: asked })
    one.begin(front)
    // No renewal that the client knows of reached the cluster before it reached the front.
    const isOther = ({ request }) => request.url.includes(encodeURIComponent(signalled))
    const endsAt = front.seen.findLast(seen => isRenewal(seen) && !isOther(seen)).at + ttl * 1000
    await sleep(endsAt - performance.now() + 5)
    assert.equal(await one.driver.run({ ...lock, op: 'isHeld', key: asked }), { result: false })
    await soon('the holder is told without asking', () => events.includes('lost'))
  },
)

scenario(
  'a free lock is taken past a failing node, and a held one is renewed past it',
  AT_ONE_NODE,
  async one => {
    const fronts = [await one.failing(), await one.healthy(), await one.healthy()]
    const lock = { op: 'lock', urls: fronts.map(({ url }) => url), key: newName(), ttl: 16 }
    const { events } = await one.start(lock)
    if (canBegin(one.outage)) {
      one.begin(fronts[1])
      await soon('a renewal', () => fronts[2].seen.some(isRenewal) || events.includes('lost'))
    }
    assert.equal(await one.driver.run({ ...lock, op: 'isHeld' }), { result: true })
    assert.equal(events, [(await store.get(lock.key)).version])
  },
)

scenario(
  'a watch lasts through every outage but the refusal of its token',
  OUTAGES.filter(canBegin),
  async one => {
    const [first, second, command] = [await one.healthy(), await one.healthy(), await newKey()]
    const watch = await one.start({ op: 'watch', urls: [first.url, second.url], ...command })
    await soon(
      'the watch waits',
      () => one.client === 'Clerk' || first.seen.length + second.seen.length > 1,
    )
    const { fault, isSilent, endsWatch } = one.outage
    // Both nodes fail, and the second recovers.
    if (fault && !isSilent) {
      const recoversAt = second.seen.length + 1
      second.fail(exchange => {
        if (second.seen.length >= recoversAt && !endsWatch) second.fault = null
        return fault(exchange)
      })
    }
    one.begin(first)
    await store.put(command.key, 'new')
    await soon('the watch ends', () => watch.ending)
    if (endsWatch) return assert.is(watch.ending.error?.code, one.outage.code)
    assert.equal([watch.ending, watch.events], [{ result: true }, ['1', 'new']])
    const waited = first.seen.at(-1).at
    assert.ok(second.seen[0].at - waited < 30_000, 'the watch sat out its wait at a frozen node')
  },
)

const ONCE = [{ name: 'by itself' }]

scenario('a transaction that was given up is sent again under a new key', ONCE, async one => {
  const [front, command] = [await one.healthy(), await newKey()]
  const idOf = ({ request }) => request.headers['idempotency-key']
  front.fault = async exchange => {
    if (idOf(exchange) === idOf(front.seen[0])) problem(503, 'given-up')(exchange)
    else exchange.relay(await exchange.forward())
  }
  const ending = await one.driver.run({
    op: 'atomic',
    urls: [front.url],
    ...command,
    seconds: 30,
  })
  assert.equal([ending, await valueAt(command.key)], [{ result: true }, '2'])
})

scenario('a call succeeds when every node is slow', ONCE, async one => {
  const fronts = [await one.healthy(), await one.healthy()]
  for (const front of fronts)
    front.fault = async ({ forward, relay }) => relay(await sleep(3_200, await forward()))
  const urls = fronts.map(({ url }) => url)
  assert.equal(await one.driver.run({ op: 'add', urls, ...(await newKey()) }), { result: 2 })
})

scenario(
  'a grant that arrives after its lease has ended is not taken for the lock',
  ONCE,
  async one => {
    const [front, key] = [await one.healthy(), newName()]
    let expired = 0
    front.fault = async ({ request, forward, relay }) => {
      const answer = await forward()
      // A copy of the request is held too, or it would bring the grant in time.
      if (request.method !== 'GET') {
        expired ||= Number(JSON.parse(answer.headers.etag))
        await soon('the lease ends', async () => (await valueAt(key)) === null)
        front.fault = null
      }
      relay(answer)
    }
    const { events } = await one.start({ op: 'lock', urls: [front.url], key, ttl: 4 })
    assert.ok(events[0] > expired, `fencing token ${events[0]} after ${expired}`)
  },
)

scenario(
  'a process that was paused beyond its lease knows at once',
  ONCE,
  async ({ driver }) => {
    const lock = { op: 'lock', urls: [cluster.access.url], key: newName(), ttl: 4 }
    await new Promise(held => driver.run(lock, held).then(held))
    process.kill(driver.pid, 'SIGSTOP')
    await soon('the lease ends', async () => (await valueAt(lock.key)) === null)
    const asked = driver.run({ ...lock, op: 'isHeld' })
    process.kill(driver.pid, 'SIGCONT')
    assert.equal(await asked, { result: false })
  },
  { skips: 'Clerk' },
)

scenario(
  "a registration lasts through an outage, and leaves its successor's entry alone",
  OUTAGES.filter(({ name }) => /broken|404|disk-full/.test(name)),
  async one => {
    const [front, key] = [await one.healthy(), newName()]
    const register = { op: 'register', urls: [front.url], key, value: 'old', ttl: 2 }
    const isAt = value => soon(`the key is ${value}`, async () => (await valueAt(key)) === value)
    const ending = one.driver.run(register)
    await soon('a renewal', () => front.seen.filter(isRenewal).length > 1)
    one.begin(front)
    await store.delete(key)
    const attempts = front.seen.length
    await soon('retries', () => front.seen.length > attempts + 1)
    front.fault = null
    await isAt('old')

    await store.put(key, 'new')
    await soon('a refused renewal', () => front.seen.at(-1).status === 412)
    await one.driver.run({ ...register, op: 'stop' })
    assert.equal(await ending, { result: true })
    const entry = await store.get(key)
    assert.equal([entry?.value.toString(), entry?.ttlMs ?? null], ['new', null])
  },
  { skips: 'Clerk' },
)

test.run()
