// Tells whether this front can serve, by gRPC's health service and at etcd's health paths. A caller
// with credentials learns it of its own keyspace, and any other of the front as a whole.

import type { Context, Hono } from 'hono'
import type { Grant } from './access.ts'
import { EtcdError } from './errors.ts'
import type { FrontState } from './front-state.ts'
import { type Method, presentedGrant, type Rpc, stream, unary } from './method.ts'
import { anyToken } from './permissions.ts'
import type { Outlet, StreamHandler } from './stream.ts'
import { enumOf, type MessageOf, message, type Sent } from './wire/descriptor.ts'
import { EMPTY } from './wire/messages.ts'

const STATUSES = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN'] as const
const REQUEST = message({ service: [1, 'string'] })
const RESPONSE = message({ status: [1, enumOf(...STATUSES)] })
const LIST_ENTRY = message({ key: [1, 'string'], value: [2, RESPONSE] })
const LIST_RESPONSE = message({ statuses: [1, LIST_ENTRY, 'repeated'] })

type Request = MessageOf<typeof REQUEST>
type Response = Sent<MessageOf<typeof RESPONSE>>

/** As in etcd, the only service is the whole server. */
const SERVER = ''
const UNKNOWN_SERVICE = new EtcdError('notFound', 'unknown service')
const WATCH_MS = 1_000

/** The one check that can fail. The others concern what a member stores, and a front stores nothing. */
const LEADER_CHECK = 'linearizable_read'
const CHECKS = {
  livez: ['serializable_read'],
  readyz: ['data_corruption', 'serializable_read', LEADER_CHECK, 'non_learner'],
}

export const HEALTH_METHODS: readonly Method[] = [
  unary(
    'grpc.health.v1.Health/Check',
    [],
    [REQUEST, RESPONSE],
    anyToken,
    async (rpc, { service }) => {
      if (service !== SERVER) throw UNKNOWN_SERVICE
      return check(rpc)
    },
  ),
  unary('grpc.health.v1.Health/List', [], [EMPTY, LIST_RESPONSE], anyToken, async rpc => ({
    statuses: [{ key: SERVER, value: await check(rpc) }],
  })),
  { ...stream('grpc.health.v1.Health/Watch', '', [REQUEST, RESPONSE], openWatch), jsonPaths: [] },
]

async function check(rpc: Rpc): Promise<Response> {
  const isHealthy = await rpc.front.isHealthy(presentedGrant(rpc))
  return { status: STATUSES.indexOf(isHealthy ? 'SERVING' : 'NOT_SERVING') }
}

/** Sends the status at once, and then each change. */
function openWatch(rpc: Rpc, outlet: Outlet<Response>): StreamHandler<Request> {
  const { environment } = rpc.front.options
  let state: 'new' | 'watching' | 'closed' = 'new'
  const follow = async (): Promise<void> => {
    for (let last: Response = {}; state === 'watching';) {
      const current = await check(rpc)
      if (current.status !== last.status) outlet.send(current)
      last = current
      // All watchers wake together, and so share one check.
      await environment.idle(WATCH_MS - (environment.nowMs() % WATCH_MS))
    }
  }
  return {
    onRequest({ service }) {
      if (state !== 'new') return
      state = 'watching'
      if (service !== SERVER) outlet.send({ status: STATUSES.indexOf('SERVICE_UNKNOWN') })
      else follow().catch(error => outlet.end(rpc.front.toError(error)))
    },
    onRequestsEnd() {
      if (state === 'new') outlet.end(null)
    },
    close() {
      state = 'closed'
    },
  }
}

/** Adds `/health`, `/livez` and `/readyz`. HAProxy checks with OPTIONS unless it is told otherwise. */
export function addHealthPaths<Env extends object>(
  app: Hono<Env>,
  front: FrontState,
  grantOf: (context: Context<Env>) => Grant | null,
): void {
  const add = (path: string, respond: (context: Context<Env>) => Promise<globalThis.Response>) => {
    app.on(['GET', 'OPTIONS'], path, respond)
    app.all(path, context => context.text('Method Not Allowed\n', 405, { allow: 'GET' }))
  }
  const runChecks = async (context: Context<Env>, names: readonly string[]) => {
    const hasFailed = names.includes(LEADER_CHECK) && !(await front.isHealthy(grantOf(context)))
    const lineOf = (name: string): string =>
      hasFailed && name === LEADER_CHECK
        ? `[-]${name} failed: etcdserver: no leader\n`
        : `[+]${name} ok\n`
    const lines = names.map(lineOf).join('')
    if (hasFailed) return context.text(lines, 503)
    return context.text(`${context.req.query('verbose') === undefined ? '' : lines}ok\n`)
  }
  add('/health', async context => {
    // Liveness probes ask in this way, and a restart would not bring a leader back.
    const isLiveness = context.req.query('serializable') === 'true'
    if (isLiveness || (await front.isHealthy(grantOf(context))))
      return context.json({ health: 'true', reason: '' })
    return context.json({ health: 'false', reason: 'RAFT NO LEADER' }, 503)
  })
  for (const [root, names] of Object.entries(CHECKS)) {
    add(`/${root}`, context => {
      const excluded = context.req.queries('exclude') ?? []
      const included = names.filter(name => !excluded.includes(name))
      return runChecks(context, included)
    })
    for (const name of names) add(`/${root}/${name}`, context => runChecks(context, [name]))
  }
}
