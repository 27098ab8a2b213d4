// A suite whose tests share one served cluster under client load, each building on those before it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { FleetView } from '../../../server/shardmaster/fleet/view.ts'
import { prepare } from '../prepare.ts'
import { until } from './cluster.ts'
import { PATIENCE_MS, ServedCluster, type ServedOptions } from './served.ts'
import { Writers } from './writers.ts'

/** `run` adds a last test: no request of the Clerk has failed, and no write is lost. */
export function servedSteps(title: string, options: ServedOptions) {
  return stepsUnderLoad(title, () => ServedCluster.start(options), 'routingClerk')
}

/** Like `servedSteps`, with a start of its own. */
export function stepsUnderLoad(
  title: string,
  start: () => Promise<ServedCluster>,
  client: 'clerk' | 'routingClerk' = 'clerk',
) {
  const test = suite(title)
  let cluster: ServedCluster
  let writers: Writers
  let hasFailed = false
  prepare(test, async () => {
    cluster = await start()
    writers = new Writers(cluster[client](), 1)
  })
  test.after(async () => {
    const stopping = writers?.stop().catch(() => undefined)
    await cluster?.stop()
    await stopping
  })
  const moreWrites = async (): Promise<void> => {
    const wanted = writers.acknowledged + 10
    await until('more writes', () => writers.acknowledged >= wanted, PATIENCE_MS)
  }
  const step = (name: string, work: (cluster: ServedCluster) => Promise<void>): void =>
    test(name, async () => {
      assert.not(hasFailed, 'an earlier step failed')
      try {
        await moreWrites()
        await work(cluster)
      } catch (error) {
        hasFailed = true
        console.log(cluster.report())
        throw error
      }
    })
  const run = (): void => {
    step('no request has failed, and no write is lost', async () => {
      await writers.stop()
      assert.equal([writers.unknown, writers.refused], [0, 0])
      assert.equal(await writers.check(), [])
    })
    test.run()
  }
  return { add: step, run }
}

/** `gid/replica machine incarnation` of each voter that a running leader lists, sorted. */
export function votersIn({ machines }: FleetView): readonly string[] {
  const running = machines
    .filter(({ state }) => state !== 'retired')
    .flatMap(({ name, last }) => (last?.replicas ?? []).map(one => ({ name, ...one })))
  const lines = running.flatMap(({ gid, observed }) =>
    (observed?.role === 'leader' ? observed.members : []).map(({ replica, incarnation }) => {
      const holder = running.find(one => one.observed?.incarnation === incarnation)
      return `${gid}/${replica} ${holder?.name} ${incarnation}`
    }),
  )
  return [...new Set(lines)].sort()
}
