import { spawn } from 'node:child_process'
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { dashboardOptions } from '../../../dashboard/options.ts'
import { archiveOptions } from '../../../ops/archive/archive-options.ts'
import { localCluster, localFlags } from '../../../ops/machine/local/defaults.ts'
import { ensureSecrets, expandLocal } from '../../../ops/machine/local/setup.ts'
import { decodeTokens } from '../../../server/credentials/tokens-file.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { createLogs, escaped } from '../../../server/process/log.ts'
import {
  joinOptions,
  nameOf,
  shardkvOptions,
  shardmasterOptions,
} from '../../../server/runtime/options.ts'

const test = suite('options')
const ROOT = resolve(fileURLToPath(import.meta.url), '../../../..')
let folder = ''

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'options-'))
  chmodSync(folder, 0o700)
})

test.after.each(() => rmSync(folder, { recursive: true, force: true }))

const KV = [
  ...['--cluster', 'c', '--gid', '7', '--replica', '1', '--listen', '127.0.0.1:9001'],
  ...['--peers', '0=http://a:1,1=http://b:2/', '--shardmasters', 'http://m:1,http://m:2'],
  ...['--data', 'd', '--tokens-file', 't', '--peer-token-file', 'p'],
]

function without(flag: string): string[] {
  const at = KV.indexOf(flag)
  return KV.filter((_, index) => index !== at && index !== at + 1)
}

function refusalOf(argv: readonly string[]): string {
  try {
    shardkvOptions(argv)
  } catch (error) {
    assert.instance(error, Refusal)
    return (error as Refusal).message
  }
  throw new Error('it was not refused')
}

test('flags become options, with defaults', () => {
  const options = shardkvOptions(KV)
  assert.is(options.gid, 7)
  assert.equal(options.listen, { host: '127.0.0.1', port: 9001 })
  assert.equal(options.peers, ['http://a:1', 'http://b:2'])
  assert.equal(options.shardmasters, ['http://m:1', 'http://m:2'])
  assert.is(options.advertise, 'http://127.0.0.1:9001')
  assert.equal([options.storage, options.reads, options.autoJoin], ['disk', 'quorum', false])
})

test('an environment variable stands for a flag, and the flag wins', () => {
  process.env.SHARDGLASS_GID = '8'
  try {
    assert.is(shardkvOptions(without('--gid')).gid, 8)
    assert.is(shardkvOptions(KV).gid, 7)
  } finally {
    delete process.env.SHARDGLASS_GID
  }
})

function withVariable(name: string, text: string, check: () => void): void {
  process.env[name] = text
  try {
    check()
  } finally {
    delete process.env[name]
  }
}

test('the variable of a switch is true, false or refused, and the flag wins', () => {
  const master = localFlags(localCluster({}), 'sm1', 'c') ?? []
  const switches = {
    'begin-empty': (...more) => shardkvOptions([...KV, ...more]).beginEmpty,
    'auto-join': (...more) => shardkvOptions([...KV, ...more]).autoJoin,
    'deep-trace': (...more) => shardkvOptions([...KV, ...more]).deepTrace,
    'hold-upgrade': (...more) => shardmasterOptions([...master, ...more]).holdUpgrade,
  }
  for (const [flag, read] of Object.entries(switches)) {
    const name = `SHARDGLASS_${flag.replace('-', '_').toUpperCase()}`
    assert.is(read(), false)
    for (const text of ['true', '1', 'yes', 'on', 'TRUE', 'On', 'true\r']) {
      withVariable(name, text, () => assert.is(read(), true, `${name}=${text}`))
    }
    for (const text of ['false', '0', 'no', 'off', '', 'False', 'OFF', '0\r']) {
      withVariable(name, text, () =>
        assert.equal([read(), read(`--${flag}`)], [false, true], `${name}=${text}`),
      )
    }
    for (const text of ['flase', 'n', 'disabled', '"false"', 'y', '2']) {
      withVariable(name, text, () =>
        assert.throws(() => read(), new RegExp(`${name} must be true`)),
      )
    }
  }
  withVariable('SHARDGLASS_TRACES', 'false', () => assert.is(shardkvOptions(KV).traces, 'off'))
})

