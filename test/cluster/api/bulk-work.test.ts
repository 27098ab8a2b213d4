// Restores, backups and prefix deletes from end to end: what the nodes' pacers see of them.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { suite } from 'uvu'
import { openSnapshot } from '../../../ops/procedures/backup/snapshot.ts'
import { Pacer } from '../../../server/base/pacer.ts'
import { put, stateOf, writeBackup } from '../../support/backup-files.ts'
import { TestCluster, TOKEN } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

// The cases build on each other.
const test = suite('bulk work')
const RECORDS = [
  ...Array.from({ length: 400 }, (_, n) => put(`a/${n}`, randomBytes(16_000))),
  ...Array.from({ length: 3_000 }, (_, n) => put(`a/small/${n}`, `${n}`)),
  put('lone', 'v'),
]
let cluster: TestCluster
let file = ''

prepare(test, async () => {
  const shardmasterFlags = ['--shards', '8']
  cluster = await TestCluster.start({
    shardmasters: 1,
    groups: [1, 1],
    shardmasterFlags,
    processes: false,
  })
  file = await writeBackup(join(cluster.folder, 'all.backup'), RECORDS)
})
test.after(() => cluster?.stop())

async function ctl(...args: string[]) {
  const { code, out, err } = await runShardctl([...args, '--json'], {
    ...cluster.shardctlEnv,
    SHARDGLASS_TIMEOUT: '60',
  })
  assert.equal(code, 0, err)
  return JSON.parse(out)
}

/** Runs `work`, and counts the keys that it pays for as `kind` and its requests as a client. */
async function observed(kind: string, work: () => Promise<unknown>) {
  const { spend, onRequest } = Pacer.prototype
  const seen = { keys: 0, requests: 0 }
  Pacer.prototype.spend = function (...args) {
    if (args[0] === kind) seen.keys += args[1].keys ?? 0
    return spend.apply(this, args)
  }
  Pacer.prototype.onRequest = () => {
    seen.requests += 1
  }
  const result = await work().finally(() => Object.assign(Pacer.prototype, { spend, onRequest }))
  return { ...seen, result }
}

/** A retry pays again, so `keys` is a lower bound. */
async function paced(kind: string, keys: number, work: () => Promise<unknown>) {
  const seen = await observed(kind, work)
  assert.ok(seen.keys >= keys, `${kind} paid for ${seen.keys} keys`)
  assert.equal(seen.requests, 0)
  return seen.result
}

test('a restore and a delete by shardctl are paced, and are no client traffic', async () => {
  await paced('restore', 3_401, () => ctl('restore', file))
  const deleting = (prefix: string) => () => ctl('del', '--prefix', prefix, '--yes')
  assert.deepEqual(await paced('delete', 2 * 3_400, deleting('a/')), { deleted: 3_400 })
  assert.deepEqual(await paced('delete', 2, deleting('lone')), { deleted: 1 })
})

test('so are a partial restore and a backup, which has every key again', async () => {
  const copy = join(cluster.folder, 'copy.backup')
  await paced('restore', 3_401, () =>
    ctl('restore', file, '--prefix', 'a/', '--prefix', 'lone', '--yes'),
  )
  await paced('backup', 3_401, () => ctl('backup', copy))
  assert.deepEqual(await stateOf(await openSnapshot(copy)), await stateOf(await openSnapshot(file)))
  const { preview } = await ctl('restore', file, '--prefix', 'a/', '--dry-run')
  assert.deepEqual([preview.unchanged.keys, preview.extra.keys], [3_400, 0])
})

test('so is a delete by HTTP, also in the group that it is forwarded to', async () => {
  const headers = { authorization: `Bearer ${TOKEN}`, 'shardglass-timeout-ms': '60000' }
  const url = `${cluster.node('kv1-0').url}/v1/keys?prefix=a/`
  const deleting = async () => (await fetch(url, { method: 'DELETE', headers })).json()
  assert.deepEqual(await paced('delete', 2 * 3_400, deleting), { deleted: 3_400, next: null })
})

test('a fast delete is an ordinary client', async () => {
  const { keys, requests } = await observed('delete', () =>
    ctl('del', '--prefix', 'lone', '--yes', '--fast'),
  )
  assert.deepEqual([keys, requests > 0], [0, true])
})

test.run()
