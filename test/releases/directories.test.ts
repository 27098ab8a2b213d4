// Directories that earlier releases wrote (see pack-data.ts) open whole and can be upgraded.
// Those of the last release can be rolled back. The small form takes the first two releases and the last.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import * as library from '../../server/client/clerk.ts'
import { TOKEN, until } from '../support/cluster/cluster.ts'
import { reachVersion } from '../support/cluster/cluster-version.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'
import { KeptCluster } from '../support/releases/kept-cluster.ts'
import { recordedEvents, setClock, unpackData } from '../support/releases/kept-data.ts'
import {
  addToSums,
  type Facts,
  factsOf,
  lockRequest,
  writesOf,
} from '../support/releases/kept-facts.ts'
import { keyspaceFacts } from '../support/releases/kept-keyspaces.ts'
import { CLUSTER_VERSION, RELEASES, releaseRoot } from '../support/releases/releases.ts'
import { isFullSize, sized } from '../support/size.ts'
import { differences } from './programs/differences.ts'
import { featuresProgram } from './programs/features-program.ts'
import { asked } from './programs/http-requests.ts'

const test = suite('directories of earlier releases')
const MORE = Array.from({ length: 40 }, (_, at) => `more/${at}`)

let kept: KeptCluster

test.after(() => kept?.stop())

