// The decisions of a founding, on machines without I/O.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { OldVolumeCheck, REFUSAL_MS } from '../../../../../ops/machine/agent/founding/old-volume.ts'
import { planRound } from '../../../../../ops/machine/agent/founding/round.ts'
import {
  blankVolume,
  withLiveCluster,
  withOrder,
} from '../../../../../ops/machine/agent/founding/volume.ts'
import { initialState } from '../../../../../server/shardmaster/fleet/agent-plan.ts'
import { SEED } from '../../../../support/property.ts'
import { Random } from '../../../../support/random.ts'
import { ModelMachines, REQUEST } from './model.ts'

const test = suite('founding')
const HISTORIES = 4_000

function created(machines = new ModelMachines(3)): ModelMachines {
  const { cluster } = machines.create().progress
  machines.admitAll()
  machines.create({ cluster, isDone: true })
  return machines
}

/** A cluster that was created after the loss of all volumes, and a machine of the one before. */
function createdAgain() {
  const machines = created()
  const old = { ...machines.standings[0], isLive: false }
  for (const at of machines.urls.keys()) machines.wipe(at)
  return { machines: created(machines), old }
}

function assertRefused(machines: ModelMachines, text: string, request = {}): void {
  const { type, reason } = machines.create(request)
  assert.is(type, 'refused')
  assert.match(reason, text)
}

function checkHistory(seed: number): void {
  const random = new Random(seed, 'founding')
  const machines = new ModelMachines(random.between(1, 4))
  const places = [...machines.urls.keys()]
  const newRun = () => machines.run(REQUEST, random.shuffled(places))
  const runs = [newRun(), newRun(), newRun()]
  const lossChance = random.pick([0, 0.03, 0.1])
  let turn = 0
  for (let steps = random.between(5, 120); steps > 0; steps--) {
    if (random.chance(0.25)) turn = random.between(0, runs.length - 1)
    const before = machines.clusters
    if (random.chance(0.03) || runs[turn].next().done) runs[turn] = newRun()
    const isKept = machines.clusters.every((id, at) => (before[at] ?? id) === id)
    assert.ok(isKept, `seed ${seed}: a volume has left its cluster`)
    const at = random.pick(places)
    // A restart changes only a blank volume, whose id is not saved yet.
    const isBlank = machines.standings[at].volume.stage === 'blank'
    if (random.chance(lossChance) || (isBlank && random.chance(0.02))) machines.wipe(at)
    const [cluster, ...others] = new Set(machines.clusters.filter(Boolean))
    assert.is(others.length, 0, `seed ${seed}: two clusters`)
    const hasAccepted = (url: string): boolean => machines.acceptances.has(`${cluster} ${url}`)
    assert.ok(!cluster || machines.urls.every(hasAccepted), `seed ${seed}: an early start`)
  }
  const cluster = machines.create()?.progress?.cluster
  const isWhole = machines.clusters.every(id => id === cluster)
  assert.ok(isWhole, `seed ${seed}: a repeat does not finish the founding`)
}

test('concurrent and killed runs found one cluster, whatever restarts or is lost', () => {
  for (let history = 0; history < HISTORIES; history++) checkHistory(SEED * HISTORIES + history)
})

test('a late order does not displace the founding that a machine has accepted since', () => {
  const machines = new ModelMachines(3)
  const [{ order }] = planRound(machines.replies, REQUEST, {
    coordinator: 'm0',
    newId: 'late',
  }).orders
  machines.create({}, 4)
  assert.is(withOrder(machines.standings[0].volume, order), null)
})

test('a late round does not bring the id of a lost cluster to new volumes', () => {
  const machines = new ModelMachines(3)
  const [{ order }] = machines.create().orders
  machines.wipe(0)
  assert.is(withOrder(machines.standings[0].volume, order), null)
})

test('a repeat keeps the id and the shards of the run that was killed', () => {
  for (let calls = 4; calls <= 9; calls++) {
    const machines = new ModelMachines(3)
    machines.create({ shards: 7 }, calls)
    const { id } = machines.standings[0].volume.founding
    assertRefused(machines, 'was begun with 7 shards', { shards: 8 })
    assert.is(machines.create().progress.shards, 7)
    assert.equal(machines.clusters, [id, id, id])
  }
})

