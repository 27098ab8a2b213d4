// `shardglass serve` adopts the folders of `shardglass init`, and runs on them. The small form takes
// only the last layout. test/ops/migrations/ has the refusals and the crashes.

import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { reservePort } from '../../ops/machine/local/ports.ts'
import { adopt } from '../../ops/migrations/admin-folder.ts'
import { ServedCluster } from '../support/cluster/served.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'
import {
  INIT_FOLDERS,
  type InitRelease,
  unpackInitFolders,
} from '../support/releases/init-folders.ts'
import { isFullSize, sized } from '../support/size.ts'
import { until } from '../support/until.ts'

const test = suite('adopting folders from init')
const BASE_PORT = 4100
const BACKUP_TOKEN = 'admin/backup/backup.token'
const WAIT_MS = 180_000
/** The archive would drop the old history. */
const ENV = { SHARDGLASS_KEEP_DAYS: '100y' }

/** Stopped machines with the release's folders. `old` keeps what clients and jobs have. */
async function unpacked(release: InitRelease) {
  const { hostPrefix, numbers, flags } = INIT_FOLDERS[release]
  // The data names these addresses, and another test on this machine may have them.
  await until('the addresses are free', () => reservePort(BASE_PORT, `${hostPrefix}1`), WAIT_MS)
  const hosting = { parentFolder: tmpdir(), basePort: BASE_PORT, hostPrefix, machinesMax: 6 }
  const cluster = await ServedCluster.init({ flags, hosting: { ...hosting, enter: () => [] } })
  cluster.founders = numbers
  const old = join(cluster.folder, 'old')
  mkdirSync(old)
  unpackInitFolders(release, old)
  rmSync(cluster.admin, { recursive: true })
  cpSync(join(old, 'admin'), cluster.admin, { recursive: true })
  for (const number of numbers)
    cpSync(join(old, cluster.host(number)), cluster.home(number), { recursive: true })
  return { cluster, old }
}

/** The incarnations of a machine's replicas, which change if one is rebuilt. */
function identitiesIn(home: string): readonly string[] {
  return readdirSync(join(home, 'data'))
    .filter(name => /^(?:shardmaster|kv\d+)$/.test(name))
    .map(name => readFileSync(join(home, 'data', name, 'identity.json'), 'utf8'))
}

async function checkClients(cluster: ServedCluster, old: string, number: number): Promise<void> {
  const as = (token: string, ...args: string[]): Promise<string> => {
    const files = ['--token-file', join(old, token), '--tls-ca', join(old, 'admin/ca.crt')]
    return shardctlSays(['--shardmasters', cluster.url(number, 'api'), ...files, ...args], {})
  }
  assert.is(await as('app.token', 'get', 'greeting'), 'again')
  // Release 0.3.0 has no token for backups.
  if (existsSync(join(old, BACKUP_TOKEN)))
    await as(BACKUP_TOKEN, 'backup', join(cluster.folder, `backup-${number}`))
  const monitor = readFileSync(join(old, 'admin/prometheus/reader.token'), 'utf8').trim()
  const headers = { authorization: `Bearer ${monitor}` }
  assert.is((await cluster.request(cluster.url(1, 1), '/metrics', { headers })).status, 200)
  await as('admin/admin.token', 'put', 'colour', 'blue')
}

for (const release of sized(['4c12b669'], Object.keys(INIT_FOLDERS))) {
  test(`the folders of ${release} are adopted with their keys, tokens, CA and key history`, async () => {
    const { cluster, old } = await unpacked(release)
    try {
      adopt(['--out', cluster.admin])
      for (const number of cluster.founders) cluster.start(number, [], ENV)
      for (const number of cluster.founders) await cluster.untilLive(number)
      const { machines } = await cluster.untilFleet(
        'every replica runs under an agent',
        view =>
          view.machines.length === cluster.founders.length &&
          view.machines.every(({ last }) =>
            last?.replicas.every(({ observed }) => ['leader', 'follower'].includes(observed?.role)),
          ),
      )
      assert.ok(machines.every(({ replicas }) => replicas.some(({ order }) => order === 'run')))
      await checkClients(cluster, old, 1)
      for (const number of cluster.founders) {
        const now = identitiesIn(cluster.home(number))
        for (const identity of identitiesIn(join(old, cluster.host(number))))
          assert.ok(now.includes(identity), identity)
      }
      if (release !== '78150234') {
        const history = () => cluster.shardctl('key-history', 'greeting').catch(String)
        await until(
          'the archive lists both writes',
          async () => (await history()).match(/ put +admin /g)?.length === 2,
          WAIT_MS,
        )
      }
      if (!isFullSize) return
      cluster.start(6, [], ENV)
      await cluster.untilFleet('an empty machine has joined', view =>
        view.machines.some(({ name }) => name === cluster.host(6)),
      )
      await checkClients(cluster, old, 6)
    } catch (cause) {
      throw new Error(`${cause}\n${cluster.report()}`, { cause })
    } finally {
      await cluster.stop()
    }
  })
}

test.run()
