// `shardctl create`: founds a cluster on the machines that run `shardglass serve`. The machine that
// is called starts the shardmasters (agent/founding/round.ts), and this command adds the groups.
// Each step follows from what the cluster shows, so runs may overlap, and one resumes another.

import { GROUP_SERVERS_MAX } from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { escaped } from '../../../server/process/log.ts'
import { poll } from '../../../server/process/poll.ts'
import { BALANCED_SHARDS_MAX } from '../../../server/shardmaster/balancer/balancer.ts'
import { runs } from '../../../server/shardmaster/fleet/controller-survey.ts'
import type { FleetView } from '../../../server/shardmaster/fleet/view.ts'
import {
  CREATE_PATH,
  type CreateRequest,
  PROGRESS,
  type Progress,
  REPLICAS,
} from '../../machine/agent/founding/round.ts'
import { foundingWarnings } from '../../machine/provision/founding.ts'
import { warn } from '../confirmation.ts'
import { CODE, type Session, say, show, UsageError, wholeNumber } from '../session.ts'
import { waitUntilSettled } from '../shards/config.ts'
import { WaitTimeout } from '../wait-timeout.ts'
import { conflict } from './fleet.ts'

export type CreateFlags = {
  readonly shards?: string
  readonly replicas?: string
  readonly waitSeconds?: string
}

const POLL_MS = 300
/** Longer than a coordinator waits for a silent machine, so that the response can name it. */
const ROUND_MS = 15_000
/** How long machines that are still starting get to respond. */
const FIRST_ROUND_SECONDS = 30
/** A shorter wait is not printed: each machine's ports close for a moment when its agent starts. */
const QUIET_MS = 5_000
const NOT_SERVED = 'this is not the API port of a machine that runs shardglass serve'

export async function create(session: Session, flags: CreateFlags): Promise<number> {
  const shards = flags.shards === undefined ? null : wholeNumber(flags.shards, '--shards', 1)
  if (shards !== null && shards > BALANCED_SHARDS_MAX)
    throw new UsageError(`--shards must be at most ${BALANCED_SHARDS_MAX}, the balancer's limit`)
  const size = flags.replicas === undefined ? null : wholeNumber(flags.replicas, '--replicas', 1)
  if (size !== null && size > GROUP_SERVERS_MAX)
    throw new UsageError(`--replicas must be at most ${GROUP_SERVERS_MAX}`)
  const timeout = new WaitTimeout(flags.waitSeconds)
  const connections = new Connections({ perNode: 1 })
  const round = (cluster: string | null, isDone = false): Promise<Progress | string> =>
    runRound(session, connections, { shards, cluster, isDone })
  try {
    const firstTimeout = new WaitTimeout(flags.waitSeconds ?? `${FIRST_ROUND_SECONDS}`)
    const { cluster, machines } = await repeat(session, firstTimeout, () => round(null))
    if (size !== null && size > machines.length)
      throw conflict(
        `--replicas ${size} needs ${size} machines, and --join names ${machines.length}: run shardctl create again with fewer`,
      )
    if (!session.isJson) say(escaped(`starting cluster ${cluster}`))
    const fleet = await repeat(session, timeout, async () => {
      const progress = await round(cluster)
      return typeof progress === 'string'
        ? progress
        : addGroups(session, progress, size).catch(detailOf)
    })
    const config = await session.shardmasters.query()
    if (!(await waitUntilSettled(session, { before: config, config, timeout })))
      return CODE.unavailable
    showCluster(session, await repeat(session, timeout, () => round(cluster, true)), fleet)
    return CODE.ok
  } finally {
    await connections.close()
  }
}

