// Nothing that was decided is missing in the archive: a real cluster under load, with handoffs,
// elections, kills and an archive that goes away, and then every slot, every acceptor that took part
// and every move that the nodes' own logs know is looked up in what they sent.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Found } from '../../../ops/archive/client.ts'
import { Connections } from '../../../server/client/connections.ts'
import { formatBallot } from '../../../server/paxos/ballot.ts'
import { decodeRecord } from '../../../server/paxos/record.ts'
import { openWal } from '../../../server/storage/log/log-writer.ts'
import type { HandoffsAnswer } from '../../../server/telemetry/otlp/archive-responses.ts'
import { electionTraceId, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import type { InstanceLine } from '../../../server/telemetry/traces/archived-form.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { settled } from '../../support/cluster/settled.ts'
import { Writers } from '../../support/cluster/writers.ts'
import { prepare } from '../../support/prepare.ts'
import { isFullSize } from '../../support/size.ts'
import { ClusterArchive } from '../../support/traces/cluster-archive.ts'

const test = suite('completeness of traces')

const GROUPS = [0, 1, 2]
/** A process may take so much of the newest with it: open for 0.5 s, then sent within 0.5 s. */
const EXPORT_DELAY_MS = 1_500
const PAGE = 500
/** What a busy node gathers until it sends again; shardmasters are not busy. */
const PASSING_SPANS = 250
const headers = { authorization: `Bearer ${TOKEN}` }

type Excused = { readonly gid: number; readonly from: number; readonly to: number }

/** Samples what is decided, all the time: slots of a killed process's last moments are excused. */
class Watch {
  readonly excused: Excused[] = []
  private readonly cluster: TestCluster
  private readonly seen: { readonly at: number; readonly decided: readonly number[] }[] = []
  private isOver = false
  private readonly running: Promise<void>

  constructor(cluster: TestCluster) {
    this.cluster = cluster
    this.running = this.run()
  }

  /** Kills the leader of a group with this signal, and returns its name. */
  async kill(gid: number, signal: NodeJS.Signals): Promise<string> {
    const { name } = await this.cluster.leader(gid)
    await until('it was watched for long enough', async () => this.before() !== undefined)
    const old = this.before()
    await this.cluster.kill(name, signal)
    const from = (old?.decided[gid] ?? 0) + 1
    const { decided } = await this.look()
    // What it had open besides.
    this.excused.push({ gid, from, to: (decided[gid] ?? 0) + 32 })
    return name
  }

  private before(): { readonly decided: readonly number[] } | undefined {
    const since = performance.now() - EXPORT_DELAY_MS
    return this.seen.filter(({ at }) => at < since).at(-1)
  }

  isExcused(gid: number, slot: number): boolean {
    return this.excused.some(one => one.gid === gid && slot >= one.from && slot <= one.to)
  }

  async stop(): Promise<void> {
    this.isOver = true
    await this.running
  }

  async look(): Promise<{ at: number; decided: readonly number[] }> {
    const decided: number[] = []
    for (const gid of GROUPS) decided.push(await decidedIn(this.cluster, gid))
    return { at: performance.now(), decided }
  }

  private async run(): Promise<void> {
    while (!this.isOver) {
      this.seen.push(await this.look())
      await new Promise(resolve => setTimeout(resolve, 100))
    }
  }
}

async function decidedIn(cluster: TestCluster, gid: number): Promise<number> {
  const known = await Promise.all(
    cluster.group(gid).map(async ({ name, isRunning }) => {
      const status = isRunning ? await cluster.status(name) : null
      return (status as { slots?: { decided?: number } } | null)?.slots?.decided ?? 0
    }),
  )
  return Math.max(...known)
}

const archive = await ClusterArchive.plan()
const connections = new Connections({ perNode: 2 })
let cluster: TestCluster
let watch: Watch
const loads: Writers[] = []

prepare(test, async () => {
  cluster = await TestCluster.start({
    processes: isFullSize,
    groups: [3, 3],
    flags: ['--archive', archive.url],
  })
  archive.start(cluster.folder)
  watch = new Watch(cluster)
  await hurt().catch(error => {
    console.log(error) // uvu keeps to itself what a hook fails of
    throw error
  })
})

test.after(async () => {
  await Promise.allSettled(loads.map(writers => writers.stop()))
  await watch?.stop()
  await archive.stop()
  await cluster?.stop()
  await connections.close()
})

/** The load, and what happens meanwhile. */
async function hurt(): Promise<void> {
  const clerk = cluster.clerk()
  const startLoad = (): void => void loads.push(new Writers(clerk, isFullSize ? 6 : 2))
  const stopLoad = () => Promise.all(loads.map(writers => writers.stop()))
  // The archive has a low CPU priority: on a busy machine it may never catch up with the load.
  const drain = async (): Promise<void> => {
    await stopLoad()
    await drained()
    startLoad()
  }
  startLoad()
  const masters = cluster.shardmasters()
  const moveAll = async (shards: readonly number[], gid: number): Promise<void> => {
    for (const shard of shards) await masters.move(shard, gid)
    await settled(cluster, { leadersOnly: true })
  }
  await settled(cluster)
  await moveAll([0, 1, 2, 3], 2)
  await drain()
  const stopped = await watch.kill(1, 'SIGTERM')
  await moveAll([40, 41], 1)
  cluster.restart(stopped)
  await cluster.ready([stopped])
  const killed = await watch.kill(2, 'SIGKILL')
  await moveAll([0, 1], 1)
  await archive.kill()
  await moveAll([2, 3], 1)
  cluster.restart(killed)
  await cluster.ready([killed])
  archive.start(cluster.folder)
  await drain()
  const master = await watch.kill(0, 'SIGKILL')
  await moveAll([60], 1)
  cluster.restart(master)
  await cluster.ready([master])
  const acknowledged = () => loads.reduce((sum, writers) => sum + writers.acknowledged, 0)
  await until('enough writes to look up', () => acknowledged() > 600)
  await stopLoad()
  for (const writers of loads) assert.equal(await writers.check(), [])
  await watch.stop()
}

/** No node holds spans that the archive does not have: those of half a second ago and older. */
async function drained(): Promise<void> {
  await until('all spans sent', async () => {
    for (const { url, gid, isRunning } of cluster.nodes) {
      if (!isRunning) continue
      const queued = /^shardglass_trace_queue_spans (\d+)$/m.exec(await metricsOf(url))?.[1]
      if (queued === undefined || Number(queued) > (gid === 0 ? 0 : PASSING_SPANS)) {
        return false
      }
    }
    return true
  })
}

async function metricsOf(url: string): Promise<string> {
  const request = { method: 'GET', path: '/metrics', headers } as const
  const answer = await connections.exchange(url, request, { timeoutMs: 5_000 })
  assert.ok(answer.type === 'answer' && answer.status === 200)
  return answer.body.toString()
}

function value<T>(found: Found<T>): T {
  if (found.type !== 'found') throw new Error(found.reason)
  return found.value
}

async function instancesOf(gid: number): Promise<readonly InstanceLine[]> {
  const all: InstanceLine[] = []
  let before: string | null = null
  do {
    const query = { gid, limit: PAGE, ...(before === null ? {} : { before }) }
    const page: { instances: readonly InstanceLine[]; next: string | null } = value(
      await archive.client.instances(query),
    )
    all.push(...page.instances)
    before = page.next
  } while (before !== null)
  return all
}

/** slot → spans of its proposals, decided ones alone. */
async function decidedSpans(gid: number): Promise<ReadonlyMap<number, readonly InstanceLine[]>> {
  const bySlot = new Map<number, InstanceLine[]>()
  for (const line of await instancesOf(gid)) {
    if (line.outcome === 'ok') bySlot.set(line.slot, [...(bySlot.get(line.slot) ?? []), line])
  }
  return bySlot
}

async function missingSlots(): Promise<readonly string[]> {
  const missing: string[] = []
  for (const gid of GROUPS) {
    const last = await decidedIn(cluster, gid)
    const spans = await decidedSpans(gid)
    for (let slot = 1; slot <= last; slot++) {
      if (!spans.has(slot) && !watch.isExcused(gid, slot)) missing.push(`${gid}/${slot}`)
    }
  }
  return missing
}

test('every decided slot has its trace', async () => {
  let missing: readonly string[] = []
  // The last ones are on their way still.
  await until('all slots in the archive', async () => {
    missing = await missingSlots()
    return missing.length === 0
  }).catch(() => assert.equal(missing, []))
  for (const gid of [1, 2]) assert.ok((await decidedIn(cluster, gid)) > 50, 'there was a load')
})

test('every move of a shard has its trace, with both sides', async () => {
  const configs = [...(await cluster.shardmasters().history(500))].sort((a, b) => a.num - b.num)
  const moves = configs.flatMap(({ num, shards }, index) => {
    const before = configs[index - 1]?.shards ?? []
    const moved = shards.map((gid, shard) => ({ shard, from: before[shard] ?? 0, to: gid }))
    return moved
      .filter(({ from, to }) => from !== 0 && to !== 0 && from !== to)
      .map(({ shard }) => `${num}/${shard}`)
  })
  assert.ok(moves.length >= 32, `${moves.length} moves`)
  const unsaid = async (): Promise<readonly string[]> => {
    const told = new Set<string>()
    let before: string | null = null
    do {
      const query = { limit: PAGE, ...(before === null ? {} : { before }) }
      const page: HandoffsAnswer = value(await archive.client.handoffs(query))
      for (const { config, shard, giver, taker } of page.handoffs) {
        if (giver !== null && taker !== null) told.add(`${config}/${shard}`)
      }
      before = page.next
    } while (before !== null)
    return moves.filter(move => !told.has(move))
  }
  await until('all moves in the archive', async () => (await unsaid()).length === 0).catch(
    () => null,
  )
  assert.equal(await unsaid(), [])
})

test('every ballot under which something was decided has the election that made it', async () => {
  for (const gid of GROUPS) {
    const status = await cluster.status((await cluster.leader(gid)).name)
    const log = { cluster: 'test', gid, formation: String(status?.formation) }
    const lines = [...(await decidedSpans(gid)).values()].flat()
    const ballots = new Set(lines.map(({ ballot }) => ballot ?? ''))
    assert.ok(ballots.size >= 2, `${ballots.size} leaders of group ${gid}`)
    for (const ballot of ballots) {
      const { spans } = value(await archive.client.trace(electionTraceId(log, ballot)))
      // Who hears its leader again while it asks may ask with the same ballot later.
      const ends = spans
        .filter(({ name }) => name === SPAN.election)
        .map(({ attributes }) => attributes['shardglass.outcome'])
      assert.is(ends.filter(end => end === 'won').length, 1, `${gid}: ${ballot}: ${ends}`)
    }
  }
})

test('nothing was dropped, thinned or refused, and the nodes say so', async () => {
  for (const { url } of cluster.nodes) {
    const told = [...(await metricsOf(url)).matchAll(LOST)]
    assert.ok(told.length > 0, 'it counts')
    const lost = told.filter(([, , count]) => count !== '0')
    assert.equal(
      lost.map(([line]) => line),
      [],
    )
  }
})

const LOST = /^shardglass_trace_spans_total\{(.*result="(?:dropped|failed)".*)\} (\d+)$/gm

test('each acceptor that took part is in the span, as the logs of all nodes have it', async () => {
  // Stopping a leader starts an election. Its successor then decides slots whose acceptors may
  // stop between their write and their response, and no span can report those.
  const lastSlots = await slotsAnsweredByAll()
  for (const { name, isRunning } of cluster.nodes) {
    if (isRunning) await cluster.kill(name, 'SIGTERM')
  }
  let looked = 0
  for (const gid of GROUPS) {
    const spans = await decidedSpans(gid)
    for (const { name, replica, folder } of cluster.group(gid)) {
      const unsaid: string[] = []
      for (const { slot, ballot } of await acceptedIn(folder)) {
        const span = spans.get(slot)?.find(line => line.ballot === ballot)
        if (span === undefined || watch.isExcused(gid, slot) || slot > lastSlots[gid]) continue
        looked += 1
        if (!(await isTold(span, replica))) unsaid.push(`${name}: ${slot} under ${ballot}`)
      }
      assert.equal(unsaid, [], `up to slot ${lastSlots[gid]}, but ${JSON.stringify(watch.excused)}`)
    }
    for (const [slot, lines] of spans) {
      for (const line of lines) {
        const hasQuorum = line.acceptors.length >= (line.quorum ?? 2)
        assert.ok(
          hasQuorum || (await isLearned(line)),
          `slot ${slot} has the quorum that decided it`,
        )
      }
    }
  }
  assert.ok(looked > 500, `${looked} acceptances`)
})

/**
 * Has each group decide a new slot, and returns by gid one for which the archive has the responses
 * of all replicas. An acceptor responds in order, so it owes no response for an earlier slot.
 */
async function slotsAnsweredByAll(): Promise<readonly number[]> {
  const { decided } = await watch.look()
  await cluster.shardmasters().move(60, 2)
  await settled(cluster, { leadersOnly: true })
  const slots: number[] = []
  for (const gid of GROUPS) {
    await until(`a new slot of group ${gid} with all its acceptors`, async () => {
      const { instances } = value(await archive.client.instances({ gid, limit: PAGE }))
      for (const line of instances.filter(({ slot }) => slot > decided[gid])) {
        const told = await Promise.all(cluster.group(gid).map(node => isTold(line, node.replica)))
        if (told.every(Boolean)) slots[gid] = Math.max(slots[gid] ?? 0, line.slot)
      }
      return slots[gid] !== undefined
    })
  }
  return slots
}

/** In the instance's span, or in a span of its own if the response came when that had left. */
async function isTold(line: InstanceLine, replica: number): Promise<boolean> {
  if (line.acceptors.some(({ acceptor }) => acceptor === replica)) return true
  const { spans } = value(await archive.client.instance(line.gid, line.slot))
  return spans.some(({ name, attributes }) => {
    const isOf = attributes['shardglass.ballot'] === line.ballot
    return name === SPAN.accept && isOf && attributes['shardglass.acceptor'] === replica
  })
}

/** Whether another replica reported the decision before the leader had its own quorum. */
async function isLearned({ gid, slot, spanId }: InstanceLine): Promise<boolean> {
  const { spans } = value(await archive.client.instance(gid, slot))
  return spans.find(span => span.spanId === spanId)?.attributes['shardglass.reason'] === 'learned'
}

/** What an acceptor made durable. */
async function acceptedIn(folder: string): Promise<readonly { slot: number; ballot: string }[]> {
  const nothing = (): void => undefined
  const options = { dir: join(folder, 'log'), header: () => [], onDurable: nothing }
  const { wal, recovered } = await openWal({ ...options, onFailure: nothing })
  await wal.close()
  return recovered.map(decodeRecord).flatMap(record => {
    if (record.type !== 'accept') return []
    return [{ slot: record.slot, ballot: formatBallot(record.ballot) }]
  })
}

test.run()
