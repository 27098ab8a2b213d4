// What shardctl says of an upgrade: which replicas it waits for and why, and what to type next.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { NodeView } from '../../../ops/cluster-state/cluster-view.ts'
import { upgradeLine, upgradeText } from '../../../ops/cluster-state/upgrade-text.ts'
import type { UpgradeState } from '../../../server/client/shardmaster/upgrade-state.ts'
import { statusWith } from '../../support/dashboard/node-views.ts'

const test = suite('upgrade text')

/** A replica that answers; null: of the first release, which does not speak of rules. */
function node(gid: number, replica: number, rules: readonly [number, number] | null): NodeView {
  const [current, newest] = rules ?? []
  const told = rules === null ? {} : { rules: { current, newest } }
  const role = replica === 0 ? 'leader' : 'follower'
  return {
    url: `http://${gid}-${replica}`,
    status: statusWith({ gid, replica, role, ...told }),
    error: null,
  }
}

/** Group 1 of three replicas, of which its leader knows these rules. */
function state(knows: readonly (number | null)[], more: Partial<UpgradeState> = {}): UpgradeState {
  const members = knows.map((known, replica) => ({ replica, knows: known, marked: 0 }))
  const waitsFor = knows.flatMap((known, replica) => (known === 1 ? [] : [`1/${replica}`]))
  const groups = [
    { gid: 0, rules: 0, members: [] },
    { gid: 1, rules: 0, members },
  ]
  return {
    ...{ rules: 0, newest: 1, groups, waitsFor, without: [] },
    ...{ isHeld: false, startsInMs: null, ...more },
  }
}

test('the text says what to do about each replica that is waited for', () => {
  const views = [node(1, 0, [0, 1]), node(1, 1, null)]
  const lines = upgradeText(state([null, null, null]), views).split('\n')
  assert.match(lines.find(line => line.startsWith('1 ')) ?? '', /^1 +0 +new +older +silent$/)
  assert.equal(lines.slice(-4), [
    'waiting for 1/0 (http://1-0): it has just started this release, which is detected within seconds',
    'waiting for 1/1 (http://1-1): it runs an older release; start this one there',
    'waiting for 1/2: it is unreachable',
    'if the unreachable replicas are permanently lost: shardctl upgrade finish --without 1/2',
  ])
})

test('the text says when the newest cluster version begins by itself, or that it is held back', () => {
  const ready = state([1, 1, 1], { startsInMs: 59.5 * 60_000 })
  assert.match(
    upgradeText(ready, []),
    'automatically in 60 min. To upgrade now: shardctl upgrade finish',
  )
  assert.match(upgradeText({ ...ready, isHeld: true }, []), 'on hold (--hold-upgrade)')
})

test('the text says how many groups have changed, and when nothing is left to do', () => {
  const all = state([1, 1, 1], { rules: 1 })
  const [masters, one] = all.groups
  const begun = { ...all, groups: [{ ...masters!, rules: 1 }, one!] }
  assert.match(
    upgradeText(begun, []),
    '1 of 2 groups (including the shardmasters) are at cluster version 1',
  )
  const finished = { ...all, groups: all.groups.map(group => ({ ...group, rules: 1 })) }
  assert.match(upgradeText(finished, []), 'nothing to do')
})

test('shardctl status has a line for a release that is too old, and for an upgrade that waits', () => {
  const waiting = [node(0, 0, [0, 1]), node(1, 0, null)]
  assert.match(upgradeLine(waiting) ?? '', 'an upgrade to cluster version 1 is pending')
  const late = upgradeLine([node(0, 0, [1, 1]), node(1, 0, null)]) ?? ''
  assert.match(late, 'http://1-0 runs a release without support for cluster version 1')
  assert.is(upgradeLine([node(0, 0, [1, 1]), node(1, 0, [1, 1])]), null)
  assert.is(upgradeLine([]), null)
  const refused = upgradeLine([node(0, 0, [5, 7]), node(1, 0, [5, 5])]) ?? ''
  assert.match(refused, 'http://1-0 runs a release without support for cluster version 6')
  const named = upgradeLine([node(0, 0, [1, 1]), node(1, 0, null)], () => 'kv1a')
  assert.match(named ?? '', /^kv1a runs a release/)
})

test.run()
