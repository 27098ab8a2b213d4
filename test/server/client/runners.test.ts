// The client package under Jest and Vitest, which are installed from npm into a temporary folder.

import { spawnSync } from 'node:child_process'
import {
  copyFileSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../../support/cluster/child.ts'
import { install, run } from '../../support/installed.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('test runners')
const PACKAGES = ['jest@30', 'jest-environment-jsdom@30', 'vitest@3', 'jsdom@26']
const CASE_COUNT = 5
const folder = mkdtempSync(join(tmpdir(), 'runners-'))
const app = join(folder, 'app')

const REQUIRES = `const timers = require('node:timers')
const library = require('shardglass-client')
const { startCluster } = require('shardglass/testing')
const { CASES, runCase } = require('./runner-cases.cjs')`
const IMPORTS = `import timers from 'node:timers'
import * as library from 'shardglass-client'
import { startCluster } from 'shardglass/testing'
import cases from './runner-cases.cjs'
const { CASES, runCase } = cases`

/** `faker` is `jest` or `vi`. */
const suiteOf = (header, faker) => `${header}
const wait = timers.setTimeout.clock?._setTimeout ?? timers.setTimeout
const time = {
  fake: () => ${faker}.useFakeTimers(),
  advance: ms => ${faker}.advanceTimersByTime(ms),
  sleep: ms => new Promise(done => wait(done, ms)),
}
let cluster
beforeAll(async () => { cluster = await startCluster() }, 120000)
afterEach(() => { ${faker}.useRealTimers() })
afterAll(() => cluster.stop(), 120000)
for (const name of Object.keys(CASES)) test(name, () => runCase(name, { library, cluster, time }), 120000)
`

const FILES = {
  'jest.required.test.cjs': suiteOf(REQUIRES, 'jest'),
  'jest.imported.test.mjs': suiteOf(`import { jest } from '@jest/globals'\n${IMPORTS}`, 'jest'),
  'vitest.required.test.cjs': suiteOf(REQUIRES, 'vi'),
  'vitest.imported.test.mjs': suiteOf(IMPORTS, 'vi'),
}

prepare(test, () => {
  const tarball = run('npm', ['run', '--silent', 'pack-client', '--', folder], ROOT).trim()
  install(app, '--ignore-scripts', tarball, ...PACKAGES)
  symlinkSync(ROOT, join(app, 'node_modules/shardglass'))
  copyFileSync(join(ROOT, 'test/server/client/runner-cases.cjs'), join(app, 'runner-cases.cjs'))
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(app, name), text)
  writeFileSync(join(app, 'fake.mjs'), 'vi.useFakeTimers()')
  const config = `export default { test: { globals: true, setupFiles: process.env.FAKE_FIRST ? ['./fake.mjs'] : [] } }`
  writeFileSync(join(app, 'vitest.config.mjs'), config)
})
test.after(() => rmSync(folder, { recursive: true, force: true }))

function commandOf(runner, environment, isFakedFirst) {
  if (runner === 'vitest')
    return [
      'node_modules/vitest/vitest.mjs',
      'run',
      `--environment=${environment}`,
      '--reporter=json',
      '--no-file-parallelism',
      'vitest.',
    ]
  const config = {
    testEnvironment: environment,
    testMatch: ['**/jest.*.test.*js'],
    // Jest would otherwise transform the linked package.
    transformIgnorePatterns: ['/node_modules/', '/dist/'],
    fakeTimers: { enableGlobally: isFakedFirst },
  }
  return [
    '--experimental-vm-modules',
    'node_modules/jest/bin/jest.js',
    '--json',
    '--runInBand',
    `--config=${JSON.stringify(config)}`,
  ]
}

for (const runner of ['jest', 'vitest']) {
  for (const environment of ['node', 'jsdom']) {
    for (const isFakedFirst of [false, true]) {
      const when = isFakedFirst ? 'before' : 'after'
      test(`${runner} in ${environment} passes, with fake timers from ${when} the import`, () => {
        const report = join(app, 'report.json')
        rmSync(report, { force: true })
        const args = [...commandOf(runner, environment, isFakedFirst), `--outputFile=${report}`]
        const env = { ...process.env, FAKE_FIRST: isFakedFirst ? '1' : '' }
        const options = { cwd: app, env, encoding: 'utf8', timeout: 600_000 }
        const { status, stderr } = spawnSync(process.execPath, args, options)
        const { numPassedTests, testResults } = JSON.parse(readFileSync(report, 'utf8'))
        const failures = testResults.flatMap(({ message, assertionResults }) => [
          message,
          ...assertionResults.flatMap(one => one.failureMessages),
        ])
        assert.equal(
          [status, numPassedTests],
          [0, 2 * CASE_COUNT],
          `${stderr}${failures.join('\n')}`,
        )
      })
    }
  }
}

test.run()
