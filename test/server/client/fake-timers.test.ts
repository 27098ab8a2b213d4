// The built library under fake timers, and with as few globals as jsdom leaves. Needs `npm run build`.
// runners.test.ts runs the same cases under Jest and Vitest.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { mock } from 'node:test'
import timers from 'node:timers'
import { createContext, runInContext } from 'node:vm'
import { transformSync } from 'esbuild'
import { startCluster } from 'shardglass/testing'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { prepare } from '../../support/prepare.ts'

const test = suite('the Clerk under fake timers')
const require = createRequire(import.meta.url)
const { CASES, runCase } = require(resolve('test/server/client/runner-cases.cjs'))
const LIBRARY = readFileSync('dist/server/client/clerk.js', 'utf8')
const COMMON_JS = transformSync(LIBRARY, { format: 'cjs', platform: 'node' }).code
const { setTimeout, clearTimeout } = timers
const sleep = ms => new Promise(done => setTimeout(done, ms))
const HANG_MS = 120_000
let cluster = null

/** Loads the library in a realm of its own, whose fakes have the shape of @sinonjs/fake-timers. */
function sandbox({ isFakedFirst = false, modules = {} } = {}) {
  const realm = createContext({
    AbortController,
    AbortSignal,
    Buffer,
    process,
    queueMicrotask,
    module: { exports: {} },
  })
  const ownTimers = { ...timers }
  realm.require = name => ({ 'node:timers': ownTimers, ...modules })[name] ?? require(name)
  const clock = { _Date: Date, nowMs: Date.now() }
  const fake = () => {
    for (const name of Object.keys(timers).filter(one => /^(set|clear)/.test(one))) {
      clock[`_${name}`] = timers[name]
      realm[name] = ownTimers[name] = Object.assign(() => 0, { clock })
    }
    realm.performance = { now: () => clock.nowMs }
    realm.Date = { clock, now: () => clock.nowMs }
  }
  if (isFakedFirst) fake()
  runInContext(`(function () {${COMMON_JS}\n})()`, realm)
  const advance = ms => {
    clock.nowMs += ms
  }
  return { library: realm.module.exports, time: { fake, advance, sleep } }
}

function withNodeMocks() {
  const module = { exports: {} }
  new Function('module', 'require', COMMON_JS)(module, require)
  const time = { fake: () => mock.timers.enable(), advance: ms => mock.timers.tick(ms), sleep }
  return { library: module.exports, time }
}

prepare(test, async () => {
  cluster = await startCluster()
})
test.after.each(() => mock.timers.reset())
test.after(() => cluster?.stop())

for (const [where, load] of Object.entries({
  'in a sandbox': sandbox,
  'with fakes from before the import': () => sandbox({ isFakedFirst: true }),
  'with the mock timers of node:test': withNodeMocks,
})) {
  for (const name of Object.keys(CASES)) {
    test(`${where}, ${name}`, () => {
      let timer: NodeJS.Timeout
      return new Promise((done, fail) => {
        timer = setTimeout(() => fail(new Error('the case hangs')), HANG_MS)
        runCase(name, { ...load(), cluster }).then(done, fail)
      }).finally(() => clearTimeout(timer))
    })
  }
}

test('in a sandbox, a failed DNS lookup is reported', async () => {
  const lookup = (_host, _options, done) => setImmediate(done, new Error('ENOTFOUND absent'))
  const { library } = sandbox({ modules: { 'node:dns': { lookup } } })
  const clerk = new library.Clerk({ endpoints: ['http://absent.invalid'], token: 't' })
  let message = ''
  for (let timeoutMs = 100; timeoutMs < HANG_MS && !/ENOTFOUND/.test(message); timeoutMs *= 4)
    message = await clerk.get('k', { timeoutMs }).catch(String)
  await clerk.close()
  assert.match(message, 'ENOTFOUND')
})

test.run()
