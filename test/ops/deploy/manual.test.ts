// Runs the commands of docs/operate/folders.md from the packed tarball. Machines are loopback
// addresses with a home folder each, and `scp` is a shell function that copies there. Install
// scripts are left out, as in package.test.ts.

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts, reservePort } from '../../../ops/local/ports.ts'
import { expiryMs, readCertificates } from '../../../server/tls/certificates.ts'
import { hasProgram } from '../../lab/chaos/command.ts'
import { Child, ROOT } from '../../support/cluster/child.ts'
import { freeBase, until } from '../../support/cluster/cluster.ts'
import { blocks, commandOf, SCP } from '../../support/cluster/deploy-page.ts'
import { childrenOf, isRunning, PATIENCE_MS } from '../../support/cluster/managed.ts'
import { prepare } from '../../support/prepare.ts'

const missing = [
  'prometheus',
  'prometheus-alertmanager',
  'systemd-analyze',
  'curl',
  'foreman',
].filter(name => !hasProgram(name))
if (missing.length > 0) console.log(`SKIPPED: the deployment page needs ${missing.join(', ')}`)
const test = suite('the deployment page')
const NATIVE = 'node_modules/better-sqlite3/build/Release/better_sqlite3.node'
const NET = `127.61.${process.pid % 250}.`
const CTL = 'shardctl --context prod/admin --timeout 2min'
const folder = mkdtempSync(join(tmpdir(), 'deploy-'))
const running = new Map<number | string, Child>()
let hasFailed = false
let base = 0
let prometheusAddress = ''
let alertmanagerAddress = ''
const notified = []
const webhook = createServer(async (request, response) => {
  notified.push(...(await json(request)).alerts)
  response.end()
})

prepare(test, async () => {
  base = await freeBase()
  const addresses = (await freePorts(2)).map(port => `127.0.0.1:${port}`)
  prometheusAddress = addresses[0]
  alertmanagerAddress = addresses[1]
  await once(webhook.listen(0, '127.0.0.1'), 'listening')
})

test.after(async () => {
  await Promise.all([...running.values()].map(child => child.kill('SIGTERM')))
  webhook.closeAllConnections()
  webhook.close()
  rmSync(folder, { recursive: true, force: true })
})

/** Each builds on those before it. */
function step(name, work) {
  if (missing.length > 0) return
  test(name, async () => {
    assert.not(hasFailed, 'an earlier step failed')
    await work().catch(error => {
      hasFailed = true
      for (const [who, { output }] of running) console.log(`\n${who}: ${output.slice(-3_000)}`)
      throw error
    })
  })
}

function start(script, cwd = folder) {
  const local = script
    .replaceAll('10.0.0.', NET)
    .replace(/:(4\d{3})\b/g, (_, port) => `:${port - 4100 + base}`)
  return new Child('sh').run(['sh', '-ec', `cd '${cwd}'\n${SCP}\n${local}`], {
    PATH: `${join(folder, 'global/bin')}:${process.env.PATH}`,
    SHARDGLASS_BASE_PORT: String(base),
    SHARDGLASS_SHARDS: '6',
    no_proxy: '*',
    // Makes `shardglass run` stop when this process is gone.
    npm_command: 'test',
    npm_config_prefix: join(folder, 'global'),
    npm_config_ignore_scripts: 'true',
    npm_config_prefer_offline: 'true',
  })
}

async function sh(script, expected = 0) {
  const child = start(script)
  const code = await child.gone()
  assert.is(code, expected, [script, child.output].join('\n'))
  return child.output
}

function startMachine(number, command = `exec ${blocks('Create the cluster from folders')[1]}`) {
  running.set(number, start(command, join(folder, 'homes', NET + number)))
}

function edit(path, ...replacements) {
  let text = readFileSync(join(folder, path), 'utf8')
  for (const [pattern, replacement] of replacements) {
    assert.match(text, pattern)
    text = text.replace(pattern, replacement)
  }
  writeFileSync(join(folder, path), text)
}

