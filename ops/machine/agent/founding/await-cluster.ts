// Holds `shardglass serve` until its data belongs to a cluster: one that `shardctl create` founds, or
// one that runs on the machines in `--join`. No timeout ends the wait, so a machine founds nothing.

import { setTimeout as sleep } from 'node:timers/promises'
import { assert } from '../../../../server/base/assert.ts'
import type { ActSink } from '../../../../server/http/acts/request-acts.ts'
import type { Auth } from '../../../../server/http/gate/auth.ts'
import type { Route } from '../../../../server/http/route.ts'
import type { HttpServer } from '../../../../server/http/server.ts'
import type { PeerTokens } from '../../../../server/network/transport.ts'
import { describe, type Lifecycle } from '../../../../server/process/lifecycle.ts'
import { poll } from '../../../../server/process/poll.ts'
import { ownShardmaster } from '../../../../server/shardmaster/fleet/agent-move.ts'
import { shardmastersOf } from '../../../../server/shardmaster/fleet/agent-plan.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { type MachineAddress, SERVICES } from '../../../../server/shardmaster/fleet/registry.ts'
import { NO_CLUSTER } from '../../../cluster-state/reach/waiting-signs.ts'
import type { Agent, AgentOptions } from '../agent.ts'
import { Directories } from '../directories.ts'
import type { FirstStartFile, MachineFile } from '../folder.ts'
import { DataChanged } from '../late-mount.ts'
import { listenAddress } from '../programs.ts'
import type { DerivedCredentials } from '../served/derived-credentials.ts'
import { ListedMachines } from './listed-machines.ts'
import { OldVolumeCheck } from './old-volume.ts'
import { Participant, type ParticipantOptions } from './participant.ts'
import { REPLICAS, type Reply, standingsIn } from './round.ts'
import { clusterOf, type Volume, withLiveCluster } from './volume.ts'
import { VolumeFile } from './volume-file.ts'
import { openWaitingPort } from './waiting-ports.ts'

export type AwaitOptions = {
  /** The folder of the machine's data, which exists and is locked. */
  readonly data: string
  readonly self: MachineAddress & Pick<MachineFile, 'bind'>
  readonly join: readonly Pick<MachineAddress, 'host' | 'basePort'>[]
  /** Knows the admin token. */
  readonly auth: Auth
  readonly acts: ActSink
  /** Derived from the secret alone, unlike the peer token. */
  readonly joinTokens: PeerTokens
  readonly secret: Pick<DerivedCredentials, 'record' | 'mayBeSuperseded' | 'onRevision'>
  readonly lifecycle: Pick<Lifecycle, 'log' | 'unlessStopped'>
}

export type Membership = Pick<MachineFile, 'cluster' | 'shards' | 'seeds'> & {
  /** The orders for an agent that is not admitted yet. */
  readonly firstStart: FirstStartFile
  /** Call it before the agent starts. */
  attach(agent: AttachedAgent, options: Pick<AgentOptions, 'file'>): Promise<Attachment>
}

/** `routes` belong on the agent's port. */
export type Attachment = { readonly routes: readonly Route[]; stop(): void }

type AttachedAgent = Pick<Agent, 'standing' | 'listedShardmasters'>
type Parts = AwaitOptions & ParticipantOptions

const ASK_EVERY_MS = 1_000
/** How long the ports stay open for a round that this machine coordinates. */
const ROUND_MS = 5_000

/**
 * Call it once TLS is loaded. Rejects with DataChanged if the data folder changes during the wait.
 * The ports are closed again when it settles.
 */
export async function awaitCluster(options: AwaitOptions): Promise<Membership> {
  const { data, self, join, joinTokens, lifecycle } = options
  const file = new VolumeFile(data)
  const urls = join.map(machine => urlAt(machine, 'agent'))
  const listed = new ListedMachines(urls, joinTokens)
  const parts = { ...options, file, listed, log: lifecycle.log }
  const participant = new Participant(parts)
  if (clusterOf(file.volume) === null) await lifecycle.unlessStopped(wait(parts, participant))
  const founding = clusterOf(file.volume)
  assert(founding !== null, 'an agent runs only in a cluster')
  return {
    cluster: founding.id,
    shards: founding.shards,
    seeds: file.volume.shardmasters.filter(Boolean),
    firstStart: firstStartOf(file.volume, self),
    attach: (agent, { file: stateFile }) => attach(parts, participant, agent, stateFile),
  }
}

async function wait(parts: Parts, participant: Participant): Promise<void> {
  const { self, auth, acts, file, listed, log } = parts
  let reason = NO_CLUSTER
  const onFault = (error: unknown): void =>
    log('error', 'a request failed unexpectedly', { error: describe(error) })
  const routes = {
    agent: participant.routes,
    api: [participant.createRoute, participant.waitsRoute],
  }
  const servers: HttpServer[] = []
  try {
    for (const port of ['agent', 'api'] as const) {
      const own = { address: listenAddress(self, port), routes: routes[port] }
      servers.push(await openWaitingPort({ ...own, auth, acts, onFault, reason: () => reason }))
    }
    const hasCluster = async (): Promise<boolean> => {
      if (file.isStale) throw new DataChanged()
      if (clusterOf(file.volume) !== null) return true
      const replies = await listed.ask()
      await noteRevisions(parts, replies)
      if (clusterOf(file.volume) !== null) return true
      const joined = withLiveCluster(file.volume, standingsIn(replies))
      if (joined !== null) {
        log('info', 'joining a cluster', { cluster: joined.founding?.id ?? '' })
        await file.save(joined)
        return true
      }
      const next = `${NO_CLUSTER}: ${adviceOn(replies)}`
      if (next !== reason) log('info', 'waiting for a cluster', { reason: next })
      reason = next
      return false
    }
    await poll(hasCluster, Boolean, { intervalMs: ASK_EVERY_MS })
  } catch (error) {
    void listed.close()
    throw error
  } finally {
    await Promise.all(servers.map(server => server.close({ graceMs: ROUND_MS })))
  }
}

