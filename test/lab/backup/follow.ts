// What continuous backups cost clients: the delay of a write by a cut, the throughput that is left, and how old the
// newest restore point gets.

import { join } from 'node:path'
import { built, Child } from '../../support/cluster/child.ts'
import { type TestCluster, until } from '../../support/cluster/cluster.ts'

type Cut = { readonly at: number; readonly cutMs: number }
/** `at`: its start, ms since 1970. */
type Put = { readonly at: number; readonly ms: number }

const CLIENTS = 64
const KEYS = 10_000
const VALUE = Buffer.alloc(100, 'x')

async function load(
  cluster: TestCluster,
  clients: number,
  seconds: number,
  onPut?: (put: Put) => void,
) {
  const clerk = cluster.clerk()
  const endsAt = Date.now() + seconds * 1000
  let count = 0
  const client = async (): Promise<void> => {
    for (let at = Date.now(); at < endsAt; at = Date.now()) {
      const startedAt = performance.now()
      await clerk.put(`key/${count++ % KEYS}`, VALUE)
      onPut?.({ at, ms: performance.now() - startedAt })
    }
  }
  await Promise.all(Array.from({ length: clients }, client))
  return Math.round(count / seconds)
}

/** Runs `work` once the full backup is done. `lagMs`: the greatest age of the newest restore point meanwhile. */
async function following<T>(
  cluster: TestCluster,
  flags: readonly string[],
  work: () => Promise<T>,
) {
  const args = ['backup', '--follow', join(cluster.folder, 'follow'), '--json', ...flags]
  const child = new Child('follow').run(built('ops/shardctl.js', args), cluster.shardctlEnv)
  const cuts = (): readonly Cut[] =>
    (child.output.match(/^.*"cutMs".*\n/gm) ?? [])
      .map(line => JSON.parse(line))
      .map(({ at, cutMs }) => ({ at: Date.parse(at), cutMs }))
  let lagMs = 0
  const timer = setInterval(() => {
    lagMs = Math.max(lagMs, Date.now() - (cuts().at(-1)?.at ?? Date.now()))
  }, 100)
  try {
    await until('the first cut', () => cuts().length > 0 || !child.isRunning)
    const result = await work()
    if (!child.isRunning) throw new Error(`backup --follow ended: ${child.output}`)
    return { result, cuts: cuts().slice(1), lagMs }
  } finally {
    clearInterval(timer)
    await child.kill('SIGTERM')
  }
}

function spread(values: readonly number[]): string {
  const sorted = values.toSorted((one, other) => one - other)
  const at = (share: number) => sorted[Math.floor(share * (sorted.length - 1))]?.toFixed(1)
  return `median ${at(0.5)} ms, p90 ${at(0.9)} ms, max ${at(1)} ms (${sorted.length})`
}

export async function measureFollow(
  cluster: TestCluster,
  seconds: number,
  pairs: number,
): Promise<void> {
  await load(cluster, CLIENTS, seconds / 2)
  for (let pair = 0; pair < pairs; pair++) {
    const alone = await load(cluster, CLIENTS, seconds)
    const { result, lagMs } = await following(cluster, [], () => load(cluster, CLIENTS, seconds))
    const puts = `${alone} puts/s alone, ${result} with --follow (${(result / alone).toFixed(2)})`
    console.log(`  ${CLIENTS} clients: ${puts}; newest restore point at most ${lagMs / 1000} s old`)
  }
  const puts: Put[] = []
  const { cuts } = await following(cluster, ['--every', '300ms'], () =>
    load(cluster, 1, seconds, put => puts.push(put)),
  )
  const slowestAt = ({ at, cutMs }: Cut): number =>
    Math.max(
      0,
      ...puts
        .filter(put => put.at <= at + cutMs && put.at + put.ms >= at - cutMs)
        .map(({ ms }) => ms),
    )
  console.log(`  1 client, all puts:          ${spread(puts.map(({ ms }) => ms))}`)
  console.log(`  its slowest put at each cut: ${spread(cuts.map(slowestAt))}`)
}
