// How each promise is measured. Every row starts a cluster of its own, so that it inherits no
// backlog or suspicion from another row's faults.

import { ProcessLinks } from '../../cluster/links/process-links.ts'
import { until } from '../../support/cluster/cluster.ts'
import { costOf } from '../../support/cluster/process-cost.ts'
import { Writers } from '../../support/cluster/writers.ts'
import { pause } from '../chaos/command.ts'
import type { Room } from '../chaos/isolation.ts'
import { FAILURES, RecoveryRig } from '../chaos/recovery.ts'
import { Deployed } from '../compare/deployed.ts'
import type { PromiseName } from './promises.ts'

/** `measure` runs one round, and returns its figure in the promise's unit. */
export type Rig = { measure(): Promise<number>; stop(): Promise<void> }

/** With several groups, the leader's process is a host of several replicas, as in a deployment. */
const GROUPS = 4
/** A new deployment compiles code and polls more often for about this long. */
const REST_MS = 65_000
const IDLE_WINDOW_MS = 8_000

export const RIGS: Readonly<Record<PromiseName, (room: Room) => Promise<Rig>>> = {
  kill: room => leaderRig(room, 'kill'),
  stop: room => leaderRig(room, 'stop'),
  freeze: room => leaderRig(room, 'pause'),
  link: linkRig,
  rollout: rolloutRig,
  idle: idleRig,
}

async function leaderRig(room: Room, fault: string): Promise<Rig> {
  const failure = FAILURES.find(({ name }) => name === fault)
  const rig = await RecoveryRig.start(room, GROUPS)
  return { measure: async () => (await rig.once(failure)).gapMs, stop: () => rig.stop() }
}

/** A round's figure is the worst of three kinds of link. */
async function linkRig(): Promise<Rig> {
  const links = await ProcessLinks.start()
  const measure = async (): Promise<number> =>
    Math.max(
      await links.during(await links.betweenLeaders()),
      await links.during(await links.followerToLeader()),
      await links.during(await links.clientsToLeader()),
    )
  return { measure, stop: () => links.stop() }
}

async function rolloutRig(): Promise<Rig> {
  const system = await Deployed.start()
  const clerk = system.cluster.routingClerk()
  const measure = async (): Promise<number> => {
    await system.untilReady()
    const writers = new Writers(clerk, 1)
    await until('the writer has found its leaders', () => writers.acknowledged > 20)
    writers.longestGapMs = 0
    await system.restartInTurn()
    await writers.stop()
    if (writers.unknown + writers.refused > 0) throw new Error('a write failed in the rollout')
    return writers.longestGapMs
  }
  return { measure, stop: () => system.stop() }
}

async function idleRig(): Promise<Rig> {
  const system = await Deployed.start()
  await pause(REST_MS)
  const measure = async (): Promise<number> => {
    const { pids } = system
    const ticks = (): number => pids.reduce((sum, pid) => sum + costOf(pid).ticks, 0)
    const [before, startedAt] = [ticks(), performance.now()]
    await pause(IDLE_WINDOW_MS)
    if (system.pids.join() !== pids.join()) throw new Error('an idle process restarted')
    // A tick is a hundredth of a second, so ticks per second are percent.
    return ((ticks() - before) * 1000) / (performance.now() - startedAt)
  }
  return { measure, stop: () => system.stop() }
}