/** The volumes together remember the secret's revision, also for a machine whose own is empty. */
function noteRevisions({ secret }: Parts, replies: readonly Reply[]): Promise<void> {
  const revisions = standingsIn(replies).map(({ secretRevision = 0 }) => secretRevision)
  return secret.onRevision(Math.max(0, ...revisions))
}

function adviceOn(replies: readonly Reply[]): string {
  const standings = standingsIn(replies)
  if (standings.some(({ isLive }) => isLive)) return 'the machines in --join run different ones'
  const admitted = standings.find(({ isAdmitted }) => isAdmitted)
  if (admitted !== undefined)
    return `it joins that of ${admitted.address.name} once its shardmasters have a majority. Check the mount of the data folder`
  const seeker = standings.find(one => one.seeker !== null)?.seeker
  if (seeker)
    return `machine ${seeker} has data of one, and is not in --join. Check the mount of the data folder; if the disk is lost, add that machine to --join`
  const silent = replies.find(({ standing }) => typeof standing === 'string')
  if (silent !== undefined) return `it cannot ask ${silent.url} (${silent.standing})`
  return standings.some(({ volume }) => volume.stage !== 'blank')
    ? 'a founding is unfinished, and shardctl create resumes it'
    : 'if it had one, mount its data folder, and it starts from that by itself. Only for a new cluster, run shardctl create'
}

/** A machine replaces its own lost volume, so that it is admitted without `repair after`. */
function firstStartOf(volume: Volume, self: MachineAddress): FirstStartFile {
  const { stage, founding } = volume
  const shardmasters = [...volume.shardmasters]
  const replica = stage === 'founder' ? shardmasters.indexOf(urlAt(self, 0)) : -1
  const hasServices = stage !== 'member' && founding?.machines[0] === urlAt(self, 'agent')
  return {
    replicas: replica < 0 ? [] : [{ gid: 0, replica, founders: shardmasters }],
    services: hasServices ? [...SERVICES] : [],
    replaces: self.name,
    shardmasters,
  }
}

async function attach(
  parts: Parts,
  participant: Participant,
  agent: AttachedAgent,
  file: AgentOptions['file'],
): Promise<Attachment> {
  const { self, listed, log } = parts
  await prepareShardmaster(parts.data, file).catch(error =>
    log('error', "cannot create the shardmaster's directory", { error: describe(error) }),
  )
  const isLive = (): boolean => agent.standing.isConfirmed && file.state.refusal === null
  participant.agentStanding = () => ({
    isAdmitted: file.state.assignment !== null,
    isLive: isLive(),
    shardmasters: shardmastersOf(file.state),
    shardmaster: ownShardmaster(file.state, self),
  })
  const check = new OldVolumeCheck({ volume: parts.file.volume, file, log })
  const seeker = listed.urls.includes(urlAt(self, 'agent')) ? null : self.name
  // Such a cluster outlives the disks of all listed machines, which must then not found another.
  const hasOutgrownList = seeker !== null && listed.urls.length < REPLICAS
  let isStopped = false
  const watch = async (): Promise<void> => {
    for (; !isStopped; await sleep(ASK_EVERY_MS, null, { ref: false })) {
      const isSettled = agent.standing.isHeard && file.state.move === undefined
      if (isSettled && !hasOutgrownList && !parts.secret.mayBeSuperseded) continue
      const replies = await listed.ask(seeker)
      if (!isStopped) void noteRevisions(parts, replies)
      if (isSettled) continue
      const others = standingsIn(replies)
      agent.listedShardmasters = others
        .filter(({ volume }) => volume.founding?.id === parts.file.volume.founding?.id)
        .flatMap(({ shardmaster }) => shardmaster ?? [])
      if (!isStopped && !agent.standing.isHeard) check.onStandings(others, performance.now())
    }
  }
  void watch()
  const stop = (): void => {
    isStopped = true
    void listed.close()
  }
  return { routes: participant.routes, stop }
}

/**
 * An agent creates no directory once shardmasters tell it to wait. Those that have formed with a
 * founder's lost volume do so until they reach their cluster version, for which they need this one.
 */
async function prepareShardmaster(data: string, { state }: AgentOptions['file']): Promise<void> {
  const first = state.firstStart?.replicas.find(({ gid }) => gid === 0)
  const directories = new Directories(data)
  if (first === undefined || directories.inUse(0) !== undefined) return
  await directories.create(0, { owner: state.id, replica: first.replica, since: 0, epoch: 0 })
}
