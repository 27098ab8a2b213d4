// Starts the agent of a served machine: locks its data, loads its credentials, and opens its port.

import { once } from 'node:events'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { frontsNeededUntil } from '../../../server/base/tokens.ts'
import { followPeerTokens } from '../../../server/credentials/peer-tokens.ts'
import { isCode } from '../../../server/credentials/secrets.ts'
import type { ActRecorder } from '../../../server/http/acts/recorder.ts'
import { createApp } from '../../../server/http/app.ts'
import { jsonResponse, type Route } from '../../../server/http/route.ts'
import { healthRoutes } from '../../../server/http/routes/status-routes.ts'
import { type HttpServer, startHttpServer } from '../../../server/http/server.ts'
import { AcceptedTokens } from '../../../server/http/tokens/accepted-tokens.ts'
import { lockFolder } from '../../../server/node/identity-lock.ts'
import { listenOn } from '../../../server/process/address-families.ts'
import { formatHostPort } from '../../../server/process/flag-values.ts'
import { describe, type Lifecycle, Refusal, runProcess } from '../../../server/process/lifecycle.ts'
import { transient } from '../../../server/process/transient.ts'
import { introductionRoute } from '../../../server/runtime/discovery/introductions.ts'
import { makeDataFolder } from '../../../server/runtime/disk/data-folder.ts'
import type { NodeRun } from '../../../server/runtime/node-run.ts'
import { pinFolder } from '../../../server/storage/pinned-folder.ts'
import { growReserve, reservedBytes } from '../../../server/storage/reserve-file.ts'
import { processTls, startTls } from '../../../server/tls/process-tls.ts'
import { followCluster } from '../../cluster-state/membership/follow-cluster.ts'
import { Agent, type AgentOptions } from './agent.ts'
import { FILES, type FirstStartFile, type MachineFile } from './folder.ts'
import {
  type AgentRun,
  type RunningAgent,
  type StartAgent,
  startOnCurrentData,
} from './late-mount.ts'
import { listenAddress } from './programs.ts'
import { readinessRoutes } from './readiness/routes.ts'
import { recentLog } from './recent-log.ts'
import { refoundingRoutes } from './refounding.ts'
import { StateFile } from './state-file.ts'

/** Space that the agent frees to save its orders on a full disk. */
const RESERVE_BYTES = 512 * 1024
const REQUESTS_MS = 200

type Address = { readonly host: string; readonly port: number }

/** A machine's folder that is locked, and whose TLS files are loaded. */
export type AgentSetup = Pick<AgentOptions, 'memoryMib' | 'hasStaleCredentials'> & {
  readonly folder: string
  readonly machine: MachineFile
  readonly firstStart: FirstStartFile
  /** It may hold the creation of the cluster already. */
  readonly acts: ActRecorder
  /** Called before the agent starts. `routes` go on its port. */
  readonly attach: (
    agent: Agent,
    options: AgentOptions,
  ) => Promise<{ readonly routes: readonly Route[]; readonly stop: () => void }>
}

/** Runs until it is stopped, and then exits the process. `folder` is an absolute path. */
export function runAgentProcess(folder: string, start: StartAgent): Promise<void> {
  // npm passes no signal on, so behind npx the end of the parent has to count as one.
  if (process.env.npm_command !== undefined) process.env.SHARDGLASS_STARTER ??= `${process.ppid}`
  const data = join(folder, FILES.data)
  const run = (lifecycle: Lifecycle) =>
    startOnCurrentData(data, { ...lifecycle, log: recentLog.tap(lifecycle.log) }, start)
  // The agent kills a child that does not stop, and must outlast it.
  return runProcess('agent', run, { stopMsMax: null })
}

/** Refuses an address that cannot be bound. */
export async function checkAddress(address: Address): Promise<void> {
  const server = createServer(socket => socket.destroy())
  try {
    await listenOn(server, address)
    await once(server.close(), 'close')
  } catch (error) {
    throw listenRefusal(address, error)
  }
}

/** Explains why an address cannot be bound. */
export function listenRefusal(address: Address, cause: unknown): Refusal {
  if (isCode(cause, 'EADDRINUSE')) return inUse(formatHostPort(address))
  if (!isCode(cause, 'EADDRNOTAVAIL'))
    return new Refusal(`cannot listen on ${formatHostPort(address)}`, { cause })
  return transient(
    new Refusal(
      `${address.host} is not an address of this machine: if the network is up, correct --host, or use --bind 0.0.0.0 behind NAT`,
    ),
  )
}

function inUse(what: string): Refusal {
  return transient(new Refusal(`${what} is in use: is this machine running already?`))
}

