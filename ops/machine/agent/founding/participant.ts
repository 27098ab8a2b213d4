// A served machine's routes for `shardctl create`: it gives its standing, takes orders, and
// coordinates a round. Orders carry the admin's own token, so the secret alone founds nothing.

import { randomBytes } from 'node:crypto'
import { CREATE_CLUSTER } from '../../../../server/http/acts/catalog.ts'
import type { Exchange, HttpResponse } from '../../../../server/http/exchange.ts'
import { type Auth, createAuth } from '../../../../server/http/gate/auth.ts'
import { readJson } from '../../../../server/http/gate/json.ts'
import { isProblem, type Problem, problem } from '../../../../server/http/gate/problem.ts'
import { jsonResponse, type Route } from '../../../../server/http/route.ts'
import { peerCertificateProblem } from '../../../../server/http/tls-listener.ts'
import type { PeerTokens } from '../../../../server/network/transport.ts'
import { DONE } from '../../../../server/process/act-line.ts'
import { describe } from '../../../../server/process/lifecycle.ts'
import type { Log } from '../../../../server/process/log.ts'
import { MACHINE_NAME_CHARS_MAX } from '../../../../server/shardmaster/fleet/limits.ts'
import type { MachineAddress } from '../../../../server/shardmaster/fleet/registry.ts'
import { registryOfSome } from '../../../../server/telemetry/metrics/metric-registry.ts'
import type { Sample } from '../../../../server/telemetry/metrics/metric-sources.ts'
import { metricsRoute } from '../../../../server/telemetry/metrics/metrics-route.ts'
import { FOUNDING_PATH, type ListedMachines } from './listed-machines.ts'
import { CREATE_PATH, CREATE_REQUEST, planRound } from './round.ts'
import { clusterOf, ORDER, type Standing, withOrder } from './volume.ts'
import type { VolumeFile } from './volume-file.ts'

export type ParticipantOptions = {
  readonly self: MachineAddress
  readonly file: VolumeFile
  readonly listed: ListedMachines
  readonly joinTokens: PeerTokens
  readonly secret: { readonly record: { readonly revision: number } }
  readonly log: Log
}

type AgentStanding = Pick<Standing, 'isAdmitted' | 'isLive' | 'shardmasters' | 'shardmaster'>

const BODY_BYTES_MAX = 64 * 1024
/** How long a seeker counts after its last call. It calls at least every 5 s. */
const SEEKER_MS = 10_000
const STALE = 'its data folder has changed since it was read'

export class Participant {
  /** What the machine's agent knows, once there is one. */
  agentStanding = (): AgentStanding => ({ isAdmitted: false, isLive: false, shardmasters: [] })
  private readonly options: ParticipantOptions
  private readonly joinAuth: Auth
  private seeker: { readonly name: string; readonly until: number } | null = null

  constructor(options: ParticipantOptions) {
    this.options = options
    this.joinAuth = createAuth({ tokens: [], peerTokens: options.joinTokens })
  }

  /** The route that an admin calls. */
  readonly createRoute: Route = {
    method: 'POST',
    path: CREATE_PATH,
    role: 'admin',
    doc: { summary: 'Run one round of shardctl create' },
    handle: exchange => this.onCreate(exchange),
  }

  private readonly registry = registryOfSome('agent', { agent_is_waiting: () => this.waits() })
  readonly waitsRoute: Route = {
    ...metricsRoute(() => this.registry),
    // An empty volume knows no monitor's token, and /readyz tells anyone as much.
    role: 'public',
  }

  /** The routes of the agent's port. */
  readonly routes: readonly Route[] = [
    this.createRoute,
    this.waitsRoute,
    {
      method: 'GET',
      path: FOUNDING_PATH,
      // The handler checks the join token, which machines share whatever their cluster.
      role: 'public',
      query: ['seeker'],
      doc: { summary: "The cluster that the machine's data belongs to" },
      handle: exchange => this.onAsk(exchange),
    },
    {
      method: 'PUT',
      path: FOUNDING_PATH,
      role: 'admin',
      doc: { summary: 'Accept, start or finish a founding' },
      handle: exchange => this.onOrder(exchange),
    },
  ]

  private get standing(): Standing {
    const { self, file, listed, secret } = this.options
    const { name, host, basePort, zone } = self
    const { seeker } = this
    return {
      ...this.agentStanding(),
      volume: file.volume,
      address: { name, host, basePort, zone },
      join: listed.urls,
      secretRevision: secret.record.revision,
      seeker: seeker !== null && performance.now() < seeker.until ? seeker.name : null,
    }
  }

  private waits(): readonly Sample[] {
    const hasCluster = clusterOf(this.options.file.volume) !== null
    const { isAdmitted } = this.agentStanding()
    return [
      { labels: { awaited: 'cluster' }, value: Number(!hasCluster) },
      { labels: { awaited: 'admission' }, value: Number(hasCluster && !isAdmitted) },
    ]
  }

  private onAsk(exchange: Exchange): HttpResponse | Problem {
    if (!this.joinAuth.isPeer(exchange))
      return problem('forbidden', 'the two machines have different secrets')
    const uncertified = peerCertificateProblem(exchange.connection)
    if (uncertified !== null) return uncertified
    if (this.options.file.isStale) return problem('not-ready', STALE)
    const name = exchange.query.get('seeker')?.slice(0, MACHINE_NAME_CHARS_MAX)
    if (name) this.seeker = { name, until: performance.now() + SEEKER_MS }
    return jsonResponse(this.standing)
  }

  private async onOrder(exchange: Exchange): Promise<HttpResponse | Problem> {
    const { file, log } = this.options
    const order = await readJson(exchange, ORDER, BODY_BYTES_MAX)
    if (isProblem(order)) return order
    if (file.isStale) return problem('not-ready', STALE)
    const before = file.volume
    const next = withOrder(before, order)
    if (next === null) return problem('conflict', 'the machine has changed since it was asked')
    try {
      file.save(next)
    } catch (error) {
      return problem('not-ready', `cannot write to the data folder: ${describe(error)}`)
    }
    if (next !== before) log('info', 'founding', { cluster: order.founding.id, stage: next.stage })
    return jsonResponse(this.standing)
  }

  private async onCreate(exchange: Exchange): Promise<HttpResponse | Problem> {
    const { self, listed } = this.options
    const request = await readJson(exchange, CREATE_REQUEST, BODY_BYTES_MAX)
    if (isProblem(request)) return request
    const newId = `shardglass-${randomBytes(8).toString('hex')}`
    const round = planRound(await listed.ask(), request, { coordinator: self.name, newId })
    if (round.type !== 'planned')
      return problem(round.type === 'refused' ? 'conflict' : 'not-ready', round.reason)
    for (const delivery of round.orders) {
      const failure = await listed.deliver(delivery, exchange.authorization ?? '')
      if (failure !== null) return problem('not-ready', failure)
    }
    if (request.isDone) exchange.record({ ...CREATE_CLUSTER, result: DONE })
    return jsonResponse(round.progress)
  }
}
