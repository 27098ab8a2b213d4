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
import { readFirstStart, readMachineFile } from '../../../ops/agent/folder.ts'
import { DeploymentFolder } from '../../../ops/legacy-init/folder.ts'
import { withFleet } from '../../../ops/legacy-init/plan.ts'
import { parseHost } from '../../../ops/provision/flag-kinds.ts'
import { dealReplicas, foundingWarnings } from '../../../ops/provision/founding.ts'
import { optionsInContext } from '../../../ops/shardctl/context.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { issuersOf, readCertificates } from '../../../server/tls/certificates.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { freeBase } from '../../support/cluster/cluster.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite("a deployment's folder")
const folder = mkdtempSync(join(tmpdir(), 'deploy-'))
const at = (...parts) => join(folder, 'prod', ...parts)
const HOSTS = ['localhost', '127.0.0.2', '::1']
/** Nothing listens there, so every command finds the cluster down. */
let base = 0

prepare(test, async () => {
  base = await freeBase()
  process.chdir(folder)
})

test.after(() => rmSync(folder, { recursive: true }))

/** As a process. */
function program(line, expected = 0, env = process.env) {
  const args = [join(ROOT, 'dist/ops/deploy.js'), ...line.split(' ')]
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: folder,
    env,
    timeout: 120_000,
  })
  assert.is(status, expected, `${line}: ${stderr}`)
  return `${stdout}${stderr}`
}

/** As a function, which saves a start. Resolves to what the program would print. */
async function shardglass(line) {
  const [name, ...argv] = line.split(' ')
  // From the build, which finds the files that the package ships.
  const file = name === 'add' || name === 'replace' ? 'commands' : name
  const commands = await import(join(ROOT, `dist/ops/legacy-init/${file}.js`))
  return (await commands[name](argv)).join('\n')
}

const refusalOf = line =>
  shardglass(line).then(
    output => assert.unreachable(`${line} succeeded: ${output}`),
    ({ message }) => message,
  )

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

const dealt = (zones, size = 3) =>
  dealReplicas(
    [...zones].map((zone, index) => ({ index, zone: zone.trim() })),
    [0, 1, 2, 3, 4],
    size,
  )

test('replicas spread evenly, and no machine has two of one group', () => {
  for (let length = 3; length <= 18; length++) {
    const groups = dealt(' '.repeat(length))
    for (const { members } of groups) assert.is(new Set(members).size, 3)
    const all = groups.flatMap(({ members }) => members)
    const loads = Array.from({ length }, (_, at) => all.filter(({ index }) => index === at).length)
    assert.ok(Math.max(...loads) - Math.min(...loads) <= 1)
  }
})

test('a group uses as many zones as it can, and a zone with its majority is named', () => {
  for (const [zones, size, spread, warning] of [
    ['aabbcc', 3, '1,1,1', /^$/],
    ['aaaabc', 3, '1,1,1', /^$/],
    ['abcd', 3, '1,1,1', /^$/],
    ['aaabbbccc', 5, '1,2,2', /^$/],
    ['aaab', 3, '1,2', /^a group loses its majority if zone a fails[^,]*$/],
    ['abc', 2, '1,1', /tolerates no failure/],
  ]) {
    const groups = dealt(zones, size)
    for (const { members } of groups) {
      const counts = [...new Set(zones)].map(
        zone => members.filter(one => one.zone === zone).length,
      )
      assert.is(counts.filter(Boolean).sort().join(), spread, zones)
    }
    assert.match(foundingWarnings(groups).join(), warning, zones)
  }
})