/** As the page says, but on this test's ports, and without the delays before a notification. */
function startMonitoring() {
  const receivers = `${blocks('Monitor', { language: 'yaml' })[0]}\n`.replace(
    /https:\S+/,
    `http://127.0.0.1:${webhook.address().port}/`,
  )
  edit(
    'prod/admin/prometheus/alertmanager.yml',
    ['receivers:\n  - name: people\n', receivers],
    [/group_wait: \w+/, 'group_wait: 1s'],
    [/group_interval: \w+/, 'group_interval: 1s'],
  )
  edit('prod/admin/prometheus/prometheus.yml', ['127.0.0.1:9093', alertmanagerAddress])
  edit('prod/admin/prometheus/alerts.yml', [/(ShardglassReplicaDown\n.*?for:) \w+/s, '$1 0s'])
  const [alertmanager, prometheus] = blocks('Monitor')
  running.set(
    'alertmanager',
    start(`exec ${alertmanager.replace('127.0.0.1:9093', alertmanagerAddress)}`),
  )
  running.set('prometheus', start(`exec ${prometheus} --web.listen-address=${prometheusAddress}`))
}

function untilFleet(what, condition) {
  return until(
    what,
    async () => condition(JSON.parse(await sh(`sleep 0.5; ${CTL} machines --json`))),
    PATIENCE_MS,
  )
}

const machineIn = ({ machines }, number) => machines.find(({ name }) => name === NET + number)

function untilSeen(expression) {
  return until(
    expression,
    async () => {
      const url = `http://${prometheusAddress}/api/v1/query?query=${encodeURIComponent(expression)}`
      const response = await fetch(url).catch(() => null)
      await new Promise(done => setTimeout(done, 250))
      return response?.ok && (await response.json()).data.result.length > 0
    },
    PATIENCE_MS,
  )
}

step('the tarball installs, and three machines serve a key', async () => {
  // From a copy without sources, so that npm cannot rebuild the dist/ that other tests run.
  const tree = join(folder, 'tree')
  mkdirSync(tree)
  const parts = ['package.json', 'dist', 'ops', 'dashboard', 'grafana', 'docs']
  execFileSync('cp', ['-R', ...parts, tree], { cwd: ROOT })
  await sh('cd tree; npm pack --silent --pack-destination ..')
  await sh(blocks('Install', { page: 'install.md' })[1])
  cpSync(join(ROOT, NATIVE), join(folder, 'global/lib/node_modules/shardglass', NATIVE))
  const [create, , use] = blocks('Create the cluster from folders')
  await sh(create)
  for (const number of [1, 2, 3]) startMachine(number)
  startMonitoring()
  await untilSeen('count(up == 1) == 13')
  await until('both groups', async () => JSON.parse(await sh(`${CTL} config --json`)).num >= 2)
  assert.match(await sh(`curl() { command curl -fsS --retry 20 "$@"; }\n${use}`), /hello$/)
  assert.match(await sh('shardglass run homes/10.0.0.1/shardglass', 78), 'running already')
})

step('systemd-analyze accepts the units, and orders the target before the service', async () => {
  const units = join(folder, 'prod', `${NET}1`, 'systemd')
  assert.equal(readdirSync(units).sort(), ['shardglass.service', 'shardglass.target'])
  // At this level it prints each unit as systemd would load it, with the implicit dependencies.
  const loaded = await sh(
    `SYSTEMD_LOG_LEVEL=debug systemd-analyze verify ${units}/*.target 2>/dev/null`,
  )
  for (const line of ['Before', 'ConsistsOf']) assert.match(loaded, `${line}: shardglass.service`)
  assert.not.match(loaded, 'After: shardglass.service')
  assert.not.match(
    await sh('systemd-analyze verify prod/10.0.0.1/systemd/* prod/admin/backup/*.service'),
    'shardglass',
  )
})

