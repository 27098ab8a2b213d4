import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LeaderPlacement } from '../../../server/runtime/leader-placement.ts'
import { preferredLeaders } from '../../../server/shardmaster/config/preferred-leaders.ts'

const test = suite('leader placement')
const on = (hosts: string) =>
  [...hosts].map((host, id) => (host === '-' ? '' : `http://${host}:1${id}`))

test('leaders are spread by host, whatever the replica ids', () => {
  const groups = { 0: on('abc'), 1: on('acb'), 2: on('-cab'), 3: on('bca'), 4: on('ddd') }
  assert.equal(Object.fromEntries(preferredLeaders(groups)), { 0: 0, 1: 1, 2: 3, 3: 0 })
})

function replica(id: number, groups = () => ({ 0: on('abc'), 1: on('abc') })) {
  const members = [{ replica: 0, lagSlots: 0, silentMicros: 0 }]
  const status = { gid: 1, replica: id, role: 'follower', leader: 0, isReady: true, members }
  const rules = { current: 3 }
  let second = 0
  let actions = []
  const act = name => () => actions.push(`${name} at ${second}`)
  const options = { groups, handOver: act('pass'), claimFrom: act('claim') }
  const placement = new LeaderPlacement({ ...options, status: () => ({ rules, ...status }) }, 0)
  const run = (seconds, change = {}) => {
    actions = []
    Object.assign(status, change)
    for (let left = seconds; left > 0; left--) placement.check(++second * 1_000)
    return actions
  }
  return { placement, run }
}

test('only the preferred replica claims, when healthy, with backoff', () => {
  assert.equal(replica(2).run(200), [])
  assert.equal(replica(1, null).run(200), [])
  const { run } = replica(1)
  assert.equal(run(100, { isReady: false }), [])
  assert.equal(run(200, { isReady: true }), ['claim at 130', 'claim at 160', 'claim at 220'])
})

test('a replica that lost leadership does not take it back at once', () => {
  const { run } = replica(1)
  run(10, { role: 'leader' })
  assert.equal(run(610, { role: 'follower' }), ['claim at 610'])
})

test('a drained replica never claims, and passes leadership on if another can lead', () => {
  const { run, placement } = replica(1)
  placement.drain(Number.POSITIVE_INFINITY, 0)
  assert.equal(run(100), [])
  assert.equal(run(1, { role: 'leader' }), ['pass at 101'])
  assert.equal(run(9, { members: [{ lagSlots: 0, silentMicros: 9e6 }] }), [])
})

test('a replica keeps and claims leadership again once its drain has expired', () => {
  const leading = replica(1)
  leading.placement.drain(3_000, 0)
  assert.equal(leading.run(9, { role: 'leader' }), ['pass at 1', 'pass at 2'])
  const following = replica(1)
  following.placement.drain(100_000, 0)
  assert.equal(following.run(130), ['claim at 129'])
})

test.run()