test('the registry overrides the list of machines, which only a retirement shortens', () => {
  const address = { name: 'm', host: 'm', basePort: 4100, zone: '', isFilled: true }
  const listed = { ...address, gids: [1], services: ['archive'], since: 5 }
  const record = (state, revision, orders = [], more = {}) => {
    const replicas = orders.map((order, gid) => ({ gid, order }))
    return { ...address, state, revision, replicas, services: [], ...more }
  }
  const other = record('active', 7, [], { name: 'n', services: ['archive'] })
  for (const [what, machines, records, expected] of [
    ['not started yet', [listed], [], ['m 1 archive']],
    ['its service is elsewhere', [listed], [other], ['m 1', 'n archive']],
    ['moved replicas', [listed], [record('active', 7, ['run', 'stop', 'run'])], ['m 0 2']],
    ['being replaced', [listed], [record('decommissioning', 7, ['run'])], ['m 0']],
    ['retired', [listed], [record('retired', 7)], []],
    ['added again after its retirement', [listed], [record('retired', 5)], ['m 1 archive']],
    ['on a new disk', [listed], [record('retired', 7), record('active', 7, ['run'])], ['m 0']],
    ['added from another workstation', [], [other], ['n archive']],
    ['a name that is no folder', [], [record('active', 7, [], { name: '../m' })], []],
  ]) {
    const plan = withFleet({ machines }, { revision: 9, machines: records })
    const rows = plan.machines.map(one => [one.name, ...one.gids, ...one.services].join(' '))
    assert.equal(rows, expected, what)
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

test('init names a mistake and writes nothing', async () => {
  for (const [flags, cause] of [
    ['a,A,b', 'different host names'],
    ['a,b:4100,c', 'the item "b:4100"'],
    ['a,,b,c', 'an empty item'],
    ['a,b', 'need 3 machines'],
    ['a,b,admin', 'cannot be called admin'],
    ['a@x,a@y,b', 'different host names'],
    ['a@,b,c', 'the item "a@"'],
    ['a@x@y,b,c', 'the item "a@x@y"'],
  ]) {
    assert.match(await refusalOf(`init --out prod --machines ${flags}`), cause)
    assert.not(existsSync(at()))
  }
})

test("machines get their own certificate, and neither the CA's key nor a client token", async () => {
  program(`init --out prod --machines LocalHost@a,127.0.0.2@b,[0::1]@c --base-port ${base}`, 0, {
    PATH: '',
  })
  for (const host of HOSTS) await assertUsable(host)
  for (const name of Object.keys(secrets())) assert.is(statSync(at(name)).mode & 0o077, 0, name)
  const onMachines = Object.values(contents(/^(?!admin)/)).join()
  for (const secret of Object.values(contents(/ca\.key|(admin|reader|backup)\.token/)))
    assert.not.match(onMachines, secret.trim())
  assert.not.match(Object.values(contents(/^admin/)).join(), '127.0.0.1:4')
})

test('a folder names its machine, and its founding replicas', () => {
  const masters = ['localhost', '127.0.0.2', '[::1]'].map(host => `https://${host}:${base + 1}`)
  const { name, zone, isFilled, seeds } = readMachineFile(at('::1'))
  assert.equal([name, zone, isFilled, seeds], ['::1', 'c', true, masters])
  const { replicas, services, shardmasters } = readFirstStart(at('::1'))
  assert.equal([services, shardmasters], [[], masters])
  assert.equal(
    replicas.map(({ gid, replica, founders }) => [gid, founders[replica]]),
    [1, 101, 102].map((offset, gid) => [gid, `https://[::1]:${base + offset}`]),
  )
  assert.equal(readFirstStart(at('localhost')).services, ['archive', 'dashboard'])
})

test('each job gets a token of its own role', () => {
  const records = JSON.parse(contents()['::1/tokens.json'])
  const roleOf = file =>
    records.find(({ hash }) => hash === hashToken(contents()[file].trim())).role
  const files = ['admin/admin.token', 'admin/prometheus/reader.token', 'admin/backup/backup.token']
  assert.equal(files.map(roleOf), ['admin', 'monitor', 'backup'])
})

test('a refused command changes nothing', async () => {
  const before = contents()
  for (const [line, cause] of [
    ['init --machines x,y,z', 'exists already'],
    ['add --machines localhost', 'of this cluster already'],
    ['add --machines x --extend 7', 'no group 7'],
    ['add --machines x --extend 1 --spare', 'only one of'],
    ['add --machines admin', 'cannot be called admin'],
    ['replace --machine x --with y', 'no machine x'],
    ['renew --ca switch', '--ca add first'],
  ]) {
    assert.match(await refusalOf(`${line} --out prod`), cause)
  }
  renameSync(at('admin/ca.key'), at('away'))
  assert.match(program('add --machines x --out prod', 78), 'ca.key is missing')
  renameSync(at('away'), at('admin/ca.key'))
  assert.equal(contents(), before)
})

test('renew replaces keys only on request', async () => {
  const changedBy = async line => {
    const before = contents()
    await shardglass(line)
    return Object.entries(contents())
      .flatMap(([name, text]) => (text === before[name] ? [] : [name]))
      .sort()
  }
  const paths = (...names) => HOSTS.flatMap(host => names.map(name => `${host}/tls/${name}`)).sort()
  assert.equal(await changedBy('renew --out prod'), paths('node.crt'))
  assert.equal(await changedBy('renew --out prod --new-keys'), paths('node.crt', 'node.key'))
  for (const host of HOSTS) await assertUsable(host)
})

test('aliases stay in every later certificate, until they are removed', async () => {
  const namesAfter = async flags => {
    await shardglass(`renew --out prod${flags}`)
    return readCertificates(at('localhost/tls/node.crt'))[0].subjectAltName
  }
  const all = 'DNS:localhost, DNS:kv.example.com, IP Address:127.0.0.9'
  assert.is(await namesAfter(' --aliases KV.example.com,127.0.0.9'), all)
  assert.is(await namesAfter(''), all)
  assert.is(await namesAfter(' --aliases none'), 'DNS:localhost')
})

test('renew warns of a short validity for as long as that is kept', async () => {
  for (const line of ['renew --out prod --days 2', 'renew --out prod'])
    assert.match(await shardglass(line), 'last only 2 days')
  assert.not.match(await shardglass('renew --out prod --days 365'), 'last only')
})

test('a command does not write over the plan that another has changed meanwhile', async () => {
  const slower = new DeploymentFolder(at())
  const plan = slower.readPlan()
  await shardglass('renew --out prod --days 364')
  const before = contents()
  assert.throws(() => slower.update(plan, plan, { renewal: 'keys' }), /another command has changed/)
  assert.equal(contents(), before)
})

test('in each step to a new CA, updated machines and the others trust each other', async () => {
  const read = () => ['node.crt', 'ca.crt'].map(name => readCertificates(at('::1/tls', name)))
  const [first] = read()
  for (const step of ['add', 'switch', 'drop']) {
    const [oldChain, oldCas] = read()
    await shardglass(`renew --out prod --ca ${step}`)
    const [chain, cas] = read()
    assert.ok(issuersOf(chain, oldCas) && issuersOf(oldChain, cas), step)
    if (step === 'add') assert.match(await refusalOf('renew --out prod --ca drop'), 'switch first')
  }
  assert.is(issuersOf(first, read()[1]), null)
})

test('a new CA certifies no key that the old one has certified', async () => {
  const keys = () => HOSTS.map(host => contents()[`${host}/tls/node.key`])
  const switches = [
    () => shardglass('renew --out prod --ca switch'),
    // As if the switch had been interrupted before it issued the certificates.
    async () => {
      renameSync(at('admin/next-ca.key'), at('admin/ca.key'))
      await shardglass('renew --out prod')
    },
  ]
  for (const switchCa of switches) {
    const before = keys()
    await shardglass('renew --out prod --ca add')
    await switchCa()
    await shardglass('renew --out prod --ca drop')
    for (const key of keys()) assert.not.ok(before.includes(key))
  }
})

test('add and replace work while the cluster is down, and change no other machine', async () => {
  appendFileSync(at('::1/Procfile'), '# mine\n')
  const before = contents(/^(?!admin)/)
  for (const [line, host, said, isFilled, replaces] of [
    ['add --extend 2 --machines 127.0.0.4@d', '127.0.0.4', 'members add 2 https', false, undefined],
    ['add --spare --machines 127.0.0.5@d', '127.0.0.5', 'by itself', true, undefined],
    ['replace --machine localhost --with 127.0.0.6@d', '127.0.0.6', 'To undo', true, 'localhost'],
  ]) {
    const output = await shardglass(`${line} --out prod`)
    for (const text of [said, 'using the last known list']) assert.match(output, text)
    const machine = readMachineFile(at(host))
    assert.equal([machine.zone, machine.isFilled], ['d', isFilled], line)
    assert.is(readFirstStart(at(host))?.replaces, replaces, line)
    await assertUsable(host)
  }
  assert.equal({ ...contents(/^(?!admin)/), ...before }, contents(/^(?!admin)/))
})

test('a machine that replaces itself keeps its zone, and founds nothing again', async () => {
  await shardglass('replace --machine ::1 --with ::1 --out prod')
  const { replicas, replaces } = readFirstStart(at('::1'))
  assert.equal([readMachineFile(at('::1')).zone, replicas, replaces], ['c', [], '::1'])
})

test('a folder of an earlier release keeps its secrets and files, and is told what is new', async () => {
  const config = 'admin/prometheus/prometheus.yml'
  const current = contents()[config]
  const earlier = current.replace(/# Exemplars.*(?=rule_files)/s, '')
  writeFileSync(at(config), earlier)
  rmSync(at('admin/backup'), { recursive: true })
  const before = secrets()
  const output = await shardglass('renew --out prod')
  assert.match(output, 'compare it with prometheus.yml.new')
  assert.match(output, 'token create backup --role backup > prod/admin/backup/backup.token')
  assert.equal([contents()[config], contents()[`${config}.new`]], [earlier, current])
  assert.equal(secrets(), before)
  assert.ok(existsSync(at('admin/backup/shardglass-backup.service')))
  assert.not.match(await shardglass('renew --out prod'), 'prometheus.yml')
  await shardglass('add --machines 127.0.0.7 --out prod')
  assert.match(
    await shardglass('replace --machine 127.0.0.2 --with 127.0.0.8 --out prod'),
    'backup has changed',
  )
  assert.match(contents()[config], 'alerting:')
  assert.match(contents()['admin/backup/context.json'], '127.0.0.8')
})

test('run names a Procfile that foreman cannot read', () => {
  const procfile = 'kv1: true\n'
  mkdirSync(join(folder, 'old'))
  for (const text of [`\ufeff${procfile}`, `  --log-level debug\n${procfile}`]) {
    writeFileSync(join(folder, 'old/Procfile'), text)
    assert.match(program('run old', 78), 'Procfile:1 must be NAME: COMMAND')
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
  for (const output of [program('run machine', 1), `${unit.stdout}${unit.stderr}`]) {
    assert.match(output, "zone: it's # here")
    assert.match(output, '.env:2: SHARDGLASS_DATA has no effect on kv1')
  }
})

test('a Procfile without its machine.json does not start itself again', () => {
  const [, line] = /^agent: .* (run .*) \.\n$/.exec(contents()['127.0.0.4/Procfile'])
  writeFileSync(join(folder, 'old/Procfile'), 'agent: true\n')
  assert.match(program(`${line} old`, 78), /cannot read \S+machine\.json/)
})

test('run names a wrong folder and an exposed key', () => {
  assert.match(program('run prod', 78), "name one machine's folder")
  chmodSync(at('127.0.0.2/tls/node.key'), 0o644)
  assert.match(program('run prod/127.0.0.2', 78), 'can be read by other users')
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