/** Repeats a step while it gives a text, which says what it waits for. */
async function repeat<T extends object>(
  session: Session,
  timeout: WaitTimeout,
  step: () => Promise<T | string>,
): Promise<T> {
  const firstSeenAt = new Map<string, number>()
  let printed = ''
  const isDone = (result: T | string): boolean => {
    if (typeof result !== 'string') return true
    const since = firstSeenAt.get(result) ?? performance.now()
    timeout.note(`${firstSeenAt.set(result, since).size}`)
    if (result !== printed && performance.now() - since >= QUIET_MS && !session.isJson) {
      say(escaped(`waiting: ${result}`))
      printed = result
    }
    return false
  }
  const last = await poll(step, isDone, { intervalMs: POLL_MS, isOver: () => timeout.isOver() })
  if (typeof last !== 'string') return last
  const detail = `${last}; shardctl create is safe to repeat`
  throw new ShardglassError({ code: 'not-finished', outcome: 'unknown', detail })
}

/** Resolves to a text if the round may succeed later, and rejects if it is refused. */
async function runRound(
  session: Session,
  connections: Connections,
  wanted: CreateRequest,
): Promise<Progress | string> {
  const call = { path: CREATE_PATH, token: session.token, json: wanted, timeoutMs: ROUND_MS }
  const failures: string[] = []
  for (const url of session.isKnown.shardmasters ? session.givenMasters : session.knownNodes) {
    const { value, error } = await callJson(url, { ...call, method: 'POST', connections }, PROGRESS)
    if (error === null) return value
    const { code, status, reason: detail } = error
    if (status === null) failures.push(`${url} does not respond (${detail})`)
    else if (status >= 500) return detail
    else if (status === 200 || status === 404) throw conflict(`${url}: ${NOT_SERVED}`)
    else throw new ShardglassError({ code, status, detail, outcome: 'not_applied' })
  }
  return failures.join(', ')
}

/** Takes the next step. Resolves to the fleet once all groups have joined. */
async function addGroups(
  session: Session,
  { machines }: Progress,
  chosenSize: number | null,
): Promise<FleetView | string> {
  const { shardmasters } = session
  const absent = machines.flatMap(({ name, isLive }) => (isLive ? [] : name))
  if (absent.length > 0) return `the shardmasters have sent no orders to ${absent.join(', ')}`
  const fleet = await session.shardmasters.machines(0)
  if (fleet.lastGid === 0)
    await shardmasters.changeMachines({ op: 'balancer', isOn: true, holdMs: null })
  const gids = gidsIn(fleet).filter(gid => gid > 0)
  if (gids.length < Math.max(1, Math.floor(machines.length / REPLICAS))) {
    // Concurrent runs name the same id, and so add one group.
    const gid = fleet.lastGid + 1
    // A size in the request counts as chosen, but shardmasters that grow no groups need one.
    const grows = RULES[(await shardmasters.upgrade()).rules]?.growsGroups !== false
    const size = chosenSize ?? (grows ? null : Math.min(REPLICAS, machines.length))
    await shardmasters.changeMachines({ op: 'addGroup', gid, size })
    return `group ${gid} is starting`
  }
  const { groups } = await shardmasters.query()
  const starting = gids.find(gid => !Object.hasOwn(groups, gid))
  return starting === undefined ? fleet : `group ${starting} is starting`
}

/** The groups that run, with the shardmasters as 0. */
function gidsIn({ machines }: FleetView): readonly number[] {
  const entries = machines.flatMap(({ replicas }) => replicas.filter(one => one.order === 'run'))
  return [...new Set(entries.map(({ gid }) => gid))]
}

/** A conflict may pass too: a machine that restarts can take no replica for a moment. */
function detailOf(error: unknown): string {
  if (error instanceof ShardglassError) return error.detail
  throw error
}

function showCluster(session: Session, progress: Progress, fleet: FleetView): void {
  const { cluster, shards } = progress
  const placed = gidsIn(fleet).map(gid => ({
    gid,
    members: fleet.machines.filter(machine => runs(machine, gid)),
  }))
  for (const warning of foundingWarnings(placed)) warn(session, escaped(warning))
  const [machines, groups] = [progress.machines.length, placed.length - 1]
  const sizes = `machines: ${machines}, groups: ${groups}, shards: ${shards}`
  show(session, { cluster, machines, groups, shards }, `created cluster ${cluster} (${sizes})`)
}
