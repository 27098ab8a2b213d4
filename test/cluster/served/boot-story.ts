// The steps of boot.test.ts: `boot-story.ts NETWORK [BOOT]`. Each of three machines has a network
// namespace, finds itself in --join, and has its volume bind-mounted onto its --data.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { secret } from '../../../ops/machine/deploy/secret.ts'
import { command } from '../../lab/chaos/command.ts'
import { inRoom } from '../../lab/chaos/isolation.ts'
import { PATIENCE_MS, ServedCluster, SHARDGLASS } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { until } from '../../support/until.ts'

const [V4, V6] = ['10.77.0.', 'fd77::']
const NETWORKS = {
  'ipv6-names': { hostPrefix: 'kv', prefixes: [V6] },
  'ipv6-addresses': { hostPrefix: V6, prefixes: [V6] },
  'dual-stack': { hostPrefix: 'kv', prefixes: [V6, V4] },
  'ipv6-disabled': { hostPrefix: 'kv', prefixes: [V4] },
}
const MACHINES = [1, 2, 3]
const { hostPrefix, prefixes } = NETWORKS[process.argv[2]]
const ip = (line: string) => command('ip', line.split(' '))
const inside = (number: number) => ['nsenter', `--net=/run/netns/m${number}`]

class Machines extends ServedCluster {
  override founders = MACHINES

  override start(number: number) {
    const flags = [
      '--join',
      MACHINES.map(one => this.host(one)).join(),
      '--data',
      this.home(number),
    ]
    const serve = ['sh', SHARDGLASS, 'serve', ...flags, '--secret-file', this.secretFile]
    const env = { NODE: process.execPath, SHARDGLASS_HOSTS: '1' }
    return this.agent(number).run([...inside(number), ...serve], env, { detached: true })
  }

  volume(number: number): string {
    return join(this.folder, `volume-${number}`)
  }

  async mount(number: number): Promise<void> {
    for (const path of [this.volume(number), this.home(number)])
      mkdirSync(path, { recursive: true })
    await command('mount', ['--bind', this.volume(number), this.home(number)])
  }

  /** Starts the machine again without its volume. */
  async bootEarly(numbers: readonly number[]): Promise<void> {
    await Promise.all(numbers.map(number => this.kill(number)))
    for (const number of numbers) await command('umount', ['--lazy', this.home(number)])
    for (const number of numbers) this.start(number)
  }

  /** The ids on the volume: of the cluster, the volume and the machine. */
  identity(number: number) {
    const read = (name: string) => readFileSync(join(this.volume(number), 'data', name), 'utf8')
    return { founding: read('founding.json'), id: JSON.parse(read('agent.json')).id }
  }
}

async function connect(folder: string): Promise<void> {
  const address = async (namespace: string, link: string, number: number): Promise<void> => {
    for (const prefix of prefixes) {
      const own = prefix + number + (prefix === V6 ? '/64 nodad' : '/24')
      await ip(`${namespace}address add dev ${link} ${own}`)
    }
    await ip(`${namespace}link set ${link} up`)
  }
  await ip('link add hub type bridge')
  await address('', 'hub', 9)
  for (const number of MACHINES) {
    await ip(`netns add m${number}`)
    const [enter, ...flags] = inside(number)
    const disable = 'echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6'
    await ip(`link add m${number} type veth peer name eth0 netns m${number}`)
    if (!prefixes.includes(V6)) await command(enter, [...flags, 'sh', '-c', disable])
    await ip(`link set m${number} master hub up`)
    await ip(`-n m${number} link set lo up`)
    await address(`-n m${number} `, 'eth0', number)
  }
  const names = MACHINES.flatMap(one => prefixes.map(prefix => `${prefix}${one} kv${one}\n`))
  writeFileSync(join(folder, 'hosts'), `127.0.0.1 localhost\n${names.join('')}`)
  await command('mount', ['--bind', join(folder, 'hosts'), '/etc/hosts'])
}

const BOOTS = {
  'all-late': async (cluster: Machines) => {
    await cluster.bootEarly(MACHINES)
    for (const number of MACHINES) await cluster.untilUnready(number, 'mount its data folder')
    const { out } = await runShardctl([...cluster.access, 'health'])
    assert.match(`${out}`, /mount its data folder.*Only for a new cluster/s)
    for (const number of MACHINES) await cluster.mount(number)
    const { code, err } = await runShardctl([...cluster.access, 'create', '--wait-seconds', '180'])
    assert.match(err, /has been created already/)
    assert.equal(code, 4)
  },
  'one-late': async (cluster: Machines) => {
    const { id } = cluster.identity(3)
    await cluster.bootEarly([3])
    await cluster.untilFleet('the mount point has replaced the volume', ({ machines }) =>
      machines.some(one => one.id === id && one.state === 'retired'),
    )
    await cluster.mount(3)
    await cluster.untilFleet('the volume has replaced the mount point', ({ machines }) => {
      const live = machines.filter(({ state }) => state !== 'retired')
      return live.length === 3 && live.some(one => one.id === id)
    })
  },
}

async function story(cluster: Machines): Promise<void> {
  await secret(['--out', cluster.admin])
  for (const number of MACHINES) await cluster.mount(number)
  await cluster.startAll()
  await cluster.shardctl('create', '--shards', '6')
  await cluster.shardctl('put', 'greeting', 'hello')
  await cluster.fullStrength()
  const identities = MACHINES.map(number => cluster.identity(number))
  await BOOTS[process.argv[3]]?.(cluster)
  await cluster.fullStrength()
  for (const number of MACHINES) {
    const isReady = async () =>
      (await cluster.request(cluster.url(number, 'agent'), '/readyz/rollout')).status === 200
    await until(`machine ${number} is ready`, isReady, PATIENCE_MS)
    assert.deepEqual(cluster.identity(number), identities[number - 1])
    cluster.address = cluster.url(number, 'api')
    assert.match(await cluster.shardctl('get', 'greeting'), /^hello/)
  }
}

process.exit(
  await inRoom(async ({ folder }) => {
    await connect(folder)
    const hosting = { parentFolder: folder, basePort: 4100, hostPrefix, machinesMax: 3 }
    const cluster = new Machines({ ...hosting, enter: inside })
    try {
      await story(cluster)
      return 0
    } catch (error) {
      console.error(cluster.report(), error)
      return 1
    }
  }),
)
