import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { dashboardOptions } from '../../../../dashboard/options.ts'
import {
  argumentsOf,
  missesPeer,
  replicaProgram,
  serviceProgram,
} from '../../../../ops/machine/agent/programs.ts'

const test = suite("the flags of an agent's replicas")
const [A, B, C, D] = ['a', 'b', 'c', 'd'].map(host => `https://${host}:4101`)

test('only a replica without data or leader restarts, and only for an id that is new to it', () => {
  const machine = { name: 'b', host: 'b', basePort: 4000, bind: null }
  const planned = { gid: 1, replica: 1, peers: ['', B, C], isLearner: false }
  const startedAs = argumentsOf(replicaProgram({ machine, id: '', shardmasters: [] }, planned))
  const empty = { role: 'forming', leader: null, slots: { applied: 0 } }
  for (const [what, status, peers, expected] of [
    ['a recovery adds the survivor', {}, [A, B, C], true],
    ['the same, for a learner', { role: 'stranger' }, ['', B, C, D], true],
    ['nothing has changed', {}, ['', B, C], false],
    ['a peer has moved', {}, ['', B, D], false],
    // The others could then bootstrap an empty group.
    ['a peer is removed', {}, ['', B], false],
    ['it votes', { role: 'follower' }, [A, B, C], false],
    ['it hears a leader', { role: 'stranger', leader: 2 }, [A, B, C], false],
    ['it has data', { role: 'stranger', slots: { applied: 7 } }, [A, B, C], false],
    ['it copies a store', { role: 'stranger', snapshot: { bytes: 1 } }, [A, B, C], false],
  ])
    assert.is(missesPeer({ ...empty, ...status }, startedAs, peers), expected, what)
})

test("a dashboard advertises the operator's URL, or else its own", () => {
  const machine = { cluster: 'c', host: 'b', basePort: 4100, bind: null }
  const [, ...flags] = argumentsOf(serviceProgram({ machine, shardmasters: [A] }, 'dashboard'))
  assert.is(dashboardOptions(flags).advertise, 'https://b:4400')
  process.env.SHARDGLASS_ADVERTISE = 'https://example.org/kv'
  const { advertise, peerUrl } = dashboardOptions(flags)
  delete process.env.SHARDGLASS_ADVERTISE
  assert.equal([advertise, peerUrl], ['https://example.org/kv', 'https://b:4400'])
})

test.run()
