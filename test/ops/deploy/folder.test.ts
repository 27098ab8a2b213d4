import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command, Option } from 'commander'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { groupUrls, parseHost, withGroups } from '../../../ops/deploy/plan.ts'
import { optionsInContext } from '../../../ops/shardctl/context.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { issuersOf, readCertificates } from '../../../server/tls/certificates.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { ROOT } from '../../support/cluster/child.ts'

const test = suite("a deployment's folder")
const folder = mkdtempSync(join(tmpdir(), 'deploy-'))
const at = (...parts) => join(folder, 'prod', ...parts)
const HOSTS = ['db1.example', '127.0.0.2', '::1']

test.after(() => rmSync(folder, { recursive: true }))

function shardglass(line, expected = 0, env = process.env) {
  const args = [join(ROOT, 'dist/ops/deploy.js'), ...line.split(' ')]
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: folder, env })
  assert.is(status, expected, `${line}: ${stderr}`)
  return `${stdout}${stderr}`
}

function contents(pattern = /./) {
  const names = readdirSync(at(), { recursive: true }).filter(
    name => pattern.test(name) && statSync(at(name)).isFile(),
  )
  return Object.fromEntries(names.map(name => [name, readFileSync(at(name), 'utf8')]))
}

const secrets = () => contents(/\.key$|\.token$|tokens.json$/)

async function assertUsable(host) {
  const [tlsCert, tlsKey, tlsCa] = ['node.crt', 'node.key', 'ca.crt'].map(name =>
    at(host, 'tls', name),
  )
  await TlsContext.open({ tlsCert, tlsKey, tlsCa }, { isPeer: true, host })
}

test('replicas spread evenly, and no machine has two of one group', () => {
  for (let length = 3; length <= 12; length++) {
    const hosts = Array.from({ length }, (_, index) => `m${index}`)
    const plan = withGroups(
      { basePort: 4100, lastGid: 0, machines: [] },
      { hosts, count: 4, size: 3, shardmasters: null },
    )
    for (const gid of [0, 1, 2, 3, 4]) assert.is(groupUrls(plan, gid).length, 3)
    const loads = plan.machines.map(({ replicas }) => replicas.length)
    assert.ok(Math.max(...loads) - Math.min(...loads) <= 1)
  }
})

test('an invalid host name reaches no path, shell or certificate', () => {
  for (const text of [
    '',
    '..',
    'a/b',
    'a b',
    'a:1',
    'https://a',
    'a\nb',
    '$x',
    '-a',
    '0.0.0.0',
    '::',
    '10.0.1',
  ]) {
    assert.is(parseHost(text), null, text)
  }
})

test('init names a mistake and writes nothing', () => {
  for (const [flags, cause, env] of [
    ['a,A,b', 'different host names'],
    ['a,b:4100,c', 'the item "b:4100"'],
    ['a,,b,c', 'an empty item'],
    ['a,b', 'need 3 machines'],
    ['a,b,admin', 'cannot be called admin'],
    ['a,b,c,d,e,f,g --groups 1', 'g would run nothing'],
    ['a,b,c', 'openssl is not installed', { PATH: folder }],
  ]) {
    assert.match(shardglass(`init --out prod --machines ${flags}`, 78, env), cause)
    assert.not(existsSync(at()))
  }
})

test("machines get their own certificate, and neither the CA's key nor a client token", async () => {
  shardglass('init --out prod --machines DB1.example,127.0.0.2,[0::1]')
  for (const host of HOSTS) await assertUsable(host)
  for (const name of Object.keys(secrets())) assert.is(statSync(at(name)).mode & 0o077, 0, name)
  const onMachines = Object.values(contents(/^(?!admin)/)).join()
  for (const secret of Object.values(contents(/ca\.key|(admin|reader|backup)\.token/)))
    assert.not.match(onMachines, secret.trim())
  assert.not.match(Object.values(contents(/^admin/)).join(), '127.0.0.1:4')
})

test('each job gets a token of its own role', () => {
  const records = JSON.parse(contents()['::1/tokens.json'])
  const roleOf = file =>
    records.find(({ hash }) => hash === hashToken(contents()[file].trim())).role
  const files = ['admin/admin.token', 'admin/prometheus/reader.token', 'admin/backup/backup.token']
  assert.equal(files.map(roleOf), ['admin', 'monitor', 'backup'])
})

test('a refused command changes nothing', () => {
  const before = contents()
  for (const [line, cause] of [
    ['init --machines x,y,z', 'exists already'],
    ['add --machines db1.example', 'of this cluster already'],
    ['add --machines x --extend 7', 'no group 7'],
    ['replace --machine x --with y', 'no machine x'],
    ['renew --ca switch', '--ca add first'],
  ]) {
    assert.match(shardglass(`${line} --out prod`, 78), cause)
  }
  renameSync(at('admin/ca.key'), at('away'))
  assert.match(shardglass('add --machines x --out prod', 78), 'ca.key is missing')
  renameSync(at('away'), at('admin/ca.key'))
  assert.equal(contents(), before)
})

