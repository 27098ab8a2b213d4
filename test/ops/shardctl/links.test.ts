// shardctl against a scripted group whose two followers may not reach each other.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeViews } from '../../../ops/cluster-state/cluster-view.ts'
import { cutsIn } from '../../../ops/cluster-state/group-cuts.ts'
import { Names } from '../../../ops/cluster-state/names.ts'
import { drain } from '../../../ops/shardctl/members/drain.ts'
import { leader } from '../../../ops/shardctl/members/leader.ts'
import { remove } from '../../../ops/shardctl/members/members.ts'
import { memberTable } from '../../../ops/shardctl/members/table.ts'
import { network } from '../../../ops/shardctl/observe/network.ts'
import { CODE } from '../../../ops/shardctl/session.ts'
import { connectedSpare } from '../../../server/shardmaster/members/connectivity.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { statusOf } from '../../support/dashboard/simulated-nodes.ts'
import { printed } from '../../support/printed.ts'

const test = suite('shardctl with a broken link')
const IDS = [0, 1, 2]
const nodes = await Promise.all(
  IDS.map(id => scriptedNode(() => ({ status: 200, body: JSON.stringify(bodyOf(id)) }))),
)
const urls = nodes.map(({ url }) => url)
const groups = { 1: urls }
const shardmasters = {
  members: async () => groups,
  query: async () => ({ num: 1, groups }),
  history: async () => [],
  machines: async () => ({ machines: [] }),
}
const session = { shardmasters, isKnown: {}, isJson: false, token: '', timeoutMs: 1 }
/** For commands that succeed: the timeout also bounds each request that changes something. */
const patient = { ...session, timeoutMs: 60_000 }
test.after(() => Promise.all(nodes.map(node => node.close())))

/** Serves as a status and as a link report. */
function bodyOf(id: number, state = 'relayed') {
  const links = IDS.filter(replica => replica !== id).map(replica => ({
    ...{ gid: 1, replica, url: urls[replica], clock: null, lossRatio: null },
    ...(id * replica === 0
      ? { state: 'ok', relay: null, roundTripMicros: 420 }
      : { state, relay: urls[0], roundTripMicros: null }),
  }))
  return { ...statusOf(1, id, []), name: `kv1${'abc'[id]}`, host: '', clock: null, links }
}

test('drain refuses to stop the node between the two, and marks nothing', async () => {
  const { code, out } = await printed(() => drain(session, '1/0', {}))
  assert.is(code, CODE.notMet)
  assert.match(out, 'no directly connected majority: the link between kv1b and kv1c is broken')
  assert.ok(nodes[0].got.every(({ method }) => method === 'GET'))
})

test('drain lets either end of the link stop', async () => {
  for (const end of ['1/1', '1/2'])
    assert.is((await printed(() => drain(patient, end, {}))).code, CODE.ok)
})

test('members refuses to remove the node between the two, and promises no margin', async () => {
  const { error } = await printed(() => remove(session, '1/0', {}))
  assert.match(error.detail ?? '', /no directly connected majority.*--yes/)
  assert.match(
    memberTable(groups, await nodeViews(urls, ''), new Names([])),
    'is broken: 0 more may fail',
  )
})

test('network names the link and its relay', async () => {
  const { code, out } = await printed(() => network(session))
  assert.is(code, CODE.notMet)
  assert.match(out, /^1 of 3 measured links is faulty.*kv1b → kv1c through kv1a/s)
  assert.match(out, /^kv1b +– +relayed +0\.4 +unknown$/m)
})

test('a link counts as broken from its first silence, unless its other end finds it working', () => {
  const isCut = (pair: string) =>
    cutsIn(
      1,
      pair.split(' ').map((state, at) => ({ status: bodyOf(at + 1, state) })),
    ).length > 0
  for (const pair of ['silent silent', 'unreachable unknown', 'oneWay ok'])
    assert.ok(isCut(pair), pair)
  for (const pair of ['unreachable ok', 'unknown unknown', 'lossy slow'])
    assert.not.ok(isCut(pair), pair)
})

test('a group of five keeps a margin while some voter reaches a majority', () => {
  const spare = (cuts: string) =>
    connectedSpare(
      [0, 1, 2, 3, 4],
      5,
      cuts.split(' ').map(cut => [...cut].map(Number)),
    )
  assert.equal(
    ['01', '01 10', '01 02', '03 04 13 14 23 24', '02 03 04 12 13 14 24 34'].map(spare),
    [2, 2, 1, 0, -1],
  )
})

test('members calls no link broken that a restarted replica has yet to measure', () => {
  const tableWith = (...states: string[]) =>
    memberTable(
      groups,
      IDS.map(id => ({ url: urls[id], status: bodyOf(id, states[id]) })),
      new Names([]),
    )
  assert.not.match(tableWith('ok', 'unreachable', 'unknown'), 'is broken')
  assert.match(tableWith('ok', 'unreachable', 'silent'), 'is broken')
})

test("drain and leader --to take a node's name", async () => {
  assert.match((await printed(() => drain(patient, ' KV1B', {}))).out, '1/1 may stop')
  const { code, out } = await printed(() => leader(patient, undefined, { to: 'kv1a' }))
  assert.is(code, CODE.ok)
  assert.match(out, /1\/0 +http\S+ +kv1a/)
})

test.run()
