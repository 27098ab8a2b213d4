import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { clockNote } from '../../../ops/cluster-state/clock-note.ts'
import { traceRoutes } from '../../../server/telemetry/traces/trace-routes.ts'
import { startTracing } from '../../../server/telemetry/traces/tracing.ts'
import { KvNode, TOKENS } from '../../support/http/kv-node.ts'

const test = suite('traces of a node whose clock is off')
const NOW_MS = 1_700_000_000_000
const BALLOT = { round: 1, replica: 0, incarnation: 'a0' }

test('a span has the time of the cluster, and says that it was corrected', async () => {
  const tracing = await startTracing({
    resource: { cluster: 'test', kind: 'shardkv', name: 'kv1a', gid: 1, replica: 0, version: '1' },
    ...{ peerTokens: () => ['p'], archive: null, ratio: 1, slowMs: 250 },
    ...{ reads: 'quorum', isDeep: false, log: () => undefined, env: {} },
  })
  const kv = new KvNode({ moreRoutes: traceRoutes(), traces: tracing.routeOptions })
  const decide = async (slot: number) => {
    const facts = { slot, ballot: BALLOT, origin: 'own', commands: 1, bytes: 9, resends: [] }
    const times = { queuedAt: 0, proposedAt: 1, decidedAt: 1, acceptors: [], isLearned: false }
    tracing.onEvents([{ type: 'slotDecided', ...facts, ...times }], {
      micros: 1,
      wallMs: NOW_MS + 600_000,
    })
    const response = await kv.request('GET', `/v1/instances/${slot}`, { token: TOKENS.reader })
    const { spans } = await response.json()
    return [spans[0].startMicros / 1000 - NOW_MS, clockNote(spans)]
  }
  assert.equal(await decide(1), [600_000, null])
  tracing.correctClock({ offsetMs: 600_000, uncertaintyMs: 2 })
  assert.equal(await decide(2), [0, 'Times are corrected for the clock of kv1a (10 min ahead).'])
  await tracing.stop(0)
})

test.run()