test('an empty variable is unset, not zero, and a malformed one is named', () => {
  const expected = shardkvOptions(KV)
  for (const name of ['TRACE_SAMPLE', 'TRACE_SLOW_MS', 'ARCHIVE', 'JOIN', 'STORAGE', 'LOG_LEVEL']) {
    withVariable(`SHARDGLASS_${name}`, '', () => assert.equal(shardkvOptions(KV), expected))
    withVariable(`SHARDGLASS_${name}`, '1x', () =>
      assert.match(refusalOf(KV), `SHARDGLASS_${name} must be`),
    )
  }
  withVariable('SHARDGLASS_REPLICA', '', () =>
    assert.is(refusalOf(without('--replica')), '--replica is required'),
  )
})

test('a joining replica without a group id is refused before it contacts anyone', () => {
  const argv = [...without('--gid'), '--join', 'http://m:1']
  assert.throws(() => joinOptions('shardkv', argv), /--gid is required/)
})

test('the name in log lines comes from either form of the flag, or from the variable', () => {
  withVariable('SHARDGLASS_NAME', 'c', () => {
    assert.equal(
      [['--name', 'a'], ['--name=b'], []].map(argv => nameOf(argv, 'd')),
      ['a', 'b', 'c'],
    )
  })
})

test('a flag overrides what --local stands for without a warning; the dashboard names what it ignores', () => {
  withVariable('SHARDGLASS_DATA', folder, () => {
    const warnings = []
    const argv = expandLocal(['--local=kv1a', '--listen=127.0.0.1:1', '--name', 'n'])
    joinOptions('shardkv', argv, text => warnings.push(text))
    const { listen, name, gid } = shardkvOptions(argv)
    assert.equal([listen.port, name, gid, warnings], [1, 'n', 1, []])
    dashboardOptions(['--local', '--grafana', 'http://g'], text => warnings.push(text))
    assert.equal(warnings, ['--grafana has no effect together with --local'])
  })
})

test('a size takes the usual spellings', () => {
  const archive = localFlags(localCluster({}), 'archive', 'c')
  for (const text of ['1536MB', '1.5GB', '1.5 gb', '1.5G', '1.5GiB', '1536Mi']) {
    assert.is(archiveOptions([...archive, '--keep-bytes', text]).keepBytes, 1.5 * 1024 ** 3, text)
  }
})

test('every mistake has its own message', () => {
  const bad: readonly (readonly [string, string, RegExp])[] = [
    ['--gid', '0', /--gid/],
    ['--gid', '1.5', /--gid/],
    ['--replica', '9', /--replica/],
    ['--replica', '', /--replica must be an integer/],
    ['--listen', 'nonsense', /--listen must be HOST:PORT/],
    ['--listen', 'h:70000', /--listen/],
    ['--peers', '0=http://a:1,2=http://b:1', /--peers/],
    ['--peers', '0=ftp://a', /--peers/],
    ['--peers', '0=http://a:1', /--peers does not name replica 1/],
    ['--shardmasters', 'm:1', /--shardmasters/],
    ['--shardmasters', '1=http://m:1,http://m:2', /--shardmasters must be .*0=http/],
    ['--cluster', 'a b', /--cluster/],
  ]
  for (const [flag, value, sentence] of bad) {
    assert.match(refusalOf([...without(flag), flag, value]), sentence)
  }
  assert.match(refusalOf(without('--gid')), /--gid/)
  assert.match(refusalOf(without('--data')), /--data is required/)
  assert.match(refusalOf([...KV, '--reads', 'fast']), /--reads/)
  assert.match(refusalOf([...KV, '--no-such-flag']), /unknown option/)
  assert.is(shardkvOptions([...without('--data'), '--storage', 'memory']).data, undefined)
})

