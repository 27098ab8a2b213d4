// What `npm run dist` makes, as an operator uses it on a Debian that has nothing else. The tests are
// steps of one story. No systemd runs there: the service is started as its unit says.

import assert from 'node:assert/strict'
import {
  cpSync,
  existsSync,
  globSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { suite } from 'uvu'
import { writeDebianPackage } from '../../ops/build/release/debian-package.ts'
import { version } from '../../server/process/version.ts'
import { ROOT } from '../support/cluster/child.ts'
import { DebianRoot } from '../support/debian-root.ts'
import { copyTree, run } from '../support/installed.ts'
import { prepare } from '../support/prepare.ts'
import { until } from '../support/until.ts'

if (process.getuid() !== 0) {
  console.log('SKIPPED: debootstrap needs root')
  process.exit(0)
}

const test = suite('npm run dist')
const MACHINES = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
const NAME = `shardglass-${version}-linux-${process.arch}`
const HOME = '/home/an operator'
/** Another Node, offered in each way that a script could take it. It records its use. */
const WITH_OTHER_NODE = 'export PATH=/other:$PATH NODE=/other/node'
const debian = new DebianRoot()
const inRoot = (...path: string[]): string => join(debian.path, ...path)
const read = (...path: string[]): string => readFileSync(join(...path), 'utf8')
const release = join(debian.folder, 'release')
const tree = join(debian.folder, NAME)
const asOperator = (script: string) => debian.sh(`cd '${HOME}'\n${script}`, 'operator')

/** The commands of the first shell block below a heading. */
function commandsOf(page: string, heading: string): string[] {
  const block = /```sh\n(.*?)```/s.exec(read(ROOT, page).split(`# ${heading}\n`)[1])[1]
  const lines = block.replaceAll('linux-x64', `linux-${process.arch}`).replaceAll(/ +# .*/g, '')
  return lines.split('\n').filter(Boolean)
}

const [unpack, setPath, makeSecret, serve, ...use] = commandsOf('README.md', 'Deploy it')
const connect = use.filter(line => line.startsWith('export')).join('\n')
const onWorkstation = (script: string) => asOperator(`${setPath}\n${connect}\n${script}`)

/** The pid, binary and command line of each process in the root that runs a Node. */
async function nodes(): Promise<string[]> {
  const script = `for p in /proc/[0-9]*; do echo \${p##*/} "$(readlink $p/exe)" "$(tr '\\0' ' ' <$p/cmdline)"; done`
  return (await debian.sh(script)).split('\n').filter(line => line.includes('/node '))
}

async function stop(pidFiles: string): Promise<void> {
  await debian.sh(`cd '${HOME}'; kill $(cat ${pidFiles})`)
  await until('all processes have ended', async () => (await nodes()).length === 0)
}

function succeeds(what: string, attempt: () => Promise<unknown>): Promise<void> {
  let failure = null
  const tried = () =>
    attempt().then(
      () => true,
      error => {
        failure = error
        return false
      },
    )
  return until(what, tried).catch(error => assert.fail(`${error.message}: ${failure}`))
}

prepare(test, async () => {
  const started = debian.start(MACHINES)
  run('npm', ['run', 'dist', '--', release], ROOT)
  await started
  run('tar', ['-xzf', join(release, `${NAME}.tar.gz`)], debian.folder)
  cpSync(release, inRoot('release'), { recursive: true })
  await debian.sh(`useradd --no-user-group --create-home --home-dir '${HOME}' operator
    mkdir /other
    printf '#!/bin/sh\\ntouch /tmp/other-node\\nexit 1\\n' >/other/node
    chmod +x /other/node`)
})

test.after(() => debian.remove())

test('the root has no Node, Python or compiler, and the checksums hold', async () => {
  const programs = 'node nodejs npm python python3 cc gcc g++ make'
  assert.equal(await debian.sh(`for name in ${programs}; do command -v $name || :; done`), '')
  const checked = await debian.sh('cd /release; sha256sum --check --strict SHA256SUMS')
  assert.equal(checked.match(/: OK$/gm).length, globSync('*', { cwd: release }).length - 1)
})

test("the archive runs the README's deployment", async () => {
  const started = performance.now()
  await asOperator(`for folder in . ${MACHINES.join(' ')}; do
      mkdir -p $folder && cp /release/*.tar.gz $folder
      (cd $folder && ${unpack}) &
    done
    wait
    ${setPath}
    ${makeSecret}`)
  for (const machine of MACHINES) {
    const folder = inRoot(HOME, machine, NAME)
    await debian.beside('mount', '--bind', '-o', 'ro', folder, folder)
    // The three share a network, so each must be told which address is its own.
    await asOperator(`cp -p prod/cluster.secret ${machine} && cd ${machine}
      ${setPath}
      SHARDGLASS_HOST=${machine} ${serve} >log 2>&1 &
      echo $! >pid`)
  }
  await asOperator([setPath, ...use].join('\n'))
  const seconds = ((performance.now() - started) / 1000).toFixed(1)
  console.log(`\nfrom the archive to the first put: ${seconds} s`)
  assert.equal(await onWorkstation('shardctl get greeting'), 'hello')
})

test('its trace archive replays the put', async () => {
  await succeeds('the trace of the put', async () => {
    const [instance] = /\b\d+\/\d+\b/.exec(await onWorkstation('shardctl key-history greeting'))
    assert.match(await onWorkstation(`shardctl trace instance ${instance}`), /decided/)
  })
})

test('its dashboard serves pages, their scripts and styles, and the runbook', async () => {
  const cookies = join(debian.folder, 'cookies')
  const options = ['--cacert', inRoot(HOME, 'prod/ca.crt'), '-b', cookies, '-c', cookies]
  const get = (path: string, ...more: string[]) =>
    debian.beside('curl', '-fsSL', ...options, ...more, `https://${MACHINES[0]}:4400${path}`)
  const token = read(inRoot(HOME, 'prod/admin.token')).trim()
  await succeeds('the machines on the dashboard', async () => {
    await get('/login', '--data-urlencode', `token=${token}`)
    assert.match(await get('/machines'), /10\.0\.0\.3/)
  })
  const assets = [...(await get('/')).matchAll(/(?:src|href)="(\/[^"]+\.(?:js|css)[^"]*)"/g)]
  assert.ok(assets.some(([, path]) => path.includes('htmx')))
  for (const [, path] of assets) assert.notEqual(await get(path), '')
  assert.match(await get('/runbook'), /shardctl health/)
  await stop('*/pid')
})

test('every package that a program imports loads there', async () => {
  const { metafile } = await build({
    entryPoints: globSync(join(tree, 'dist/**/*.js')),
    outdir: tree,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    metafile: true,
    write: false,
  })
  const imports = Object.values(metafile.inputs).flatMap(({ imports }) => imports)
  const names = new Set(imports.filter(one => one.external).map(({ path }) => path))
  names.delete('bowser') // the AWS SDK loads it only in a browser
  assert.ok(names.has('lmdb') && names.has('age-encryption'))
  await asOperator(`cd ${NAME}
    LD_LIBRARY_PATH=runtime/lib runtime/node --input-type=module \\
      -e 'for (const name of process.argv.slice(1)) await import(name)' '${[...names].join("' '")}'`)
})

test('the commands work through links of any name, and take no other Node', async () => {
  const script = `${WITH_OTHER_NODE}; cd 'the links'`
  await asOperator(`mkdir 'the links'; ${script}
    ln -s ../${MACHINES[0]}/${NAME}/bin/shardctl first && ln -s "$PWD/first" ctl
    ln -s ../${MACHINES[0]}/${NAME}/bin/shardglass glass
    ./glass start >log 2>&1 &
    echo $! >../pid`)
  await succeeds('a put', () => asOperator(`${script}; ./ctl put colour blue`))
  await until('the dashboard', () =>
    existsSync(inRoot(HOME, 'the links/data/dashboard/login.link')),
  )
  await stop('pid')
  assert.ok(!existsSync(inRoot('tmp/other-node')))
  assert.deepEqual(run('find', ['-type', 'f', '-executable'], tree).trim().split('\n').sort(), [
    './bin/shardctl',
    './bin/shardglass',
    './runtime/lib/libatomic.so.1',
    './runtime/node',
  ])
})

test('the bill of materials and the licences name exactly what is shipped', () => {
  const { components } = JSON.parse(read(release, 'sbom.cdx.json'))
  const listed = components.flatMap(({ name, version, evidence }) =>
    evidence.occurrences.map(({ location }) => `${name} ${version} in ${location}`),
  )
  const packageIn = (root: string, folder: string): string => {
    const { name, version } = JSON.parse(read(root, folder, 'package.json'))
    return `${name} ${version}`
  }
  const installed = globSync('**/node_modules/{[!@]*,@*/*}/package.json', { cwd: tree })
    .map(path => path.replace('/package.json', ''))
    .map(folder => `${packageIn(tree, folder)} in ${folder}`)
  assert.deepEqual(listed.filter(one => / in node_modules/.test(one)).sort(), installed.sort())
  // The source maps of the bundles, which do not ship, name each file that went into them.
  const bundled = globSync('dist/**/*.js', { cwd: tree })
    .flatMap(path => JSON.parse(read(ROOT, `${path}.map`)).sources)
    .flatMap(source => /node_modules\/(?:.*\/node_modules\/)?(?:@[^/]+\/)?[^/]+/.exec(source) ?? [])
    .map(folder => `${packageIn(ROOT, folder)} in dist`)
  assert.ok(bundled.some(one => one.startsWith('@aws-sdk/client-s3 ')))
  assert.deepEqual(new Set(bundled).difference(new Set(listed)), new Set())
  assert.ok(listed.includes(`node ${process.versions.node} in runtime/node`))
  assert.ok(listed.some(one => one.endsWith(' in runtime/lib/libatomic.so.1')))
  const licenses = read(release, 'THIRD-PARTY-LICENSES.txt')
  for (const { name, version } of components) assert.ok(licenses.includes(`\n${name} ${version} (`))
  for (const text of ['Node.js is licensed', 'The OpenLDAP Public License', 'Amazon.com, Inc.'])
    assert.ok(licenses.includes(text), text)
})

const UNIT = '/usr/lib/systemd/system/shardglass.service'
const KEPT = 'find /etc/shardglass /var/lib/shardglass -printf "%p %u %g %m %s %T@\\n" | sort'
const shardctl = (args: string) =>
  asOperator(`${WITH_OTHER_NODE}; ${connect.replace(/,https\S+/, '')}\nshardctl ${args}`)

/** The unit's command with its variables, as its user. */
function service(suffix: string): Promise<string> {
  const values = (name: string) =>
    [...read(inRoot(UNIT)).matchAll(new RegExp(`^${name}=-?(.*)`, 'gm'))].map(([, value]) => value)
  const file = inRoot(values('EnvironmentFile')[0])
  const variables = [...values('Environment'), existsSync(file) ? read(file).trim() : '']
  const script = `${WITH_OTHER_NODE}; env ${variables.join(' ')} ${values('ExecStart')} ${suffix}`
  return debian.sh(script, values('User')[0])
}

const startService = () => service('>/tmp/service.log 2>&1 & echo $! >/tmp/service.pid')
const releases = () => globSync('release-*', { cwd: inRoot('usr/lib/shardglass') })

test('the package installs, and starts and enables nothing', async () => {
  await debian.sh('umask 077; dpkg --install /release/*.deb')
  assert.match(await shardctl('--version'), new RegExp(`^${version} `))
  assert.deepEqual(await nodes(), [])
  assert.equal(await debian.sh('find /etc -name shardglass.service'), '')
  assert.match(await service('2>&1 || echo code $?'), /--join.*\ncode 78\n$/s)
  const glibc = /libc6 \(>= (.+?)\)/.exec(await debian.sh('dpkg --status shardglass'))[1]
  assert.ok(read(ROOT, 'docs/operate/install.md').includes(`glibc ${glibc} `), glibc)
})

test("its service runs a machine with the manual's settings", async () => {
  const setUp = commandsOf('docs/operate/deploy.md', 'Start the machines')
    .filter(line => !/apt|systemctl/.test(line))
    .map(line => line.replaceAll('sudo ', '').replace(MACHINES.join(), MACHINES[0]))
  await debian.sh(`cd '${HOME}/prod'\n${setUp.join('\n')}`)
  await startService()
  await shardctl('create')
  await shardctl('put greeting packaged')
})

test('an upgrade leaves a running machine on its release, until that is restarted', async () => {
  // As in any new release, each shared chunk has a new name.
  renameSync(join(tree, 'dist/shared'), join(tree, 'dist/chunks'))
  for (const file of globSync(join(tree, 'dist/**/*.js')))
    writeFileSync(file, read(file).replaceAll('../shared/', '../chunks/'))
  const manifest = { ...JSON.parse(read(tree, 'package.json')), version: '99.0.0' }
  writeFileSync(join(tree, 'package.json'), JSON.stringify(manifest))
  const newer = writeDebianPackage({ root: ROOT, tree, output: inRoot() })
  const [old] = releases()
  const agent = read(inRoot('tmp/service.pid')).trim()
  assert.match(await debian.sh(`dpkg --install /${newer}`), new RegExp(`keep .*${old} until`))
  assert.match(await shardctl('--version'), /^99\.0\.0 /)

  const children = (await nodes()).map(line => line.split(' ')[0]).filter(pid => pid !== agent)
  await debian.sh(`kill -KILL ${children.join(' ')}`)
  await succeeds('a put through new processes', () => shardctl('put after upgrade'))
  const running = await nodes()
  assert.ok(running.some(line => line.startsWith(`${agent} `)))
  for (const line of running) assert.match(line, new RegExp(`^\\d+ \\S+/${old}/runtime/node /`))

  await stop('/tmp/service.pid')
  await startService()
  await succeeds('the key', async () => assert.equal(await shardctl('get greeting'), 'packaged'))
  for (const line of await nodes()) assert.ok(!line.includes(old), line)
  await stop('/tmp/service.pid')
  assert.ok(!existsSync(inRoot('tmp/other-node')))
})

test('a rollback keeps the data and the settings, and deletes unused releases', async () => {
  const before = await debian.sh(KEPT)
  await debian.sh('dpkg --install /release/*.deb')
  assert.equal(releases().length, 1)
  assert.equal(await debian.sh(KEPT), before)
})

test('systemd accepts the unit', async () => {
  await debian.installFromDebian('systemd')
  assert.equal(await debian.sh('systemd-analyze verify shardglass.service 2>&1'), '')
  await debian.sh('systemctl enable shardglass')
})

test('a removal and a purge keep the data, the secret and the settings', async () => {
  const before = await debian.sh(KEPT)
  assert.match(before, /cluster\.secret root shardglass 640.*identity\.json shardglass/s)
  for (const action of ['--remove', '--purge']) {
    await debian.sh(`dpkg ${action} shardglass`)
    assert.equal(await debian.sh(KEPT), before)
    assert.equal(await debian.sh('find /usr -name "shardglass*" -o -name shardctl'), '')
  }
  assert.equal(await debian.sh('find /etc -name shardglass.service'), '')
  await debian.sh('dpkg --install /release/*.deb')
  await startService()
  await succeeds('the key', async () => assert.equal(await shardctl('get greeting'), 'packaged'))
  await stop('/tmp/service.pid')
})

test('a second build, in another folder, gives the same bytes', () => {
  const clone = join(debian.folder, 'another clone')
  copyTree(clone)
  run('cp', ['-a', join(ROOT, 'node_modules'), clone], ROOT)
  // The copy has no git, which gives a build its commit and its time.
  const script = 'umask 077 && npm run build && cp "$0/dist/commit" dist && npm run dist'
  const SOURCE_DATE_EPOCH = `${statSync(join(tree, 'LICENSE')).mtimeMs / 1000}`
  run('sh', ['-c', script, ROOT], clone, { SOURCE_DATE_EPOCH })
  assert.equal(read(clone, 'release/SHA256SUMS'), read(release, 'SHA256SUMS'))
})

test.run()
