// The backup that a served cluster runs by itself, from a wrong bucket to a restore. Machine 1 has no
// credentials for the bucket.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import * as age from 'age-encryption'
import { suite } from 'uvu'
import { secret } from '../../../ops/machine/deploy/secret.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'
import { fakeS3 } from '../../support/s3/fake.ts'
import { BUCKET, KEYS, refusal, startFront } from '../../support/s3/front.ts'
import { until } from '../../support/until.ts'

const test = suite('the scheduled backup of served machines')
const FOLDER = `s3://${BUCKET}/prod`
const REPAIR_AFTER_MS = 60_000
const IDENTITY = await age.generateX25519Identity()
const RECIPIENT = await age.identityToRecipient(IDENTITY)
const bucket = await startFront(fakeS3())
const SERVER = { AWS_ENDPOINT_URL: bucket.url }
const ACCESS = { ...SERVER, AWS_ACCESS_KEY_ID: 'first', AWS_SECRET_ACCESS_KEY: KEYS.first }
let cluster: ServedCluster
let copy: ServedCluster
let written = 0

prepare(test, async () => {
  cluster = await ServedCluster.init()
  for (const number of cluster.founders) cluster.start(number, [], number === 1 ? SERVER : ACCESS)
  for (const number of cluster.founders) await cluster.untilLive(number)
  await cluster.create()
  await cluster.repairAfter(REPAIR_AFTER_MS)
})
test.after(async () => {
  await Promise.all([cluster?.stop(), copy?.stop()])
  bucket.stop()
})

let hasFailed = false
function step(name: string, work: () => Promise<void>): void {
  test(name, async () => {
    assert.ok(!hasFailed, 'an earlier step failed')
    await work().catch(error => {
      hasFailed = true
      console.log((copy ?? cluster).report())
      throw error
    })
  })
}

const soon = (what: string, holds: () => Promise<unknown>) =>
  until(what, () => holds().then(Boolean, () => false), PATIENCE_MS)
const schedule = (...args: string[]) =>
  runShardctl([...cluster.access, 'backup', 'schedule', ...args])
const json = async (on: ServedCluster, ...args: string[]) =>
  JSON.parse(`${(await runShardctl([...on.access, '--json', ...args])).out}`)
const health = async (on = cluster) => `${(await runShardctl([...on.access, 'health'])).out}`
const hostNumber = async () =>
  cluster.numberOf({ name: (await json(cluster, 'backup', 'schedule')).machine })
/** The chain of each cut that has reached the bucket. */
const cuts = () => bucket.log.flatMap(line => /^PUT \S+\/(\S+)\/\S+\.backup/.exec(line)?.[1] ?? [])
const commandLine = (pid: number) => readFileSync(`/proc/${pid}/cmdline`, 'utf8')
const runsBackup = (number: number) =>
  cluster.children(number).some(pid => commandLine(pid).includes('"mode":"run"'))

/** Writes a key, and waits until the cluster has recorded a later cut. */
async function writeAndCut(): Promise<void> {
  await cluster.shardctl('put', `key-${++written}`, 'value')
  const at = Date.now()
  await soon('a cut is recorded', async () => {
    await cluster.shardctl('put', 'clock', `${Date.now()}`)
    const [job] = (await json(cluster, 'backup', 'jobs')).jobs
    return Date.parse(job.restorable.to) > at
  })
}

async function page(path: string): Promise<string> {
  const { machines } = await cluster.untilFleet('a view', () => true)
  const hosts = machines.filter(({ services }) => services.includes('dashboard'))
  const pages = hosts.map(async host => {
    const url = cluster.url(cluster.numberOf(host), 'dashboard')
    const { headers } = await cluster.request(url, '/login', {
      method: 'POST',
      headers: { origin: url, 'content-type': 'application/x-www-form-urlencoded' },
      body: Buffer.from(`${new URLSearchParams({ token: cluster.token })}`),
    })
    const cookie = [headers?.['set-cookie'] ?? []].flat()[0]?.split(';')[0] ?? ''
    const { status, body } = await cluster.request(url, path, { headers: { cookie } })
    assert.equal(status, 200, path)
    return `${body}`
  })
  return Promise.any(pages)
}

step('a folder, and a destination with a secret, are refused without being quoted', async () => {
  const urls = [
    `s3://first:${KEYS.first}@${BUCKET}/prod`,
    `${FOLDER}?secret=${KEYS.first}`,
    `${FOLDER}/first:${KEYS.first}@host`,
    `https://first:${KEYS.first}@host/prod`,
    `/var/${KEYS.first}`,
  ]
  for (const url of urls) {
    const { code, err } = await schedule(url)
    assert.equal(code, 2, url)
    assert.ok(!err.includes(KEYS.first), err)
    const settings = { url, cutEveryMs: 5_000, fullEveryMs: 5_000, alertAfterMs: 0 }
    await assert.rejects(
      cluster.shardmasters.changeMachines({ op: 'scheduleBackups', schedule: settings }),
      ({ status, message }) => status === 400 && !message.includes(KEYS.first),
    )
  }
  assert.equal(`${(await schedule()).out}`, 'no backups are scheduled\n')
})