step('Prometheus scrapes everything over TLS, and spans reach the archive', async () => {
  const { data } = await (await fetch(`http://${prometheusAddress}/api/v1/targets`)).json()
  assert.equal(
    data.activeTargets.map(({ scrapeUrl }) => new URL(scrapeUrl).protocol),
    Array(13).fill('https:'),
  )
  await untilSeen('shardglass_archive_stored_spans > 0')
  await untilSeen('sum(shardglass_probe_success) == 3')
})

step('Prometheus keeps exemplars, and its token reads no keys', async () => {
  const query = new URLSearchParams({ query: '{__name__=~"shardglass_.*_bucket"}' })
  await until('an exemplar', async () => {
    await sh(`${CTL} --traceparent 00-${'a'.repeat(32)}-${'b'.repeat(16)}-01 put traced x`)
    const response = await fetch(`http://${prometheusAddress}/api/v1/query_exemplars?${query}`)
    return (await response.json()).data.length > 0
  })
  await sh(`${CTL} --token-file prod/admin/prometheus/reader.token get greeting`, 4)
})

step("the backup unit's command backs up, with a token that cannot write", async () => {
  const home = join(folder, 'backup')
  cpSync(join(folder, 'prod/admin/backup'), home, { recursive: true })
  const command = commandOf(join(home, 'shardglass-backup.service'))
  running.set('backup', start(`BACKUP_FLAGS='--timeout 2min'; exec ${command}`, home))
  await until('a backup', async () => {
    assert.is(running.get('backup').ended, null)
    return (await start('sleep 1; shardctl backup check backups', home).gone()) === 0
  })
  await running.get('backup').kill('SIGTERM')
  assert.is(running.get('backup').ended, 'code 0')
  await sh('shardctl --context backup --timeout 2min put greeting changed', 4)
})

step("the dashboard takes a cluster's token, and reads the nodes over TLS", async () => {
  await sh(`${CTL} token create viewer --role reader > viewer.token`)
  const token = readFileSync(join(folder, 'viewer.token'), 'utf8').trim()
  const curl = 'curl -s --cacert prod/admin/ca.crt -b jar -c jar https://10.0.0.1:4400'
  await until('a leader on the page', async () => {
    const page = await sh(
      `${curl}/login -d token=${token} -o login.html && ${curl}/groups/1.json; sleep 0.5`,
    )
    return /"role": ?"leader"/.test(page)
  })
})

step(
  'a replacement of the wrong machine moves nothing, and renew still covers that one',
  async () => {
    const [replace, undo] = blocks('Replace a machine')
    const before = await sh(`${CTL} config --json`)
    assert.match(await sh(replace), `${NET}3 is running`)
    startMachine(6)
    await untilFleet('the successor waits', ({ applicants }) =>
      applicants.some(({ reason }) => reason.includes('still responds')),
    )
    await sh(`export SHARDGLASS_DAYS=400\n${blocks('Renew the certificates')[0]}`)
    const seconds =
      expiryMs(readCertificates(join(folder, 'prod', `${NET}1`, 'tls/node.crt'))[0]) / 1000
    assert.ok(seconds > Date.now() / 1000 + 399 * 86_400)
    await untilSeen(
      `count(shardglass_tls_expiry_timestamp_seconds{certificate="own"} >= ${Math.floor(seconds) - 60}) == 11`,
    )
    await running.get(6).kill('SIGTERM')
    await sh(`${undo}\nrm -r homes/10.0.0.6`)
    assert.not.match(await sh('cat prod/admin/*.json'), `${NET}6`)
    assert.is(await sh(`${CTL} config --json`), before)
    await untilFleet('no process has restarted', ({ machines }) =>
      machines.every(({ last }) => last?.replicas.every(one => one.uncleanExits === 0)),
    )
  },
)

