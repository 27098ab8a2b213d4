import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { offsetOf, ownOffset, refine } from '../../../../server/network/links/clock-offset.ts'
import { LinkQuality } from '../../../../server/network/links/quality.ts'
import {
  OTHER_PEERS_MAX,
  peersIn,
  selectPeers,
} from '../../../../server/network/links/selection.ts'
import { LINK_SERIES_MAX } from '../../../../server/telemetry/metrics/families-links.ts'
import { linkSources } from '../../../../server/telemetry/metrics/link-sources.ts'

const test = suite('estimates of links and clocks')

function clusterOf(machines: number, groups: number) {
  const urlsOf = gid => [0, 1, 2].map(id => `http://m${(3 * gid + id) % machines}:${4000 + gid}`)
  return peersIn({ ...Array.from({ length: groups + 1 }, (_, gid) => urlsOf(gid)) })
}

test('300 groups cover every pair of 100 machines from both ends, with few peers per node', () => {
  const all = clusterOf(100, 300)
  const chosen = new Map(all.map(self => [self, selectPeers(self, all)]))
  const pairs = new Set()
  for (const [self, peers] of chosen) {
    assert.ok(peers.length <= 14)
    assert.ok(peers.every(peer => chosen.get(peer).includes(self)))
    for (const peer of peers) pairs.add(`${self.host} ${peer.host}`)
  }
  assert.is(pairs.size, 100 * 99)
})

test('peers and series stay bounded with one node per machine and every link faulty', () => {
  const all = clusterOf(300, 99)
  assert.is(selectPeers(all[50], all).length, 2 + OTHER_PEERS_MAX)
  const links = all.map((peer, at) => ({ ...peer, state: ['relayed', 'lossy', 'slow'][at % 3] }))
  const sources = linkSources(() => ({ ...all[0], clock: null, links }))
  assert.is(Object.values(sources).flatMap(read => read()).length, LINK_SERIES_MAX)
})

test('the majority of hosts sets the time, however many nodes a wrong host has', () => {
  const offset = (...votes: [string, number | null][]) => {
    const peers = votes.map(([host, offsetMs]) => ({
      host,
      clock: offsetMs === null ? null : { offsetMs, uncertaintyMs: 1 },
    }))
    return ownOffset('a', peers)?.offsetMs ?? null
  }
  assert.is(offset(['b', 900], ['b', 900], ['b', 900], ['c', 0]), 0)
  assert.is(offset(['a', 0], ['a', 0], ['b', -900], ['c', -900]), 900)
  assert.is(offset(['b', null], ['c', null]), null)
  assert.is(offset(['b', -900], ['c', null]), 0, 'the missing vote decides')
  assert.equal([offset(['b', -900]), offset(['b', 900])], [900, 0], 'one side of a tie is off')
})

test('a ping that was stalled for seconds does not displace a precise offset', () => {
  assert.equal(refine(offsetOf(-1, 2_000), offsetOf(0, 8e6)), { offsetMs: 0, uncertaintyMs: 3 })
})

test('late pings are loss only if they recur and no stall can explain them', () => {
  const stateAfter = (pattern: string, waitedMicros: number | null) => {
    const quality = new LinkQuality()
    for (const ping of pattern) quality.add(ping === 'L' ? 204_000 : 300, waitedMicros)
    return quality.state
  }
  assert.is(stateAfter('.L.LL..L.L.', 70_000), 'lossy')
  assert.is(stateAfter('.L.LL..L.L.', 190_000), 'ok')
  assert.is(stateAfter('.L.LL..L.L.', null), 'ok')
  assert.is(stateAfter('..LLLLLLL..', 70_000), 'ok')
})

test.run()
