// A pause of tracing, through all of a node's parts for it: what it leaves out, and that it is counted.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Event } from '../../../server/base/contract.ts'
import { monotonicMicros } from '../../../server/process/clock.ts'
import { instancesAnswer } from '../../../server/telemetry/otlp/archive-responses.ts'
import { traceRoutes } from '../../../server/telemetry/traces/trace-routes.ts'
import { startTracing, type Tracing } from '../../../server/telemetry/traces/tracing.ts'
import { KvNode, TOKENS } from '../../support/http/kv-node.ts'

const test = suite('a pause of tracing')

const BALLOT = { round: 1, replica: 0, incarnation: 'a0' }
const RESOURCE = {
  ...({ cluster: 'test', kind: 'shardkv', name: 'kv1a' } as const),
  ...{ gid: 1, replica: 0, version: '1' },
}

function tell(tracing: Tracing, slot: number): void {
  const facts = { slot, ballot: BALLOT, origin: 'own', commands: 1, bytes: 9, resends: [] } as const
  const times = { queuedAt: 0, proposedAt: 1, decidedAt: 2, acceptors: [], isLearned: false }
  const event: Event = { type: 'slotDecided', ...facts, ...times }
  tracing.onEvents([event], { micros: monotonicMicros(), wallMs: Date.now() })
}

test('spans skipped during a pause are counted as dropped; then tracing resumes', async () => {
  const tracing = await startTracing({
    ...{ resource: RESOURCE, peerTokens: () => ['p'], archive: null, ratio: 1, slowMs: 250 },
    ...{ reads: 'quorum', isDeep: false, log: () => undefined, env: {} },
  })
  const kv = new KvNode({
    moreRoutes: traceRoutes(),
    traces: tracing.routeOptions,
    trace: tracing.requests,
  })
  const pause = async (seconds: number) => {
    const path = `/v1/trace-pause?seconds=${seconds}`
    assert.is((await kv.request('POST', path, { token: TOKENS.admin })).status, 200)
  }
  const seen = async () => {
    const { headers } = await kv.request('PUT', '/v1/kv/a', { body: 'v' })
    const list = await kv.request('GET', '/v1/instances', { token: TOKENS.reader })
    const { instances } = instancesAnswer.parse(await list.json())
    const slots = instances.map(({ slot }) => slot)
    return { slots, isKept: headers.get('traceparent') !== null }
  }
  tell(tracing, 1)
  assert.equal(await seen(), { slots: [1], isKept: true })
  await pause(60)
  tell(tracing, 2)
  assert.equal(await seen(), { slots: [1], isKept: false })
  await pause(0)
  tell(tracing, 3)
  assert.equal(await seen(), { slots: [3, 1], isKept: true })
  assert.is(tracing.counters().spans['paxos.instance'].dropped, 1)
  await tracing.stop(0)
})

test.run()