test('renew replaces keys only on request', async () => {
  const changedBy = line => {
    const before = contents()
    shardglass(line)
    return Object.entries(contents())
      .flatMap(([name, text]) => (text === before[name] ? [] : [name]))
      .sort()
  }
  const paths = (...names) => HOSTS.flatMap(host => names.map(name => `${host}/tls/${name}`)).sort()
  assert.equal(changedBy('renew --out prod'), paths('node.crt'))
  assert.equal(changedBy('renew --out prod --new-keys'), paths('node.crt', 'node.key'))
  for (const host of HOSTS) await assertUsable(host)
})

test('in each step to a new CA, updated machines and the others trust each other', () => {
  const read = () => ['node.crt', 'ca.crt'].map(name => readCertificates(at('::1/tls', name)))
  const [first] = read()
  for (const step of ['add', 'switch', 'drop']) {
    const [oldChain, oldCas] = read()
    shardglass(`renew --out prod --ca ${step}`)
    const [chain, cas] = read()
    assert.ok(issuersOf(chain, oldCas) && issuersOf(oldChain, cas), step)
    if (step === 'add') assert.match(shardglass('renew --out prod --ca drop', 78), 'switch first')
  }
  assert.is(issuersOf(first, read()[1]), null)
})

test('replacing the first machine moves the archive, and keeps secrets and edits', async () => {
  appendFileSync(at('::1/Procfile'), '# mine\n')
  const before = secrets()
  const output = shardglass('replace --machine db1.example --with db4.example --out prod')
  assert.match(output, 'units to 127.0.0.2, ::1')
  assert.equal({ ...secrets(), ...before }, secrets())
  assert.match(contents()['::1/Procfile.bak'], '# mine')
  assert.match(contents()['::1/Procfile'], '--archive https://db4.example:4300')
  await assertUsable('db4.example')
})

test('a folder of an earlier release keeps its secrets and files, and is told what is new', () => {
  const config = 'admin/prometheus/prometheus.yml'
  const current = contents()[config]
  const earlier = current.replace(/# Exemplars.*(?=rule_files)/s, '')
  writeFileSync(at(config), earlier)
  rmSync(at('admin/backup'), { recursive: true })
  const before = secrets()
  const output = shardglass('renew --out prod')
  assert.match(output, 'compare it with prometheus.yml.new')
  assert.match(output, 'token create backup --role backup > prod/admin/backup/backup.token')
  assert.equal([contents()[config], contents()[`${config}.new`]], [earlier, current])
  assert.equal(secrets(), before)
  assert.ok(existsSync(at('admin/backup/shardglass-backup.service')))
  assert.not.match(shardglass('renew --out prod'), 'warning')
  shardglass('add --machines db5.example --out prod')
  assert.match(
    shardglass('replace --machine db4.example --with db6.example --out prod'),
    'backup has changed',
  )
  assert.match(contents()[config], 'alerting:')
  assert.match(contents()['admin/backup/context.json'], 'db6.example')
})

test('run names a Procfile that foreman cannot read', () => {
  const procfile = contents()['::1/Procfile']
  for (const text of [`\ufeff${procfile}`, `  --log-level debug\n${procfile}`]) {
    writeFileSync(at('::1/Procfile'), text)
    assert.match(shardglass('run prod/::1', 78), 'Procfile:1 must be NAME: COMMAND')
  }
})

test('a process gets the same .env under run and under systemd, with the same warnings', () => {
  const home = join(folder, 'machine')
  mkdirSync(join(home, 'systemd'), { recursive: true })
  const files = {
    '.env': `export TZ="it's # here" # why\nSHARDGLASS_DATA=/big/disk\n`,
    Procfile: 'kv1: echo "zone: $TZ" --data d\n',
    'systemd/shardglass.target': '',
    // Stands in for a node, and passes on what else Node is asked to run.
    node: `#!/bin/sh\n[ "$2" = env ] && exec '${process.execPath}' "$@"\necho "zone: $TZ"\n`,
  }
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(home, name), text, { mode: 0o700 })
  const unit = spawnSync('sh', [join(ROOT, 'ops/shardglass.sh'), 'shardkv'], {
    cwd: home,
    env: { ...process.env, NODE: join(home, 'node') },
  })
  for (const output of [shardglass('run machine', 1), `${unit.stdout}${unit.stderr}`]) {
    assert.match(output, "zone: it's # here")
    assert.match(output, '.env:2: SHARDGLASS_DATA has no effect on kv1')
  }
})

test('run names a wrong folder and an exposed key', () => {
  assert.match(shardglass('run prod', 78), "name one machine's folder")
  chmodSync(at('127.0.0.2/tls/node.key'), 0o644)
  assert.match(shardglass('run prod/127.0.0.2', 78), 'can be read by other users')
})

test("--context overrides another cluster's variables, and flags override it", () => {
  process.env.OTHER_TOKEN = 'other'
  const options = (...argv) => {
    const program = new Command().option('--context <dir>').option('--tls-ca <path>')
    program.addOption(new Option('--token <token>').env('OTHER_TOKEN'))
    return optionsInContext(program.parse(argv, { from: 'user' }))
  }
  const { token, tokenFile, tlsCa } = options('--context', at('admin'), '--tls-ca', 'mine')
  assert.equal([token, tokenFile, tlsCa], [undefined, at('admin/admin.token'), 'mine'])
  assert.throws(() => options('--context', at()), /name the admin folder/)
})

test.run()