test('allowed CORS origins are written as browsers send them', () => {
  const of = (list: string) => shardkvOptions([...KV, '--cors-origin', list]).corsOrigin
  assert.is(shardkvOptions(KV).corsOrigin, undefined)
  assert.equal(of('https://a.example.org,http://localhost:3000'), [
    'https://a.example.org',
    'http://localhost:3000',
  ])
  assert.equal(of('*'), ['*'])
  for (const bad of ['a.example.org', 'https://a.example.org/', 'https://a.example.org/app', '']) {
    assert.match(
      refusalOf([...KV, '--cors-origin', bad]),
      /--cors-origin must be a list of origins/,
    )
  }
})

test('the local cluster has the ports that the contract names', () => {
  const ports = Object.fromEntries(localCluster({}).nodes.map(({ name, port }) => [name, port]))
  assert.equal(ports, {
    ...{ sm1: 4101, sm2: 4102, sm3: 4103 },
    ...{ kv1a: 4211, kv1b: 4212, kv1c: 4213 },
    ...{ kv2a: 4221, kv2b: 4222, kv2c: 4223 },
    ...{ kv3a: 4231, kv3b: 4232, kv3c: 4233 },
  })
  const moved = localCluster({ SHARDGLASS_BASE_PORT: '9100' })
  assert.is(moved.nodes.find(({ name }) => name === 'kv3c')?.port, 9233)
  assert.equal(moved.ports, { archive: 9300, prometheus: 9390, dashboard: 9400 })
  for (const text of ['0', 'x', '65500']) {
    assert.throws(() => localCluster({ SHARDGLASS_BASE_PORT: text }), /SHARDGLASS_BASE_PORT/)
  }
})

test('each local name stands for a full set of flags, and the Procfile names exactly these', () => {
  const cluster = localCluster({})
  for (const { name, kind, gid, replica } of cluster.nodes) {
    const flags = localFlags(cluster, name, 'c') ?? []
    const options = kind === 'shardkv' ? shardkvOptions(flags) : shardmasterOptions(flags)
    assert.is(options.replica, replica)
    assert.is(options.peers.length, 3)
    if ('autoJoin' in options) assert.is(options.autoJoin, gid < 3, name)
  }
  assert.is(localFlags(cluster, 'kv9z', 'c'), null)
  const archive = archiveOptions(localFlags(cluster, 'archive', 'c') ?? [])
  assert.equal(archive.listen, { host: '127.0.0.1', port: 4300 })
  assert.is(archive.keepBytes, 2 * 1024 ** 3)
  const procfile = readFileSync(join(ROOT, 'Procfile'), 'utf8')
  const lines = [...procfile.matchAll(/^(\w+): exec sh ops\/supervise\.sh (\w+)$/gm)]
  const named = lines.map(match => [match[1], match[2]])
  const nodes = cluster.nodes.map(({ name }) => [name, name])
  assert.equal(
    named.filter(([name]) => /^(?:sm|kv)/.test(name ?? '')),
    nodes,
  )
  const services = [...cluster.services, cluster.front].map(({ name }) => [name, name])
  assert.equal(
    named.filter(([name]) => !/^(?:sm|kv)/.test(name ?? '')),
    services,
  )
})