step('the command and the health check name a wrong bucket, and the job is expected', async () => {
  // A server may echo what it should not.
  bucket.fault = () => refusal(404, 'NoSuchBucket', `signed with ${KEYS.first}`)
  const { code, err } = await schedule('s3://mistyped/prod', '--encrypt-to', RECIPIENT)
  assert.equal(code, 4, err)
  assert.match(err, /the schedule is set .* fail on /)
  assert.match(err, /NoSuchBucket/)
  assert.match(await health(), /Warning.*backups to s3:\/\/mistyped\/prod fail.*NoSuchBucket/is)
  const { body } = await cluster.request(cluster.url(1, 0), '/metrics')
  assert.match(`${body}`, /^shardglass_backup_job_alert_after_seconds{backup_job="cluster"} 900$/m)
  await soon('the Overview has the cause', async () => /NoSuchBucket/.test(await page('/')))
  await assertNoSecret()
  bucket.fault = null
})

step('it runs where the bucket works, and a change keeps the other settings', async () => {
  const { code, out, err } = await schedule(FOLDER, '--keep', '30d', '--every', '500ms')
  assert.equal(code, 0, err)
  assert.match(`${out}`, /run on 127\S+\.[23]\n.*kept for 30 days, encrypted to 1 key\n/)
  assert.match(`${out}`, /\.1 cannot take over the backups: s3:\/\/ needs credentials/)
  await writeAndCut()
  await soon('the Overview has the reach', async () =>
    /restore points reach back.*Backups to .*run on/s.test(await page('/')),
  )
  assert.match(await health(), /\.1 cannot take over/)
})

step('a bucket that does not respond is named, and the chain goes on afterwards', async () => {
  const thaw = Promise.withResolvers<null>()
  await cluster.repairAfter(10 * REPAIR_AFTER_MS)
  bucket.fault = () => thaw.promise
  await cluster.shardctl('put', 'clock', `${Date.now()}`)
  await soon('health names it', async () =>
    /backups to .* fail on .*no response/s.test(await health()),
  )
  bucket.fault = null
  thaw.resolve(null)
  await writeAndCut()
  await cluster.repairAfter(REPAIR_AFTER_MS)
})

step('its chain continues through a rotation of the secret', async () => {
  for (const revision of [1, 2, 3, 4, 5]) {
    await secret([
      '--out',
      cluster.admin,
      '--shardmasters',
      cluster.apiUrl,
      '--rotate',
      `${revision}`,
    ])
    for (const number of cluster.founders) {
      await soon(`machine ${number} has step ${revision}`, async () => {
        const { body } = await cluster.request(cluster.url(number, 'agent'), '/v1/agent/secret')
        return JSON.parse(body).revision === revision
      })
    }
  }
  await writeAndCut()
  assert.equal(new Set(cuts()).size, 1)
})

step('beside the copy of a frozen agent a second one runs, until that agent thaws', async () => {
  const frozen = await hostNumber()
  cluster.agent(frozen).signal('SIGSTOP')
  await soon('both copies make cuts in turn', async () => {
    await cluster.shardctl('put', 'clock', `${Date.now()}`)
    const chains = cuts()
    return (
      chains.slice(chains.findIndex(one => one !== chains[0])).includes(chains[0], 1) &&
      new Set(chains).size === 2
    )
  })
  cluster.agent(frozen).signal('SIGCONT')
  await soon('one copy is left', async () => !runsBackup(frozen))
  await cluster.fullStrength()
  await writeAndCut()
})

step('after its machine is killed, cuts go on within the time of a repair', async () => {
  const dead = await hostNumber()
  await assertNoSecret()
  const before = new Set(cuts())
  await cluster.kill(dead)
  const killedAt = Date.now()
  const { history } = await cluster.untilFleet('a new chain has begun', () =>
    cuts().some(chain => !before.has(chain)),
  )
  assert.ok(Date.now() - killedAt < REPAIR_AFTER_MS)
  const moved = history.find(({ op }) => op === 'backUp')
  assert.match(moved.reason, new RegExp(`^${cluster.host(dead)} is unreachable`))
  await writeAndCut()
})

