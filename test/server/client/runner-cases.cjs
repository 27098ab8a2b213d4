// What an application's tests do with a Clerk, for any test runner. A case gets the library, a
// function that makes a Clerk, and `time`, which installs fake timers, advances them, and waits in
// real time.

const assert = require('node:assert')
const { randomUUID } = require('node:crypto')
const { createServer } = require('node:net')

const HOUR_MS = 3_600_000

const CASES = {
  async 'every kind of call ends'({ newClerk, key, time }) {
    const clerk = newClerk()
    await clerk.put(key, 'before')
    time.fake()
    const { version } = await clerk.put(key, new Uint8Array([49]), { ttlMs: HOUR_MS })
    assert.strictEqual((await clerk.add(key)).value, 2)
    assert.ok(await clerk.touch(key, HOUR_MS))
    assert.strictEqual(String((await clerk.waitForChange(key, version)).value), '2')
    const results = await clerk.batch(
      ['é', 'b'].map(end => ({ op: 'put', key: key + end, value: end })),
    )
    assert.ok(results.every(({ type }) => type === 'written'))
    await clerk.transact(async t => t.put(key, `${await t.get(`${key}é`)}!`))
    for await (const { value } of clerk.list({ prefix: key, values: true, limit: 1 }))
      assert.strictEqual(String(value), 'é!')
    for await (const { type } of clerk.watch({ key })) if (type === 'current') break
    assert.strictEqual(await clerk.deletePrefix(key), 3)
    assert.strictEqual(await clerk.count({ prefix: key }), 0)
  },

  async 'a lock is kept while fake time jumps, and is handed over'({ newClerk, key, time }) {
    time.fake()
    const clerk = newClerk()
    const lock = await clerk.lock(key, { ttlMs: HOUR_MS })
    const next = clerk.lock(key, { ttlMs: HOUR_MS })
    while ((await clerk.lockInfo(key)).waiting === 0) await time.sleep(10)
    time.advance(2 * HOUR_MS)
    assert.ok(lock.isHeld)
    await lock.release()
    await (await next).release()
  },

  async 'a lock is renewed while fake time stands still'({ newClerk, key, time }) {
    time.fake()
    const clerk = newClerk()
    const lock = await clerk.lock(key, { ttlMs: 6_000 })
    let last = lock.remainingMs
    // A machine that is too busy for this TTL loses the lock, which takes real timers too.
    for (let left = last; left > 0 && left <= last; left = lock.remainingMs) {
      last = left
      await time.sleep(10)
    }
    await lock.release()
  },

  async 'a call is retried, and times out or is aborted'({ library, newClerk, key, time }) {
    time.fake()
    const clerk = newClerk({ isCutOff: true })
    const late = await clerk.get(key, { timeoutMs: 100 }).catch(error => error)
    assert.ok(late instanceof library.ShardglassError)
    assert.strictEqual(late.code, 'timeout')
    const stop = new AbortController()
    const waiting = clerk.lock(key, { signal: stop.signal }).catch(error => error)
    await time.sleep(50)
    stop.abort()
    assert.strictEqual((await waiting).code, 'aborted')
  },

  async 'a call does not time out when fake time jumps'({ newClerk, key, time }) {
    time.fake()
    const put = newClerk().put(key, 'v')
    time.advance(2 * HOUR_MS)
    assert.ok((await put).version > 0)
  },
}

/** Runs a case once with each way to connect. `cluster` is the result of `startCluster`. */
async function runCase(name, { library, cluster, time }) {
  const { shardmasters, url, token } = cluster
  const resetting = createServer(socket => socket.destroy())
  await new Promise(done => resetting.listen(0, '127.0.0.1', done))
  const cutOffUrl = `http://127.0.0.1:${resetting.address().port}`
  const clerks = []
  let isFaked = false
  const fake = () => {
    if (!isFaked) time.fake()
    isFaked = true
  }
  const ways = [{ shardmasters }, { endpoints: [url.replace('127.0.0.1', 'localhost')] }]
  try {
    await Promise.all(
      ways.map(way => {
        const newClerk = ({ isCutOff = false } = {}) => {
          const where = isCutOff ? { [Object.keys(way)[0]]: [cutOffUrl] } : way
          clerks.push(new library.Clerk({ ...where, token, timeoutMs: 60_000 }))
          return clerks.at(-1)
        }
        return CASES[name]({ library, newClerk, key: randomUUID(), time: { ...time, fake } })
      }),
    )
  } finally {
    await Promise.all(clerks.map(clerk => clerk.close()))
    resetting.close()
  }
}

module.exports = { CASES, runCase }