step('a machine is added under foreman, gets a replica, and is removed', async () => {
  const [, write, add] = blocks('Add machines')
  assert.match(await sh(write), await sh(`echo ${add}`))
  startMachine(5, 'cd shardglass; exec foreman start')
  await sh(`export SHARDGLASS_TIMEOUT=120\n${add}`)
  const [remove] = blocks('Remove a machine')
  const refusal = await sh(remove.split('\n')[1], 78)
  for (const text of [remove.split('\n')[0], `machine decommission ${NET}5`])
    assert.match(refusal, text)
  await sh(`export SHARDGLASS_TIMEOUT=120\n${remove}`)
  await untilFleet('its retirement', fleet => machineIn(fleet, 5).state === 'retired')
  await running.get(5).kill('SIGTERM')
  await until('its port is free', () => reservePort(base, `${NET}5`))
})

step('a machine stops whole, and its alert reaches the webhook', async () => {
  const stoppedAt = Date.now()
  const children = childrenOf(running.get(1).pid)
  assert.is(
    children.length,
    4,
    'a shardmaster, the host of both groups, an archive and a dashboard',
  )
  await running.get(1).kill('SIGTERM')
  assert.equal([running.get(1).ended, children.filter(isRunning)], ['code 0', []])
  await until('a notification', async () =>
    notified.some(
      ({ status, startsAt, labels: { alertname, instance } }) =>
        status === 'firing' &&
        alertname === 'ShardglassReplicaDown' &&
        instance.startsWith(`${NET}1:`) &&
        Date.parse(startsAt) > stoppedAt - 10_000,
    ),
  )
})

step('its successor takes over, and Prometheus and the backup job follow unchanged', async () => {
  await sh(blocks('Replace a machine')[0].replace('10.0.0.3', '10.0.0.1'))
  startMachine(6)
  await untilFleet('its retirement', fleet => machineIn(fleet, 1).state === 'retired')
  await untilSeen(`count(up{instance=~"${NET}6:.*"} == 1) == 5`)
  await sh('shardctl --context backup --timeout 2min backup after.sgb')
  await sh(blocks('Know the files')[0])
  const generated = await sh(
    'cd prod/admin; cat context.json backup/context.json prometheus/prometheus.yml',
  )
  assert.not.match(generated, `${NET}1:`)
  assert.match(generated, new RegExp(`"archive": "https://${NET}[2-6]:${base + 200}"`))
  await untilFleet('its zone', fleet => machineIn(fleet, 6).zone === 'a')
})

step("a new group, started with its unit's command, receives shards", async () => {
  await sh('shardglass add --machines 10.0.0.7 --groups 1 --replicas 1 --out prod')
  const home = join(folder, 'prod', `${NET}7`)
  const command = commandOf(join(home, 'systemd/shardglass.service'))
  // systemd passes on a trailing comment, and drops a line with `export`.
  writeFileSync(
    join(home, '.env'),
    'SHARDGLASS_LOG_LEVEL=info # why\nexport SHARDGLASS_LOG_FORMAT=json\n',
  )
  running.set(7, start(`export SHARDGLASS_LOG_LEVEL='info # why'; exec ${command}`, home))
  await untilSeen('up{group="3"} == 1')
  assert.match(running.get(7).output, '"level":"info"')
  await sh(`${CTL} move 0-5 3 --wait`)
  assert.is(await sh(`${CTL} get greeting`), 'hello')
})

step(
  'a machine that has lost its disk replaces itself, without waiting for the mount',
  async () => {
    await running.get(2).kill('SIGTERM')
    await sh('rm -r homes/10.0.0.2')
    await sh(blocks('Replace a machine')[0].replaceAll(/10\.0\.0\.[36]/g, '10.0.0.2'))
    startMachine(2)
    await untilFleet('the old disk is retired', ({ machines }) => {
      const disks = machines.filter(({ name }) => name === `${NET}2`)
      return (
        disks.map(({ state, replicas }) => `${state} ${replicas.length}`).includes('active 3') &&
        disks.some(({ state }) => state === 'retired')
      )
    })
  },
)

step('a spare machine is filled', async () => {
  await sh(blocks('Add machines')[0])
  startMachine(4)
  await untilSeen(`up{instance=~"${NET}4:.*"} == 1`)
})

test.run()