step('a shorter --keep needs --yes, and a deadline must allow a cut', async () => {
  for (const [flags, cause] of [
    [['--keep', '30min'], /deletes the older backups at once: add --yes/],
    [['--every', '1h', '--alert-after', '1min'], /must be longer than --every/],
  ]) {
    const { code, err } = await schedule(...flags)
    assert.equal(code, 2, err)
    assert.match(err, cause)
  }
  assert.match(`${(await schedule('--keep', '29d', '--yes')).out}`, /kept for 29 days/)
  assert.equal((await schedule('--keep', '30d')).code, 0)
})

step('a mistyped address does not replace a schedule that works', async () => {
  const { code, err } = await schedule('s3://mistyped/prod', '--keep', '1h')
  assert.equal(code, 4, err)
  assert.match(err, new RegExp(`go to ${FOLDER} again`))
  assert.match(`${(await schedule()).out}`, /kept for 30 days/)
  await writeAndCut()
})

step('a restored copy has every key, and leaves the bucket alone until it is resumed', async () => {
  const identity = join(cluster.folder, 'backup.key')
  writeFileSync(identity, IDENTITY)
  for (const number of cluster.founders) await cluster.kill(number)
  copy = await ServedCluster.init({ machines: 1 })
  copy.start(1, [], ACCESS)
  await copy.untilLive(1)
  await copy.create()
  const restore = [...copy.access, 'restore', FOLDER, '--identity', identity, '--no-tokens']
  const { code, out, err } = await runShardctl(restore, ACCESS)
  assert.equal(code, 0, err)
  assert.match(`${out}`, /are paused: if this cluster replaces the original/)
  for (let key = 1; key <= written; key++)
    assert.match(await copy.shardctl('get', `key-${key}`), /^value/)

  const requests = bucket.log.length
  await copy.shardctl('backup', 'schedule', '--full-every', '12h')
  const { revision } = await json(copy, 'backup', 'schedule')
  await soon('the agent has the schedule', async () => {
    const state = JSON.parse(readFileSync(join(copy.home(1), 'data/agent.json'), 'utf8'))
    return state.assignment.preferences.backup.revision === revision
  })
  assert.deepEqual((await json(copy, 'backup', 'jobs')).jobs, [])
  assert.match(await health(copy), /Note.*are paused by a restore/is)
  assert.doesNotMatch(`${(await copy.request(copy.url(1, 0), '/metrics')).body}`, /"cluster"/)
  assert.ok(!copy.agent(1).output.includes('process=backup'))
  assert.equal(bucket.log.length, requests)

  assert.match(await copy.shardctl('backup', 'schedule', 'resume'), /run on .*encrypted to 1 key/s)
  assert.ok(copy.agent(1).output.includes('process=backup'))
  await copy.shardctl('backup', 'schedule', 'remove')
  await soon('the backup has ended', async () =>
    copy.children(1).every(pid => !commandLine(pid).includes('start-backup')),
  )
  assert.deepEqual((await json(copy, 'backup', 'jobs')).jobs, [])
})

/** Each place must have the bucket's address, which shows that the search can find something. */
async function assertNoSecret(): Promise<void> {
  const { url } = (await json(cluster, 'backup', 'schedule')).schedule
  const report = join(cluster.folder, `report-${Date.now()}.tar.gz`)
  await cluster.shardctl('report', report)
  const files = cluster.founders.flatMap(number =>
    readdirSync(cluster.home(number), { recursive: true, withFileTypes: true })
      .filter(entry => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name)),
  )
  const bytesOf = (paths: string[]) => paths.map(path => readOrEmpty(path))
  const pages = ['/', '/machines', '/settings', '/timeline', '/audit-log.jsonl']
  const places = {
    "the shardmasters' logs and stores": bytesOf(
      files.filter(path => path.includes('/data/shardmaster/')),
    ),
    'the data folders': bytesOf(files),
    'the pages': await Promise.all(pages.map(page)),
    'the support report': [gunzipSync(readFileSync(report))],
    "the processes' output": cluster.founders.map(number => cluster.agent(number).output),
    'the command lines': bytesOf(
      cluster.founders
        .flatMap(number => cluster.children(number))
        .map(pid => `/proc/${pid}/cmdline`),
    ),
  }
  for (const [place, contents] of Object.entries(places)) {
    assert.ok(!contents.some(one => one.includes(KEYS.first)), `the secret is in ${place}`)
    // A failed backup has no process between its attempts, and one that works logs no address.
    const mayLack = place === (url === FOLDER ? "the processes' output" : 'the command lines')
    assert.ok(mayLack || contents.some(one => one.includes(url)), `${url} is not in ${place}`)
  }
}

/** Files and processes come and go. */
function readOrEmpty(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    if (!['ENOENT', 'ESRCH'].includes(error.code)) throw error
    return Buffer.alloc(0)
  }
}

test.run()