test('an id that may have run on lost volumes is not used again', () => {
  const machines = new ModelMachines(3)
  machines.create({}, 6)
  const { id } = machines.standings[0].volume.founding
  machines.wipe(2)
  assert.is.not(machines.create().progress.cluster, id)
})

test('the shardmasters are spread over the zones', () => {
  const machines = new ModelMachines(5)
  for (const [at, zone] of [...'aabbc'].entries())
    machines.set(at, { address: { ...machines.standings[at].address, zone } })
  machines.create()
  const urls = [0, 2, 4].map(at => `https://m${at}.test:4101`)
  assert.equal(machines.standings[1].volume.shardmasters, urls)
})

test('a machine that cannot be asked holds up the founding', () => {
  const { replies, urls } = new ModelMachines(3)
  const round = planRound(replies.with(2, { url: urls[2], standing: 'timeout' }), REQUEST, {
    coordinator: 'm0',
    newId: 'id',
  })
  assert.is(round.type, 'unavailable')
  assert.match(round.reason, 'https://m2.test:4100 (timeout)')
})

test('another list, another name and an unlisted machine with data are refused', () => {
  const { urls, standings } = new ModelMachines(3)
  const cases = [
    [{ join: urls.slice(1) }, '--join must be the same on every machine'],
    [{ join: urls.slice(1) }, `on m1, and ${urls.join(', ')} on m0, which was called`],
    [{ address: standings[0].address }, 'calls itself https://m0.test:4100'],
    [{ seeker: 'm7' }, 'machine m7, which is not in --join, has data'],
  ] as const
  for (const [fields, text] of cases) {
    const machines = new ModelMachines(3)
    machines.set(1, fields)
    assertRefused(machines, text)
  }
  assertRefused(new ModelMachines(101), 'name at most 100')
})

test('one volume of a created cluster refuses any later run', () => {
  const machines = created()
  const [cluster] = machines.clusters
  assert.is(machines.create({ cluster, isDone: true }).type, 'planned', 'a concurrent run')
  for (const at of [0, 1]) machines.wipe(at)
  assertRefused(machines, `machine m2 has data of cluster ${cluster}`)
  machines.wipe(2)
  assertRefused(machines, 'during this run', { cluster })
})

test('no empty volume becomes a founder once the shardmasters have worked', () => {
  const machines = new ModelMachines(4)
  machines.create()
  machines.admitAll()
  for (const at of [0, 1, 2]) machines.wipe(at)
  assert.equal(machines.create().orders, [])
})

test('a blank machine joins the one live cluster, and never a dead one', () => {
  const { machines, old } = createdAgain()
  const [blank, live] = [blankVolume('new'), machines.standings[1]]
  assert.is(withLiveCluster(blank, [old]), null)
  assert.is(withLiveCluster(blank, [{ ...old, isLive: true }, live]), null)
  assert.equal(withLiveCluster(blank, [old, live]), { ...live.volume, id: 'new' })
})

test('an old volume is refused for as long as the new cluster runs', () => {
  const { machines, old } = createdAgain()
  const file = { state: initialState('id', null) }
  const check = new OldVolumeCheck({ volume: old.volume, file, log: () => {} })
  check.onStandings([{ ...old, isLive: true }, machines.standings[1]], 0)
  assert.is(file.state.refusal, null, 'its own cluster is live')
  check.onStandings([old, machines.standings[1]], 0)
  check.onStandings([old], REFUSAL_MS - 1)
  assert.match(file.state.refusal, `run cluster ${machines.clusters[1]}. Keep this data, and check`)
  assert.match(file.state.refusal, /mounts of the other.* Only to give this data up, .* empty data/)
  check.onStandings([old], REFUSAL_MS)
  assert.is(file.state.refusal, null)
  file.state = { ...file.state, refusal: 'retired' }
  check.onStandings([old], REFUSAL_MS)
  assert.is(file.state.refusal, 'retired')
})

test.run()
