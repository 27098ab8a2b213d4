// Every flag that is a size or a duration. The lists are checked against the programs' own tables.

import { once } from 'node:events'
import { mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { rateOf } from '../../ops/procedures/backup/rate-limit.ts'
import { declareCommands } from '../../ops/shardctl/commands.ts'
import { pathOf } from '../../ops/shardctl/help.ts'
import { bytesIn, MIB } from '../../server/base/size.ts'
import { checkFlags, variableName } from '../../server/process/flags.ts'
import { checkReserve } from '../../server/runtime/disk/disk-monitor.ts'
import { PROGRAMS } from '../docs/references/flags.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'

const test = suite('sizes and durations')

test('a size is read in the usual spellings, and nothing else is', () => {
  const read = (text: string) => bytesIn(text, { bare: 10, kilo: 1000 })
  const sizes = { '7': 70, '7B': 7, '7 bytes': 7, ' 1.5 kB ': 1500, '2k': 2000, '2Ki': 2048 }
  for (const [text, bytes] of Object.entries({ ...sizes, '32mib': 32 * MIB, '1TB': 1e12 }))
    assert.is(read(text), bytes, text)
  for (const text of ['', ' ', 'MB', '-1', '-1MB', '1,5GB', '5 Mbit', '5s', 'Infinity', '1GB 2MB'])
    assert.is(read(text), null, text)
})

test('a rate is in MB without a unit, and MB are decimal', () => {
  assert.equal(['20', '20MB/s', '1MiB', '2000/s'].map(rateOf), [2e7, 2e7, MIB, 2000])
})

/** Flag → the texts that it takes with their values, those that it refuses, and its unit. */
const PROGRAM_FLAGS = {
  diskReserve: [{ 32: 32, 0: 0, '32MiB': 32, '2 GB': 2048, '512K': 0.5 }, ['2000TB', '5s'], 'MiB'],
  traceSlowMs: [{ 100: 100, 0.5: 0.5, '1.5s': 1500, '20ms': 20 }, ['5MB'], 'milliseconds'],
  oidcLoginFor: [{ 60000: 60_000, '8h': 28_800_000 }, ['3600', '25h', '5MB'], 'milliseconds'],
  keepDays: [{ 7: 7, 0.5: 0.5, '36h': 1.5, '2w': 14 }, ['0', '0h', '101y', '6M', '2mo'], 'days'],
  keepBytes: [{ 33554432: 32 * MIB, '500MB': 500 * MIB, '16777216B': 16 * MIB }, ['500'], 'bytes'],
  bodyBytes: [{ 1048576: MIB, '64MiB': 64 * MIB }, ['64', '1GB'], 'bytes'],
}
const PROGRAM_COUNTS =
  'machines groups replicas shards replica gid port etcdPort basePort traceSample rotate'

test('each program takes a unit, keeps the meaning of a bare number, and names its unit', () => {
  const flags = Object.values(PROGRAMS).flatMap(table =>
    typeof table === 'string' ? [] : Object.entries(table),
  )
  const isNumeric = ({ schema }) =>
    ['1', '5', '2000', `${32 * MIB}`].some(text => typeof schema.safeParse(text).data === 'number')
  const found = flags.filter(
    ([name, flag]) => isNumeric(flag) && !PROGRAM_COUNTS.split(' ').includes(name),
  )
  assert.equal(new Set(found.map(([name]) => name)), new Set(Object.keys(PROGRAM_FLAGS)))
  for (const [name, flag] of found) {
    const [taken, refused, unit] = PROGRAM_FLAGS[name]
    const source = variableName(name)
    const read = text => checkFlags({ [name]: flag }, new Map([[name, { source, text }]]))[name]
    for (const [text, value] of Object.entries(taken)) assert.is(read(text), value, source + text)
    for (const text of [...refused, '-1', ' ', 'lots'])
      assert.throws(() => read(text), new RegExp(`^${source} must be .*${unit}.*, not "${text}"$`))
  }
})

test('a reserve above the size of the disk is named, with both sizes and the unit', () => {
  const { blocks, bsize } = statfsSync(tmpdir())
  const logged = []
  for (const mib of [undefined, 0, (blocks * bsize) / MIB - 1, 2 ** 30])
    checkReserve(tmpdir(), mib, (level, text) => logged.push(`${level} ${text}`))
  assert.is(logged.length, 1)
  assert.match(logged[0], /^error .*DISK_RESERVE\) is 1024 TiB, but the whole disk has \d.* MiB$/)
})

/** What a command needs besides the flag, so that it gets as far as reading it. */
const OPERANDS = {
  ...{ get: 'k', put: 'k v', add: 'k 1', puthash: 'k v', lock: 'k true', backup: '--follow out' },
  ...{ join: '9 URL', restore: 'file', 'keyspace import': 'k --from URL' },
  'limit set': 'token t',
}
const SHARDCTL_COUNTS = /^--(limit|shards?|spans|replicas|(if-)?config|(if|known)-version)$/
/** Points in time, which test/ops/archive/times.test.ts covers. */
const MOMENTS = ['--since', '--until', '--at']
const SIZES = ['--rate', '--quota', '--max-request-bytes', '--bytes-per-second']

function shardctlCases(command): string[][] {
  const path = command.parent === null ? 'config' : pathOf(command)
  const flags = command.options.filter(
    ({ flags, long }) =>
      /<(n|ms|seconds|time|duration|size|bytes)>/.test(flags) &&
      !SHARDCTL_COUNTS.test(long) &&
      !MOMENTS.includes(long),
  )
  const operands =
    OPERANDS[path] ??
    command.registeredArguments.flatMap(one => (one.required ? '1' : [])).join(' ')
  const wait = command.options.some(({ flags }) => flags === '--wait') ? ['--wait'] : []
  const words = [...`${path} ${operands}`.trim().split(' '), ...wait]
  return [...flags.map(({ long }) => [...words, long]), ...command.commands.flatMap(shardctlCases)]
}

test('each flag and operand of shardctl takes a unit, and its refusal shows one', async () => {
  const server = createServer((_, response) => response.writeHead(401).end()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${server.address().port}`
  const cwd = mkdtempSync(join(tmpdir(), 'units-'))
  const target = ['--endpoints', url, '--shardmasters', url, '--archive', url, '--token', 'token']
  const run = (args: string[]) => runShardctl([...target, ...args], {}, null, { cwd })
  const operands = [
    ['touch', 'k'],
    ['repair', 'after'],
  ]
  try {
    for (const words of [...shardctlCases(declareCommands(() => () => {})), ...operands]) {
      const args = words.map(word => word.replace('URL', url))
      const good = SIZES.includes(words.at(-1)) ? '2MiB' : '2min'
      const [taken, refused] = [await run([...args, good]), await run([...args, '5 parsecs'])]
      const name = words.at(-1).startsWith('--') ? words.at(-1) : '[A-Z]+'
      assert.not.match(taken.err, 'must be', words.join(' '))
      assert.match(refused.err, new RegExp(`${name} must be .*such as .*\\d[a-zMG].*"5 parsecs"`))
      assert.is(refused.code, 2, words.join(' '))
    }
  } finally {
    server.close()
    rmSync(cwd, { recursive: true })
  }
})

test.run()
