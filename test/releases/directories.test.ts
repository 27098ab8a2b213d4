// Directories that earlier releases wrote (see pack-data.ts) open whole, can be rolled back, and can be
// upgraded.

import { mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import * as library from '../../server/client/clerk.ts'
import { TOKEN, until } from '../support/cluster/cluster.ts'
import { reachVersion } from '../support/cluster/cluster-version.ts'
import { KeptCluster } from '../support/releases/kept-cluster.ts'
import { addToSums, type Facts, factsOf } from '../support/releases/kept-facts.ts'
import { unpack } from '../support/releases/packed.ts'
import {
  CLUSTER_VERSION,
  RELEASES,
  releaseFile,
  releaseRoot,
} from '../support/releases/releases.ts'
import { featuresProgram } from './programs/features-program.ts'

const test = suite('directories of earlier releases')
const MORE = Array.from({ length: 40 }, (_, at) => `more/${at}`)

let kept: KeptCluster

test.after(() => kept?.stop())

/** Sessions expire by the wall clock, so the nodes run shortly after their data was written. */
function setClockOfChildren(wallMs: number): void {
  const shift = `const { now } = Date; Date.now = () => now() + ${wallMs - Date.now()}`
  process.env.NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(shift)}`
}

for (const release of RELEASES) {
  const hasTransactions = CLUSTER_VERSION[release] >= 2
  let before: Facts & { readonly locked: readonly string[] }
  let keys: readonly string[]

  test(`${release}: the cluster starts on its directories`, async () => {
    await kept?.stop()
    const folder = mkdtempSync(join(tmpdir(), 'kept-'))
    unpack(releaseFile(release, 'data'), folder)
    before = JSON.parse(readFileSync(join(folder, 'facts.json'), 'utf8'))
    keys = before.keys.map(([key]) => key)
    setClockOfChildren(before.configs[0].at + 600_000)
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
  })

  test(`${release}: after the upgrade has finished, retries still run once and every feature works`, async () => {
    const then = await factsNow()
    await kept.changeBuild()
    await reachVersion(kept.cluster, RULES.length - 1)
    if (hasTransactions) assert.is(await addToSums(kept), 200)
    includes(await factsNow(), then)
    await featuresProgram(library, { shardmasters: kept.cluster.shardmasterUrls, token: TOKEN })
  })
}

test.run()