/** Makes this process use and follow the folder's TLS files. */
export function loadTls(
  folder: string,
  { host }: Pick<MachineFile, 'host'>,
  run: NodeRun,
): Promise<void> {
  const at = (name: keyof typeof FILES): string => join(folder, FILES[name])
  const files = { tlsCert: at('tlsCert'), tlsKey: at('tlsKey'), tlsCa: at('tlsCa') }
  return startTls(files, { isPeer: true, host }, run, run.signal)
}

export async function startAgent(run: AgentRun, setup: AgentSetup): Promise<RunningAgent> {
  const { folder, machine } = setup
  const { log } = run
  const at = (name: keyof typeof FILES): string => join(folder, FILES[name])
  const peerTokens = followPeerTokens(at('peerToken'), run, run.signal)
  const tokens = new AcceptedTokens(at('tokens'), peerTokens, run)
  run.defer(() => tokens.stop())
  const tls = processTls()
  if (tls === null) throw new Refusal('the TLS files were not loaded')
  const file = new StateFile(folder, setup.firstStart)
  const peerToken = (): string => peerTokens()[0]
  const following = await followCluster(`agent ${machine.name}`, tokens, {
    folder: at('data'),
    shardmasters: machine.seeds,
    // Any replica knows where the shardmasters are, even if all seeds have moved.
    get nodes() {
      return Object.values(file.state.assignment?.groups ?? {}).flat()
    },
    credential: peerToken,
    log,
    acts: setup.acts,
  })
  run.defer(() => following.stop())
  const options: AgentOptions = {
    ...{ folder, machine, file, tls, peerToken, log },
    memoryMib: setup.memoryMib,
    auth: tokens.auth,
    groups: following.groups,
    hasUnsavedTokens: () => !tokens.isSaved,
    hasStaleCredentials: setup.hasStaleCredentials,
    needsFront: followFrontNeed(tokens),
    hiddenId: run.hiddenId,
    onFault: error => log('error', 'a request failed unexpectedly', { error: describe(error) }),
  }
  const agent = new Agent(options)
  const attached = await setup.attach(agent, options)
  run.defer(() => attached.stop())
  const routes = [...routesOf(agent), ...refoundingRoutes(options, agent), ...attached.routes]
  const server = await listen(options, routes, setup.acts)
  log('info', 'serving', { machine: machine.name, id: file.state.id })
  if (file.state.refusal !== null)
    log('error', 'the cluster has refused this machine', {
      event: 'machineRefused',
      reason: file.state.refusal,
    })
  run.onReload(() => agent.reload())
  agent.start()
  return {
    id: file.state.id,
    isOutdated: () => file.isForeign,
    stop: async () => {
      attached.stop()
      following.stop()
      await agent.stop()
      await server.close({ graceMs: REQUESTS_MS })
    },
  }
}

/** The saved copy of the tokens decides, so a machine also knows while the shardmasters are down. */
function followFrontNeed(tokens: AcceptedTokens): () => boolean {
  let until = frontsNeededUntil(tokens.fromCluster.entries)
  tokens.auth.onChange(() => {
    until = frontsNeededUntil(tokens.fromCluster.entries)
  })
  return () => Date.now() < until
}

export function routesOf(agent: Agent): readonly Route[] {
  return [
    ...healthRoutes({
      summary: 'The machine follows current orders',
      unready: () => agent.problem,
    }),
    ...readinessRoutes(agent.readiness),
    recentLog.route,
    {
      method: 'GET',
      path: '/v1/agent',
      role: 'monitor',
      isForPeers: true,
      doc: { operationId: 'agent', summary: "The machine's name and id, and this start's id" },
      handle: () => jsonResponse(agent.identity),
    },
    introductionRoute(url => {
      agent.introduced = url
    }),
  ]
}

/** Creates, pins and locks the folder. On a full or read-only disk, the port serves as the lock. */
export async function prepareData(data: string, run: NodeRun): Promise<void> {
  makeDataFolder(data)
  const warn = (error: unknown): undefined =>
    void run.log('warn', `cannot write to ${data}`, { error: describe(error) })
  const missing = RESERVE_BYTES - reservedBytes(data)
  const unpin = pinFolder(data)
  const unlock = await lockFolder(data).catch(warn)
  if (unlock === null) {
    unpin()
    throw inUse(data)
  }
  run.defer(unpin)
  run.defer(() => unlock?.())
  if (missing > 0) await growReserve(data, missing).catch(warn)
}

async function listen(
  options: AgentOptions,
  routes: readonly Route[],
  recorder: ActRecorder,
): Promise<HttpServer> {
  const acts = { recorder, name: options.machine.name }
  const address = listenAddress(options.machine, 'agent')
  const notFoundHint = `this is the agent's port, and clients use ${listenAddress(options.machine, 'api').port}`
  try {
    return await startHttpServer({
      ...address,
      app: createApp({ ...options, acts, notFoundHint }, routes),
      isPlainServed: false,
    })
  } catch (cause) {
    throw listenRefusal(address, cause)
  }
}
