// Every link and form, as each role: on four simulated machines, whose keys are those of a real
// cluster in this process.

import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { accessProblem } from '../../dashboard/auth/gate.ts'
import { PAGES } from '../../dashboard/pages.ts'
import { ShardmasterClient } from '../../server/client/clerk.ts'
import { Connections } from '../../server/client/connection/connections.ts'
import { hashToken } from '../../server/http/gate/auth.ts'
import { AUDIT_CHECKS } from '../../server/telemetry/otlp/span-model.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { startKeyRig } from '../support/dashboard/key-rig.ts'
import { crawl } from '../support/dashboard/link-crawl.ts'
import { puts, SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import { rigWithTraces, traceIdOf } from '../support/dashboard/simulated-traces.ts'
import { keyspaceOf, putOp, txnOf } from '../support/keyspace-calls.ts'
import { runInVirtualTime } from '../support/steady-clock.ts'

const test = suite('links of the dashboard')
const TOKENS = { monitor: 'monitor-token-0123456789', ...TOKEN }
/** A form's post leads there, and no link. */
const AFTER_POSTS = { '/reconfigure/joining': '?gid=2' }
const KEY_CALLS = /^\/v1\/(kv|keys|history|sizes)|keyspace-calls/
const DISK = {
  availableBytes: 2 ** 34,
  reserveBytes: 0,
  reclaimableBytes: 2 ** 28,
  isFull: false,
  defrag: null,
  lostWrites: [],
}
const keys = await startKeyRig({ groups: 1 })
const traces = rigWithTraces()
const deployment = new SimulatedDeployment({ machines: 4, groups: 2 })
const { rig } = deployment
const { services } = rig.dashboard
const { archive } = traces.dashboard.services.clients.of(TOKEN.admin)
const masters = new ShardmasterClient({
  shardmasters: keys.cluster.access.shardmasters,
  token: TOKEN.admin,
})

// The real cluster answers for the keys of a simulated node, and no other address is dialled.
const { exchange } = Connections.prototype
const { url: keyNode, shardmasters } = keys.cluster.access
Connections.prototype.exchange = async function (url, request, limits) {
  if ([keyNode, ...shardmasters].includes(url)) return exchange.call(this, url, request, limits)
  if (KEY_CALLS.test(request.path)) return exchange.call(this, keyNode, request, limits)
  return { type: 'failed', reason: 'unreachable', isDefinite: true, cause: new Error('simulated') }
}
delete services.connections.exchange

test.before(async () => {
  rig.tokens.push({ name: 'm', role: 'monitor', hash: hashToken(TOKENS.monitor) })
  rig.auth.replaceTokens(rig.tokens)
  archive.audit = async () => ({ type: 'found', value: auditWithViolation() })
  const { config } = rig.cluster
  rig.cluster.earlier = [
    { ...config, num: 1, shards: config.shards.map(() => 1), cause: { op: 'join', gid: 1 } },
    { ...config, num: 0, shards: config.shards.map(() => 0), groups: {}, cause: { op: 'init' } },
  ]
  for (const token of Object.values(TOKENS)) simulateClients(services.clients.of(token))
  for (const status of rig.cluster.statuses.values()) status.disk = DISK
  await keys.clerk.put('tenant/folder/key', '{"a":1}')
  await keyspaceOf(keys.clerk).call(txnOf(putOp('/registry/key', 'value', 0n)))
  await deployment.run(3, puts(100))
})

runInVirtualTime(test)

test.after(async () => {
  await Promise.all([rig.stop(), traces.stop(), masters.close()])
  await keys.stop()
  assert.deepEqual(rig.faults, [])
})

function simulateClients(clients): void {
  const { cluster } = rig
  clients.archive = archive
  Object.assign(clients.shardmasters, {
    query: async (num = -1) => cluster.earlier.find(one => one.num === num) ?? cluster.config,
    tokens: masters.tokens,
    history: cluster.source.history,
    plan: async () => ({ base: 2, moves: [], groups: [], movesMin: 0, warnings: [] }),
    changeMachines: async () => ({ effects: [], warnings: [], gid: 3 }),
  })
}

function auditWithViolation() {
  const at = rig.nowMs
  const evidence = [{ traceId: traceIdOf(1), node: 'kv1a', claim: 'decided slot 7' }]
  const violation = { id: 1, check: AUDIT_CHECKS[0], summary: 'two values', evidence }
  const violations = [{ ...violation, firstAt: at, lastAt: at, occurrences: 1, acknowledged: null }]
  return { since: at, at, checks: [], violations, omitted: 0, logs: [], problem: null }
}

/** Role → the pages that it has reached. */
const reached = new Map(Object.keys(TOKENS).map(role => [role, new Set()]))
const sessions = new Map()

async function faultsOfAllRoles(): Promise<string[]> {
  const faults = []
  for (const [role, token] of Object.entries(TOKENS)) {
    const { cookie } = await rig.login(token)
    const grant = rig.auth.authenticate({ authorization: `Bearer ${token}`, connection: null })
    sessions.set(role, { grant })
    const starts = PAGES.filter(page => page.path in AFTER_POSTS && !accessProblem({ grant }, page))
    const urls = ['/', ...starts.map(({ path }) => path + AFTER_POSTS[path])]
    const found = await crawl(url => rig.get(url, { cookie }), { grant }, urls)
    for (const path of found.reached) reached.get(role).add(path)
    faults.push(...found.faults.map(fault => `${role}: ${fault}`))
  }
  return faults
}

test('on a healthy cluster, each role can use every link and form that it is offered', async () => {
  assert.deepEqual(await faultsOfAllRoles(), [])
})

test("a group's page tells a monitor that traces need a role, and not that there are none", async () => {
  const page = await (await rig.get('/groups/1', await rig.login(TOKENS.monitor))).text()
  assert.equal(page.match(/Traces need the role reader/g)?.length, 2)
})

test('each role can also use them while two machines and a quorum are lost', async () => {
  deployment.kill('m1')
  deployment.kill('m4')
  await deployment.run(8)
  assert.match(await (await rig.get('/', await rig.login(TOKEN.admin))).text(), /has lost quorum/)
  assert.deepEqual(await faultsOfAllRoles(), [])
})

test('those links lead each role to every page that it may open', () => {
  const missed = [...sessions].flatMap(([role, session]) =>
    PAGES.filter(page => !accessProblem(session, page) && !reached.get(role).has(page.path)).map(
      ({ path }) => `${role}: ${path}`,
    ),
  )
  assert.deepEqual(missed, [])
})

test.run()
