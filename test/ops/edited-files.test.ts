// The files that operators edit, as editors and shells save them: each is read right, or named.

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command, Option } from 'commander'
import { suite } from 'uvu'
import { DASHBOARD_FLAGS } from '../../dashboard/options.ts'
import { readEnvFile } from '../../ops/machine/local/env-file.ts'
import { applyLocalEnv, PROCESS_VARIABLES } from '../../ops/machine/local/variables.ts'
import { optionsInContext } from '../../ops/shardctl/context.ts'
import { readPeerTokens } from '../../server/credentials/peer-tokens.ts'
import { readSecret } from '../../server/credentials/secrets.ts'
import { readTokens } from '../../server/credentials/tokens-file.ts'
import { variableNames } from '../../server/process/flags.ts'
import { followHosts } from '../../server/runtime/discovery/join-hosts.ts'

const test = suite('files that operators edit')
const folder = mkdtempSync(join(tmpdir(), 'edited-'))
mkdirSync(join(folder, 'admin'))

test.after(() => rmSync(folder, { recursive: true }))

function write(name, content) {
  writeFileSync(join(folder, name), content, { mode: 0o600 })
  return join(folder, name)
}

const pretty = value => `${JSON.stringify(value, null, 2)}\n`
const TOKENS = [{ name: 'a', role: 'admin', hash: 'a'.repeat(64) }]
const readEnv = () => {
  const { settings, warnings } = readEnvFile(join(folder, '.env'), PROCESS_VARIABLES)
  return { variables: Object.fromEntries(settings.map(one => [one.name, one.value])), warnings }
}
const hostsIn = path =>
  followHosts(
    { given: [`@${path}`], masters: () => [], config: () => null },
    { log: assert.fail, onReload: () => {} },
  )()
const contextIn = () =>
  optionsInContext(
    new Command().option('--context <dir>').parse(['--context', folder], { from: 'user' }),
  ).shardmasters

const FILES = [
  [
    '.env',
    'TZ=UTC\nSHARDGLASS_READS=lease\n',
    readEnv,
    { variables: { TZ: 'UTC', SHARDGLASS_READS: 'lease' }, warnings: [] },
  ],
  ['tokens.json', pretty(TOKENS), readTokens, TOKENS],
  ['peer.token', 'one\ntwo\n', readPeerTokens, ['one', 'two']],
  ['admin.token', 'one\n', readSecret, 'one'],
  ['hosts', 'a # first\nb, c\n', hostsIn, ['a', 'b', 'c']],
  ['context.json', pretty({ shardmasters: 'http://a' }), contextIn, 'http://a'],
]

const SAVED = {
  'as it is': text => text,
  'with CRLF': text => text.replaceAll('\n', '\r\n'),
  'with a byte-order mark': text => `\ufeff${text}`,
  'as UTF-16': text => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'without a final newline': text => text.trimEnd(),
  'with blank lines and indentation': text => `\n${text.replaceAll('\n', ' \t\n\n  ')}`,
}

test('every file reads the same however it was saved', () => {
  for (const [name, text, read, expected] of FILES) {
    for (const [way, save] of Object.entries(SAVED)) {
      assert.deepEqual(read(write(name, save(text))), expected, `${name} ${way}`)
    }
  }
})

test('each line of a .env is applied, or named', () => {
  for (const [line, value, warning] of [
    ['export TZ=UTC', 'UTC'],
    ['TZ = UTC', 'UTC'],
    ['TZ=UTC # why', 'UTC'],
    ['TZ= # none', ''],
    ['TZ=a#b=c', 'a#b=c'],
    ['TZ="a # \\"b\\"" # why', 'a # "b"'],
    ["TZ='$a \\b'", '$a \\b'],
    ['# TZ=a\n; TZ=b', undefined],
    ['TZ=a\nTZ=b', 'b', /env:2: TZ is set again/],
    ['TZ=$HOME', '$HOME', /not expanded/],
    ['TZ: UTC', undefined, /env:1 is ignored/],
    ['TZ="UTC', undefined, /env:1 is ignored/],
    ['TZ=a \\', undefined, /env:1 is ignored/],
    ['SHARDGLASS_LOG_LEVLE=debug', undefined, /SHARDGLASS_LOG_LEVLE is not a setting/],
    ['SHARDGLAS_LOG_LEVEL=debug', undefined, /is not a setting/],
    ['shardglass_log_level=debug', undefined, /is not a setting/],
    ['SHARDGLASS_TRACE_SAMPLE=1', undefined],
  ]) {
    write('.env', line)
    const { variables, warnings } = readEnv()
    assert.equal(variables.TZ, value, line)
    assert.match(warnings.join(), warning ?? /^$/, line)
  }
})

test("the dashboard's variables are known settings", () => {
  for (const name of variableNames(DASHBOARD_FLAGS)) assert.ok(PROCESS_VARIABLES.has(name), name)
})

test("a clone's .env applies unless the environment overrides it; an application's is only named", () => {
  write('.env', 'export SHARDGLASS_DATA=/big/disk\nSHARDGLASS_BASE_PORT=5100\n')
  const env = { SHARDGLASS_BASE_PORT: '6100' }
  assert.match(applyLocalEnv(env, folder).join(), /^\S+:2: SHARDGLASS_BASE_PORT is overridden/)
  assert.deepEqual(env, { SHARDGLASS_BASE_PORT: '6100', SHARDGLASS_DATA: '/big/disk' })
  const installed = { SHARDGLASS_HOME: folder }
  assert.match(
    applyLocalEnv(installed, join(folder, 'admin')).join(),
    /SHARDGLASS_DATA is not used/,
  )
  assert.deepEqual(installed, { SHARDGLASS_HOME: folder })
  write('.env', 'SHARDGLASS_LISTEN=0.0.0.0:4101')
  assert.match(applyLocalEnv({}, folder).join(), /SHARDGLASS_LISTEN has no effect/)
})

test("--context overrides another cluster's variables, and flags override it", () => {
  write('context.json', pretty({ shardmasters: 'http://a', tokenFile: 'a.token', tlsCa: 'ca.crt' }))
  process.env.OTHER_TOKEN = 'other'
  const options = (...argv) => {
    const program = new Command().option('--context <dir>').option('--tls-ca <path>')
    program.addOption(new Option('--token <token>').env('OTHER_TOKEN'))
    return optionsInContext(program.parse(argv, { from: 'user' }))
  }
  const { token, tokenFile, tlsCa } = options('--context', folder, '--tls-ca', 'mine')
  assert.deepEqual([token, tokenFile, tlsCa], [undefined, join(folder, 'a.token'), 'mine'])
  assert.throws(() => options('--context', join(folder, 'admin')), /name the admin folder/)
})

test.run()
