// Nothing that was decided is missing in the archive: a real cluster under load, with handoffs,
// elections, kills and an archive that goes away, and then every slot, every acceptor that took part
// and every move that the nodes' own logs know is looked up in what they sent.
//
// A response that is lost with its connection is in no span. Nodes replace connections while they
// start, and after a stall, which the steady clock hides from them.

import '../../support/steady-clock.ts'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Found } from '../../../ops/archive/client.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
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
const PAGE = 500
const headers = { authorization: `Bearer ${TOKEN}` }

type Excused = { readonly gid: number; readonly from: number; readonly to: number }

/** The slots whose spans a killed leader may have taken with it. */
const excused: Excused[] = []

function isExcused(gid: number, slot: number): boolean {
  return excused.some(one => one.gid === gid && slot >= one.from && slot <= one.to)
}

/** Kills the leader of a group with this signal, and returns its name. */
async function killLeader(gid: number, signal: NodeJS.Signals): Promise<string> {
  // On a busy machine the archive may never catch up with the load.
  await stopLoad()
  const archived = await newSlotAnsweredByAll(gid)
  await untilArchived(gid, archived)
  const before = acknowledged()
  startLoad()
  await until('the load runs', () => acknowledged() > before + 20)
  const { name } = await cluster.leader(gid)
  await cluster.kill(name, signal)
  // It may have had 32 slots open.
  excused.push({ gid, from: archived + 1, to: (await decidedIn(gid)) + 32 })
  return name
}

async function decidedIn(gid: number): Promise<number> {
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
const loads: Writers[] = []
/** By gid, the slots that were decided while the nodes started. */
let startSlots: readonly number[]

const startLoad = () => loads.push(new Writers(cluster.clerk(), isFullSize ? 6 : 2))
const stopLoad = () => Promise.all(loads.map(writers => writers.stop()))
const acknowledged = () => loads.reduce((sum, writers) => sum + writers.acknowledged, 0)

prepare(test, async () => {
  cluster = await TestCluster.start({
    processes: isFullSize,
    groups: [3, 3],
    flags: ['--archive', archive.url],
  })
  await startArchive()
  await hurt().catch(error => {
    console.log(error) // uvu keeps to itself what a hook fails of
    throw error
  })
})

test.after(async () => {
  await Promise.allSettled(loads.map(writers => writers.stop()))
  await archive.stop()
  await cluster?.stop()
  await connections.close()
})

async function startArchive(): Promise<void> {
  archive.start(cluster.folder)
  await until('the archive responds', async () => {
    return (await archive.client.instances({ limit: 1 })).type === 'found'
  })
}

/** The load, and what happens meanwhile. */
async function hurt(): Promise<void> {
  startLoad()
  const masters = cluster.shardmasters()
  const moveAll = async (shards: readonly number[], gid: number): Promise<void> => {
    for (const shard of shards) await masters.move(shard, gid)
    await settled(cluster, { leadersOnly: true })
  }
  await settled(cluster)
  startSlots = await Promise.all(GROUPS.map(decidedIn))
  await moveAll([0, 1, 2, 3], 2)
  const stopped = await killLeader(1, 'SIGTERM')
  await moveAll([40, 41], 1)
  cluster.restart(stopped)
  await cluster.ready([stopped])
  const killed = await killLeader(2, 'SIGKILL')
  await moveAll([0, 1], 1)
  await archive.kill()
  await moveAll([2, 3], 1)
  cluster.restart(killed)
  await cluster.ready([killed])
  await startArchive()
  const master = await killLeader(0, 'SIGKILL')
  await moveAll([60], 1)
  cluster.restart(master)
  await cluster.ready([master])
  await until('enough writes to look up', () => acknowledged() > 600)
  await stopLoad()
  for (const writers of loads) assert.equal(await writers.check(), [])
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

async function untilArchived(gid: number, last: number): Promise<void> {
  const slots = Array.from({ length: last }, (_, index) => index + 1)
  let missing = slots
  await until(`the slots of group ${gid} in the archive`, async () => {
    const spans = await decidedSpans(gid)
    missing = slots.filter(slot => !spans.has(slot) && !isExcused(gid, slot))
    return missing.length === 0
  }).catch(() => assert.equal(missing, [], `slots of group ${gid} without a trace`))
}

test('every decided slot has its trace', async () => {
  for (const gid of GROUPS) await untilArchived(gid, await decidedIn(gid))
  for (const gid of [1, 2]) assert.ok((await decidedIn(gid)) > 50, 'there was a load')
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
  const lastSlots: number[] = []
  for (const gid of GROUPS) lastSlots[gid] = await newSlotAnsweredByAll(gid)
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
        if (span === undefined || isExcused(gid, slot)) continue
        if (slot <= startSlots[gid] || slot > lastSlots[gid]) continue
        looked += 1
        if (!(await isTold(span, replica))) unsaid.push(`${name}: ${slot} under ${ballot}`)
      }
      assert.equal(unsaid, [], `up to slot ${lastSlots[gid]}, but ${JSON.stringify(excused)}`)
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
 * Has the group decide a new slot, and returns one for which the archive has the responses of all
 * replicas. An acceptor responds in order, so it owes no response for an earlier slot.
 */
async function newSlotAnsweredByAll(gid: number): Promise<number> {
  await settled(cluster)
  const decided = await decidedIn(gid)
  const [masters, clerk] = [cluster.shardmasters(), cluster.clerk()]
  let found = 0
  await until(`a new slot of group ${gid} with all its acceptors`, async () => {
    const { instances } = value(await archive.client.instances({ gid, limit: PAGE }))
    for (const line of instances.filter(({ slot }) => slot > decided)) {
      const told = await Promise.all(cluster.group(gid).map(node => isTold(line, node.replica)))
      if (!told.every(Boolean)) continue
      found = line.slot
      return true
    }
    const newest = await decidedIn(gid)
    if (newest > decided && !instances.some(({ slot }) => slot === newest)) return false
    // A move that changes nothing is still logged, and so many keys reach every group.
    if (gid === 0) await masters.move(0, (await masters.query()).shards[0])
    else await Promise.all(Array.from({ length: 16 }, (_, at) => clerk.put(`probe ${at}`, '')))
    return false
  })
  return found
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