test('secrets are made once, for all who start at the same time, and for nobody else', async () => {
  const data = join(folder, 'data')
  const program = `import { localCluster } from './ops/machine/local/defaults.ts'
    import { ensureSecrets } from './ops/machine/local/setup.ts'
    import { readSecret } from './server/credentials/secrets.ts'
    const cluster = localCluster()
    const id = ensureSecrets(cluster)
    console.log([id, readSecret(cluster.files.adminToken), readSecret(cluster.files.peerToken)].join())`
  const env = { ...process.env, SHARDGLASS_DATA: data }
  const outputs = await Promise.all(
    Array.from({ length: 5 }, () =>
      outputOf(['--import', 'tsx', '--input-type=module', '-e', program], env),
    ),
  )
  assert.is(new Set(outputs).size, 1, outputs.join('\n'))
  const cluster = localCluster({ SHARDGLASS_DATA: data })
  assert.is(statSync(data).mode & 0o777, 0o700)
  for (const file of Object.values(cluster.files)) assert.is(statSync(file).mode & 0o777, 0o600)
  const { adminToken, readerToken, tokens } = cluster.files
  const [admin, reader] = [adminToken, readerToken].map(file => readFileSync(file, 'utf8').trim())
  assert.equal(decodeTokens(readFileSync(tokens, 'utf8')), [
    { name: 'admin', role: 'admin', hash: hashToken(admin ?? '') },
    { name: 'reader', role: 'reader', hash: hashToken(reader ?? '') },
  ])
})

test('secrets that others can read are refused', () => {
  const cluster = localCluster({ SHARDGLASS_DATA: folder })
  ensureSecrets(cluster)
  chmodSync(cluster.files.adminToken, 0o644)
  assert.throws(() => ensureSecrets(cluster), /can be read by other users; run: chmod go-rwx/)
  chmodSync(cluster.files.adminToken, 0o600)
  chmodSync(folder, 0o755)
  ensureSecrets(cluster) // names are no secrets
  chmodSync(folder, 0o757)
  assert.throws(() => ensureSecrets(cluster), /is writable by other users.*run: chmod go-w/)
})

test('the data of a cluster stays with its ports', () => {
  const at = (base: string) => localCluster({ SHARDGLASS_DATA: folder, SHARDGLASS_BASE_PORT: base })
  ensureSecrets(at('9100'))
  assert.throws(() => ensureSecrets(at('9200')), /base port 9100.*SHARDGLASS_BASE_PORT=9100/)
  ensureSecrets(at('9100'))
})

test('a folder that cannot be made is refused with what is in the way', () => {
  const file = join(folder, 'file')
  writeFileSync(file, '')
  const cluster = localCluster({ SHARDGLASS_DATA: join(file, 'data') })
  assert.throws(
    () => ensureSecrets(cluster),
    /data cannot be created: .*file is a file, not a folder/,
  )
})

test('a node with bad flags says one sentence and ends with the code for a refusal', async () => {
  const script = join(ROOT, 'ops/start-shardkv.ts')
  const child = spawn(process.execPath, ['--import', 'tsx', script, '--gid', 'x'], { cwd: ROOT })
  let output = ''
  child.stdout.on('data', chunk => {
    output += chunk
  })
  const code = await new Promise(done => child.on('close', done))
  assert.is(code, 78)
  assert.is(output.trim().split('\n').length, 1)
  assert.match(output, /refuses to start reason=/)
})

test('no value can forge a log line or speak to the terminal', () => {
  assert.is(escaped('a\nb\u001b[31m\u202e'), 'a\\u000ab\\u001b[31m\\u202e')
  const written: string[] = []
  const original = process.stdout.write
  process.stdout.write = (text: string | Uint8Array) => {
    written.push(String(text))
    return true
  }
  try {
    createLogs('n', {}).log('info', 'x\ny', { key: '\r' })
    createLogs('n', { SHARDGLASS_LOG_FORMAT: 'json' }).log('warn', 'x\ny', { key: 1 })
  } finally {
    process.stdout.write = original
  }
  assert.match(written[0] ?? '', /^\S+Z n info x\\u000ay key=\\u000d\n$/)
  const parsed = JSON.parse(written[1] ?? '')
  assert.equal([parsed.name, parsed.level, parsed.text, parsed.key], ['n', 'warn', 'x\ny', 1])
})

function outputOf(args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
  return new Promise(done => {
    const child = spawn(process.execPath, args, { cwd: ROOT, env })
    let output = ''
    child.stdout.on('data', chunk => {
      output += chunk
    })
    child.stderr.on('data', chunk => {
      output += chunk
    })
    child.on('close', () => done(output))
  })
}

test.run()
