// Finds the fronts at which new credentials can be used. The first keyspace token starts them.

import { invocation } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { poll } from '../../../server/process/poll.ts'
import { frontsOf } from '../../../server/shardmaster/fleet/assignment.ts'
import { portOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { isSilent, type MachineView } from '../../../server/shardmaster/fleet/view.ts'
import { frontText } from '../../cluster-state/machine-text.ts'
import { localCluster } from '../../machine/local/defaults.ts'
import { warn } from '../confirmation.ts'
import type { Session } from '../session.ts'

/** An agent that has the token says so in its next report. */
const REPORTED_MS = 5_000
const STARTED_MS = 30_000
const POLL_MS = 250

/** Resolves to their base URLs once they serve, and warns of those that do not. Never rejects. */
export async function awaitFronts(session: Session): Promise<readonly string[]> {
  const startedAt = performance.now()
  let machines: readonly MachineView[] = []
  const read = async (): Promise<readonly MachineView[]> => {
    const fleet = await session.shardmasters
      .machines(0, { timeoutMs: REPORTED_MS })
      .catch(() => null)
    machines = fleet?.machines.filter(({ state }) => state !== 'retired') ?? machines
    return machines.filter(one => !isSilent(one))
  }
  const isSettled = ({ last }: MachineView): boolean => {
    if (last?.front === undefined) return performance.now() - startedAt > REPORTED_MS
    const { isServing, isSilent = false, obstacle, uncleanExits } = last.front
    return isServing || isSilent || obstacle !== undefined || uncleanExits > 0
  }
  const polling = { intervalMs: POLL_MS, timeoutMs: STARTED_MS }
  const responding = await poll(read, all => all.every(isSettled), polling)
  if (responding.length > 0 && responding.every(one => frontText(one) === null))
    warn(session, 'no machine runs a front: only those of shardglass serve do')
  for (const machine of responding.filter(({ last }) => last?.front?.isServing === false))
    warn(session, escaped(`machine ${machine.name} does not serve yet: ${frontText(machine)}`))
  return urlsFor(session.entries, machines)
}

/** A caller that came through a load balancer or a forwarded port may not reach the machines. */
function urlsFor(entries: readonly string[], machines: readonly MachineView[]): readonly string[] {
  const { front: local } = localCluster(invocation().env)
  const given = entries.map(entry => new URL(entry))
  const hosts = machines.map(one => new URL(urlAt(one, 'front')).hostname)
  if (given.some(({ hostname }) => hosts.includes(hostname))) return frontsOf(machines)
  if (given[0] === undefined) return [local.url]
  const port = machines[0] === undefined ? local.port : portOf(machines[0], 'front')
  return [`${given[0].protocol}//${given[0].hostname}:${port}`]
}