for (const release of sized([...RELEASES.slice(0, 2), RELEASES.at(-1)], RELEASES)) {
  const hasTransactions = CLUSTER_VERSION[release] >= 2
  const isRolledBack = release === RELEASES.at(-1)
  let before: Facts & { readonly locked: readonly string[] }
  let keys: readonly string[]
  let recordedBefore: readonly { id: string; at: number }[]

  test(`${release}: the cluster starts on its directories`, async () => {
    await kept?.stop()
    const { folder, facts } = unpackData(release)
    before = facts
    recordedBefore = recordedEvents(folder)
    keys = before.keys.map(([key]) => key)
    await setClock(before)
    kept = await KeptCluster.start(folder)
  })

  /** Of the audit, what is new comes first. */
  function includes(now: Facts, then: Facts): void {
    for (const part of ['repeats', 'keys', 'configs', 'instance'] as const) {
      assert.equal(now[part], then[part], part)
    }
    assert.equal(now.audit.slice(-then.audit.length), then.audit)
  }

  /** As it is sent: without what JSON has no word for. */
  async function factsNow(): Promise<Facts> {
    return JSON.parse(JSON.stringify(await factsOf(kept, keys)))
  }

  test(`${release}: keys, answers to repeats, configurations, traces and the audit are all there`, async () => {
    const now = await factsNow()
    includes(now, before)
    assert.equal(now.handoffs, before.handoffs)
  })

  if (hasTransactions) {
    test(`${release}: TTLs keep running, and an interrupted transaction ends whole and releases its locks`, async () => {
      const clerk = kept.cluster.clerk(60_000)
      await until('the key expires', async () => (await clerk.get('ttl/soon')) === null)
      const hours = []
      for await (const { ttlMs } of clerk.list({ prefix: 'ttl/' }))
        hours.push(Math.round(ttlMs / 3_600_000))
      assert.equal(hours, [24])
      const sums = await Promise.all(before.locked.map(key => clerk.add(key)))
      assert.match(sums.map(({ value }) => value).join(), /^(1,1,1|2,2,2)$/)
    })
  }

  if (CLUSTER_VERSION[release] >= 3) {
    test(`${release}: a created token keeps its role and prefix, and a revoked one stays revoked`, async () => {
      const { url } = kept.cluster.node('kv1-0')
      const status = async (token: string, key: string, method = 'GET') => {
        const headers = { 'shardglass-timeout-ms': '60000' }
        return (await asked({ url, token }, `/v1/kv/${key}`, { method, headers })).status
      }
      const { valid, revoked } = before.tokens
      assert.is(await status(valid, 'plain/9'), 200)
      assert.is(await status(valid, 'plain/9', 'DELETE'), 403)
      assert.is(await status(valid, 'bytes'), 403)
      assert.is(await status(revoked, 'plain/9'), 401)
      const listed = await kept.cluster.shardmasters(60_000).tokens.list()
      assert.ok(listed.find(({ name }) => name === 'revoked').revoked)
    })

    test(`${release}: the last backup is remembered`, async () => {
      const site = { url: kept.cluster.shardmasterUrls[0], token: TOKEN }
      const { body } = await asked(site, '/metrics')
      assert.match(body.toString(), /^shardglass_backup_age_seconds\S* \d/m)
    })

    test(`${release}: the dashboard shows every event and the samples of its history`, async () => {
      const { events, points } = await kept.page('/timeline.json?range=1h')
      const shown = new Set(events.map(({ id }) => id))
      assert.ok(recordedBefore.length > 10)
      assert.equal(
        recordedBefore.filter(({ id }) => !shown.has(id)),
        [],
      )
      assert.ok(points.some(({ at }) => at < recordedBefore.at(-1).at))
    })
  }

  if (CLUSTER_VERSION[release] >= 4) {
    test(`${release}: the history of keys has every write, with its token`, async () => {
      assert.ok(before.writes.every(([, writes]) => writes.length > 0))
      assert.equal(await writesOf(kept), before.writes)
    })

    test(`${release}: the cluster keeps its identity, its backup jobs and the tokens of jobs`, async () => {
      const { cluster } = kept
      assert.ok((await cluster.shardmasters(60_000).query()).identity.id)
      const lasting = before.jobs.jobs.map(({ isOverdue: _, ...job }) => job)
      const jobs = await shardctlSays(['backup', 'jobs', '--json'], cluster.shardctlEnv)
      assert.equal(differences(lasting, JSON.parse(jobs).jobs, 'values'), [])
      const { url } = cluster.node('kv1-0')
      for (const token of Object.values(before.jobTokens)) {
        assert.is((await asked({ url, token }, '/v1/status')).status, 200)
        assert.is((await asked({ url, token }, '/v1/kv/plain/9')).status, 403)
      }
    })
  }

  if (CLUSTER_VERSION[release] >= 5) {
    test(`${release}: a lock is still held, and its holder renews it`, async () => {
      assert.is((await lockRequest(kept, 'POST', { ttl: '1h' })).status, 409)
      assert.is((await lockRequest(kept, 'PUT', { ttl: '1h', tag: before.lockTag })).status, 200)
    })
  }

  async function assertKeyspaces(): Promise<void> {
    if (CLUSTER_VERSION[release] < 6) return
    assert.equal(await keyspaceFacts(kept.cluster), before.keyspaces)
  }

  if (CLUSTER_VERSION[release] >= 6) {
    test(`${release}: keyspaces keep their names, settings, keys, history and leases`, async () => {
      await assertKeyspaces()
      assert.equal(Object.keys(before.keyspaces), ['default', 'orders'])
    })
  }

  if (isRolledBack) {
    test(`${release}: the old release goes on with what was written since`, async () => {
      const [clerk, shardmasters] = [kept.cluster.clerk(60_000), kept.cluster.shardmasters(60_000)]
      await Promise.all(MORE.map(key => clerk.put(key, Buffer.from(`${key}\0\xff`, 'latin1'))))
      await clerk.delete('versions')
      await clerk.putHash('hashes', 'd')
      const { shards } = await shardmasters.query()
      for (const shard of [0, 1]) await shardmasters.move(shard, shards[shard] === 1 ? 2 : 1)
      keys = [...keys, ...MORE]
      const then = await factsNow()
      await kept.changeBuild(releaseRoot(release))
      includes(await factsNow(), then)
      await assertKeyspaces()
    })
  }

  test(`${release}: after the upgrade has finished, retries still run once and every feature works`, async () => {
    const then = await factsNow()
    if (isRolledBack) await kept.changeBuild()
    await reachVersion(kept.cluster, RULES.length - 1)
    if (hasTransactions) assert.is(await addToSums(kept), 200)
    includes(await factsNow(), then)
    await assertKeyspaces()
    if (isFullSize || isRolledBack)
      await featuresProgram(library, { shardmasters: kept.cluster.shardmasterUrls, token: TOKEN })
  })
}

test.run()
