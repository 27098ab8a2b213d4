import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { chainsIn } from '../../../../ops/procedures/backup/folder.ts'
import { TestCluster, TOKEN, until } from '../../../support/cluster/cluster.ts'
import { RunningShardctl } from '../../../support/cluster/running-shardctl.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'

const test = suite('backup and restore')
let old: TestCluster
let fresh: TestCluster

const start = (groups, shards) =>
  TestCluster.start({ groups, shardmasters: 1, shardmasterFlags: ['--shards', shards] })
const envOf = cluster => ({ ...cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60' })

test.before(async () => {
  old = await start([1], '3')
  fresh = await start([1, 1], '16')
})
test.after(() => Promise.all([old?.stop(), fresh?.stop()]))

async function ctl(cluster, args, code = 0) {
  const said = await runShardctl(args, cluster === null ? {} : envOf(cluster))
  assert.equal(said.code, code, said.err)
  return code === 0 ? `${said.out}` : said.err
}

async function restart(name) {
  await old.kill(name, 'SIGTERM')
  old.restart(name)
  await old.ready()
}

async function metric(name) {
  const headers = { authorization: `Bearer ${TOKEN}` }
  const text = await (await fetch(`${old.shardmasterUrls[0]}/metrics`, { headers })).text()
  return Number(new RegExp(`^shardglass_${name} (.+)`, 'm').exec(text)?.[1])
}

test('a new cluster continues above all tokens of the old one, and resets its cursors', async () => {
  const [before, after] = [old.clerk(), fresh.clerk()]
  const file = join(old.folder, 'all.backup')
  await before.put('a', 'saved')
  const held = await before.lock('held', { ttlMs: 3_600_000 })
  assert.equal(await metric('backup_age_seconds'), -1)
  await ctl(old, ['backup', 'record', '--job', 'weekly', '--alert-after', '8d'])
  await ctl(old, ['backup', 'record', '--job', 'manual'])
  await ctl(old, ['backup', file, '--alert-after', '2h'])
  await before.put('a', 'too late')
  const later = await before.lock('later')
  let cursor = ''
  for await (const event of before.watch()) {
    cursor = event.cursor
    if (event.type === 'current') break
  }
  await Promise.all([held.release(), later.release()])

  await ctl(fresh, ['restore', file])
  const { jobs } = JSON.parse(
    `${(await runShardctl(['backup', 'jobs', '--json'], envOf(fresh))).out}`,
  )
  assert.deepEqual(
    jobs.map(({ name, alertAfterMs }) => [name, alertAfterMs]),
    [
      ['scheduled', 7_200_000],
      ['weekly', 8 * 86_400_000],
    ],
  )
  assert.equal(`${(await after.get('a')).value}`, 'saved')
  const lock = await after.lock('later')
  assert.ok(lock.version > later.version + 1e12)
  await lock.release()
  assert.ok((await after.get('held')).ttlMs < 3_600_000)
  await assert.rejects(after.touch('held', 1, { condition: { ifVersion: held.version } }), {
    code: 'condition-failed',
  })
  for await (const { type, reason } of after.watch({ after: cursor })) {
    assert.deepEqual([type, reason], ['reset', 'other-cluster'])
    break
  }
})

test('the age of the backup survives a restart of the shardmasters', async () => {
  await restart('sm0')
  await old.shardmasters().query()
  assert.ok((await metric('backup_age_seconds')) > 0)
  assert.equal(await metric('backup_alert_after_seconds'), 7_200)
})

test('a deleted prefix comes back from a continuous backup, which check verifies offline', async () => {
  const clerk = old.clerk()
  const folder = join(old.folder, 'follow')
  const args = ['backup', '--follow', folder, '--every', '200ms']
  const follow = new RunningShardctl(args, envOf(old))
  let hasEnded = false
  follow.code.then(() => {
    hasEnded = true
  })
  const files = async () => (await chainsIn(folder).catch(() => []))[0]?.files ?? []
  /** Waits for a cut that has begun after now, and returns its time. */
  async function nextCut() {
    const count = (await files()).length
    await until('two more cuts', async () => {
      assert.ok(!hasEnded, follow.err)
      await clerk.add('ticks')
      return (await files()).length >= count + 2
    })
    return new Date((await files()).at(-1).at).toISOString()
  }
  try {
    await nextCut()
    await clerk.put('users/ada', 'admin')
    const at = await nextCut()
    await clerk.delete('users/ada')
    await nextCut()
    await ctl(old, ['restore', folder, '--at', at, '--prefix', 'users/', '--yes'])
    assert.equal(`${(await clerk.get('users/ada')).value}`, 'admin')
    await until('it is reported', async () => (await metric('backup_alert_after_seconds')) === 900)
  } finally {
    await follow.kill('SIGTERM')
  }
  const all = await files()
  assert.equal(JSON.parse(await ctl(null, ['backup', 'check', folder, '--json'])).files, all.length)
  assert.match(await ctl(null, ['backup', 'check', all[0].path]), /^ok: backup of cluster/)
  fs.truncateSync(all[2].path, 100)
  assert.match(
    await ctl(null, ['backup', 'check', folder], 4),
    /00000002.* is truncated.*intact up to/,
  )
})

test('a writer may restore nothing', async () => {
  const token = `writer-${TOKEN}`
  const file = join(old.folder, 'tokens.json')
  const writer = {
    name: 'app',
    role: 'writer',
    hash: createHash('sha256').update(token).digest('hex'),
  }
  fs.writeFileSync(file, JSON.stringify([...JSON.parse(fs.readFileSync(file, 'utf8')), writer]))
  await restart('sm0')
  await restart('kv1-0')
  const restore = ['restore', join(old.folder, 'all.backup'), '--token', token]
  assert.match(await ctl(old, restore, 4), /forbidden/)
  assert.match(await ctl(old, [...restore, '--prefix', 'a', '--yes'], 4), /forbidden/)
})

test('the shards of a group that is gone for good come back from a backup', async () => {
  const clerk = fresh.clerk()
  const file = join(fresh.folder, 'all.backup')
  const keys = Array.from({ length: 50 }, (_, n) => `key/${n}`)
  await Promise.all(keys.map(key => clerk.put(key, key)))
  await ctl(fresh, ['backup', file])
  await fresh.kill('kv2-0')
  await fresh.shardmasters().leave(2)
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
  const abandon = { method: 'POST', headers, body: '{"gid":2}' }
  await until('group 2 is given up', async () => {
    const response = await fetch(`${fresh.shardmasterUrls[0]}/v1/config/abandon`, abandon)
    await response.text()
    return response.ok
  })
  await until('its shards are lost', async () => {
    return (await fresh.status('kv1-0'))?.machine.shards.filter(({ isLost }) => isLost).length === 8
  })
  const result = JSON.parse(
    await ctl(fresh, ['restore', file, '--shard', '0-15', '--yes', '--json']),
  )
  assert.deepEqual([result.lostShards.length, result.written], [8, result.preview.lost.keys])
  for (const key of keys) assert.equal(`${(await clerk.get(key))?.value}`, key)
})

test.run()
