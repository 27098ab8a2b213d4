// A recorded cluster of version 0 to 5 starts on this release, and crosses the floor
// (server/replica/floor.ts) with a handoff and a transaction in flight. Replicas crash at each step
// of the crossing, beside the faults of a light seed. The old clients repeat their open calls, and
// all checks of an ordinary run cover the time before the stop too.

import type { Output } from '../../../server/base/contract.ts'
import { FLOOR_VERSION, RULES } from '../../../server/base/rules.ts'
import { versionIn } from '../../../server/paxos/batch.ts'
import { decodeRecord } from '../../../server/paxos/record.ts'
import { Random } from '../../support/random.ts'
import type { Cluster } from '../cluster.ts'
import { drawFaults } from '../faults.ts'
import type { AnyNode } from '../node.ts'
import type { RunOptions } from '../options.ts'
import { Run, type RunResult, resultOf, violationOf } from '../run-seed.ts'
import { Violation } from '../world.ts'
import { RECORDED, type Recording, readRecordings } from './recordings.ts'

/** The steps of the crossing, as one replica takes them. */
const STEPS = ['elected', 'settled', 'proposed', 'accepted', 'voted', 'raised'] as const
type Step = (typeof STEPS)[number]

/** What six seeds in a row must see. */
export const AT_THE_FLOOR = [
  ...STEPS.map(step => `floor: crash when ${step}`),
  'floor: an open call has ended',
]

const DOWN_MAX = 300_000
const FAULTS_KEPT = 0.3

/** Six seeds in a row begin at all six versions. */
export function recordingOf(seed: number): Recording {
  const found = readRecordings().filter(({ version }) => version === seed % FLOOR_VERSION)
  return found[Math.floor(seed / FLOOR_VERSION) % found.length]!
}

/** Takes the options of a light seed. */
export function runFloorSeed(light: RunOptions, trace?: (line: string) => void): RunResult {
  const startedAt = process.cpuUsage()
  const recording = recordingOf(light.seed)
  const run = new Run(optionsFor(light, recording))
  const { cluster } = run
  if (trace !== undefined) cluster.world.trace = trace
  try {
    loadDisks(cluster, recording)
    resumeClients(run, recording)
    crashAtSteps(cluster, light)
    run.begin()
    run.end()
    const least = Math.min(...cluster.nodes.map(node => node.status()?.rules.current ?? 0))
    if (least < FLOOR_VERSION) throw new Violation('all replicas reach the floor')
  } catch (error) {
    return resultOf(run, violationOf(error), startedAt)
  }
  return resultOf(run, null, startedAt)
}

function optionsFor(light: RunOptions, { membersWindow, replicas }: Recording): RunOptions {
  const { seed, settings, chaosUntil } = light
  const random = new Random(seed, 'floor')
  const faults = drawFaults(seed, {
    nodes: replicas.length,
    from: 0,
    until: chaosUntil,
    isSingle: false,
    isLeased: settings.readPath === 'lease',
  })
  return {
    ...light,
    ...RECORDED,
    warmUp: 0,
    rules: RULES,
    settings: { ...settings, membersWindow },
    upgradesFrom: random.chance(0.2) ? FLOOR_VERSION : null,
    faults: faults.filter(() => random.chance(FAULTS_KEPT)),
  }
}

/** The stores are empty, so each replica replays its whole log. */
export function loadDisks(cluster: Cluster, { replicas, endedAt, shards }: Recording): void {
  for (const [place, { incarnation, records }] of replicas.entries()) {
    const node = cluster.nodes[place]!
    const log = records.map(text => decodeRecord(Buffer.from(text, 'latin1')))
    node.incarnation = incarnation
    node.disk.load(log)
    node.clock.jumpWall(Math.ceil(endedAt / 1000))
    cluster.oracle.onDurable(
      node,
      log.filter(({ type }) => type !== 'learn'),
    )
  }
  cluster.shards.resume(shards)
}

/** The recorded calls lie before time 0. */
function resumeClients(run: Run, { history, open, endedAt }: Recording): void {
  const never = Number.POSITIVE_INFINITY
  for (const call of history) {
    const returnedAt = (call.returnedAt ?? never) - endedAt
    run.history.push({ ...call, calledAt: call.calledAt - endedAt, returnedAt })
  }
  for (const { number, ...call } of open) {
    const { world } = run.cluster
    const unknown = { ...call, calledAt: call.calledAt - endedAt, returnedAt: never, outcome: null }
    const at = run.history.push(unknown) - 1
    const clerk = run.newClerk(call.client, [], true, never)
    clerk.number = number - 1
    clerk.run(call.key, call.action, outcome => {
      if (outcome === null) return
      world.count('floor: an open call has ended')
      run.history[at] = { ...unknown, returnedAt: world.now, outcome }
    })
  }
}

/** The first replicas that take each step crash, alone or with their group. */
function crashAtSteps(cluster: Cluster, { seed, chaosUntil }: RunOptions): void {
  const { world } = cluster
  const random = new Random(seed, 'floor crashes')
  const left = new Map(STEPS.map(step => [step, random.between(1, 2)]))
  const crash = (node: AnyNode, step: Step): void => {
    left.set(step, left.get(step)! - 1)
    world.count(`floor: crash when ${step}`)
    for (const victim of random.chance(0.3) ? cluster.group(node.address.gid) : [node]) {
      world.after(0, () => victim.crash())
      world.after(random.skewed(1_000, DOWN_MAX), () => victim.start())
    }
  }
  for (const node of cluster.nodes) {
    const after = (_inputs: unknown, output: Output<unknown>): number => {
      const step = stepsIn(node, output).find(one => left.get(one)! > 0)
      if (step !== undefined && world.now + DOWN_MAX < chaosUntil) crash(node, step)
      return 0
    }
    node.stepHooks = { before: () => {}, after }
  }
}

function stepsIn(node: AnyNode, { events, records, sends }: Output<unknown>): readonly Step[] {
  const { role, rules } = node.status()!
  const isRaised = events.some(one => one.type === 'rulesChanged' && one.rules === FLOOR_VERSION)
  if (rules.current >= FLOOR_VERSION) return isRaised ? ['raised'] : []
  const isLeader = role === 'leader'
  const hasRaise = records.some(
    one => one.type === 'accept' && versionIn(one.value) === FLOOR_VERSION,
  )
  const taken: Record<Step, boolean> = {
    elected: events.some(({ type }) => type === 'electionWon'),
    settled: isLeader && events.some(({ type }) => type === 'slotDecided'),
    proposed: hasRaise && isLeader,
    accepted: hasRaise && !isLeader,
    voted: node.marked >= FLOOR_VERSION && sends.some(({ message }) => message.type === 'accepted'),
    raised: false,
  }
  return STEPS.filter(step => taken[step])
}
