// Ordinary operation of a deployment, which must alarm nobody.
//
// A run fails on a Critical, on a finding that the operation does not explain, and on any failed
// request. It needs two free cores.

import { causesOf } from '../../support/observe/findings.ts'
import { pause } from '../chaos/command.ts'
import { timelineText } from './dashboard.ts'
import { type Deployment, type DeploymentLayout, GIDS, VICTIM } from './deployment.ts'
import { type Drill, show } from './drill.ts'

export type Routine = {
  readonly summary: string
  /** The conditions that are true for a while. Any other finding is a false alarm. */
  readonly expected: readonly string[]
  /** It is judged from the deployment's first start, so it needs a new one. */
  readonly isFromStart?: true
  /** It leaves the deployment changed. */
  readonly lingers?: true
  readonly layout?: DeploymentLayout
  perform(site: Deployment, minutes: number): Promise<unknown>
}

const REPAIR_AFTER_MS = 15_000
const RESTARTING = ['ShardglassReplicaDown']
const REBOOTING = [...RESTARTING, 'ShardglassMachineSilent', 'ShardglassArchiveDown']

export const ROUTINES: Readonly<Record<string, Routine>> = {
  'first-start': {
    summary: 'all machines start for the first time',
    expected: [],
    isFromStart: true,
    perform: site => site.fullStrength(GIDS),
  },
  healthy: {
    summary: 'nothing happens for --minutes',
    expected: [],
    perform: (_, minutes) => pause(minutes * 60_000),
  },
  'clean-restarts': {
    summary: 'a host process is stopped and started three times',
    expected: RESTARTING,
    perform: async site => {
      for (let restart = 0; restart < 3; restart++) await site.restartHost(VICTIM, 2, 'SIGTERM')
    },
  },
  'rolling-restart': {
    summary: 'each machine in turn is drained, stopped and started',
    expected: REBOOTING,
    perform: async site => {
      for (const number of site.numbers) {
        await site.shardctl('machine', 'drain', site.host(number))
        await site.shutDown(number)
        site.start(number)
        await site.untilServing(site.url(number, 'agent'), '/readyz')
        await site.fullStrength(GIDS)
        await site.shardctl('machine', 'drain', site.host(number), '--undo')
      }
    },
  },
  repair: {
    summary: 'a machine dies, and the controller replaces its replicas',
    expected: [...REBOOTING, 'ShardglassReplicaHasNoVote'],
    lingers: true,
    layout: { machines: 4 },
    perform: async site => {
      await site.repairAfter(REPAIR_AFTER_MS)
      await site.kill(VICTIM)
      await site.fullStrength(GIDS)
    },
  },
}

/** Prints the timeline. Throws on a Critical, on an unexpected finding, and on a failed request. */
export async function watchRoutine(
  site: Deployment,
  routine: Routine,
  { drill, minutes }: { readonly drill: Drill; readonly minutes: number },
): Promise<void> {
  const since = routine.isFromStart ? 0 : Date.now()
  const failedBefore = site.traffic.failures.length
  await routine.perform(site, minutes)
  await drill.attempt(async () => {
    drill.timings.cleared = await drill.healthy('afterwards')
  })
  const events = await site.watched.events(since)
  show('timeline', timelineText(events))
  const findings = causesOf({
    findings: events.filter(({ kind, level }) => kind === 'finding' && level !== 'note'),
  })
  const unexpected = findings.filter(({ condition }) => !routine.expected.includes(condition))
  const alarms = events.filter(event => event.level === 'bad' || unexpected.includes(event))
  if (alarms.length > 0) throw new Error(`false alarms:\n${timelineText(alarms)}`)
  const failures = site.traffic.failures.slice(failedBefore)
  if (failures.length > 0) throw new Error(`${failures.length} requests failed: ${failures[0]}`)
}
