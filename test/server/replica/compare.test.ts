// A replica whose state differs from its group's is found and named, whether it leads or follows.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Event } from '../../../server/base/contract.ts'
import type { Settings } from '../../../server/paxos/settings.ts'
import { DirectedGroup, elect, ofType } from '../../support/core/directed-group.ts'

const test = suite('comparing states')

const COMPARING = { compare: 50_000, compareIdle: 200_000 }

/** Three replicas that have written a few things; 0 leads. */
function group(count = 3, more: Partial<Settings> = {}): DirectedGroup {
  const made = new DirectedGroup(count, { ...COMPARING, ...more })
  elect(made, 0, [...made.lives.keys()].slice(1))
  made.settle()
  for (const letter of 'abc') made.request(0, letter)
  made.pass(300) // until all have applied them
  return made
}

/** As a bad disk would: nobody is told. */
function damage(from: DirectedGroup, replica: number): void {
  const { store } = from.life(replica)
  store.transact(transaction => transaction.put('text', Buffer.from(`damage ${replica}`)))
}

function told<Type extends Event['type']>(by: DirectedGroup, type: Type) {
  return by.told.flatMap(({ replica, events }) =>
    events.flatMap(event => (event.type === type ? [{ replica, event }] : [])),
  ) as { readonly replica: number; readonly event: Extract<Event, { type: Type }> }[]
}

test('replicas that applied the same log have equal states, with and without writes', () => {
  const same = group()
  for (let count = 0; count < 20; count++) {
    same.request(0, `${count}`)
    same.pass(30)
  }
  same.pass(1_000)
  const compared = told(same, 'statesCompared')
  assert.ok(compared.length > 10, `${compared.length} comparisons`)
  for (const { event } of compared) {
    assert.equal([event.answered, event.different], [[0, 1, 2], []])
  }
})

test('comparisons pause after a full pass, also under writes', () => {
  const comparisons = (comparePause: number): number => {
    const writing = group(3, { comparePause })
    const before = told(writing, 'statesCompared').length
    for (let count = 0; count < 100; count++) {
      writing.request(0, `${count}`)
      writing.pass(30)
    }
    return told(writing, 'statesCompared').length - before
  }
  const [seldom, often] = [comparisons(1_000_000), comparisons(0)]
  assert.ok(seldom >= 2 && seldom <= 4, `${seldom} comparisons in 3 s`)
  assert.ok(often > 20, `${often} comparisons`)
})

test('comparisons do not pause before every turn was compared', () => {
  const many = group(3, { comparePause: 1_000_000 })
  for (const { machine } of many.lives) machine.turns = 20
  many.pass(5_000)
  const before = told(many, 'statesCompared').length
  many.request(0, 'more')
  many.pass(3_000)
  const seen = told(many, 'statesCompared').length - before
  assert.ok(seen >= 20, `${seen} comparisons`)
})

test('the pauses between the writes of a light load do not count as quiet', () => {
  const light = group(3, { compare: 200_000, compareQuiet: 20_000, comparePause: 1_000_000 })
  for (const { machine } of light.lives) machine.turns = 1_000
  const roundsIn = (ms: number): number => {
    const before = told(light, 'statesCompared').length
    light.pass(ms)
    return told(light, 'statesCompared').length - before
  }
  light.pass(1_500)
  for (let write = 0; write < 4; write++) {
    light.request(0, 'more')
    assert.ok(roundsIn(600) <= 4)
  }
  light.pass(1_000)
  assert.ok(roundsIn(600) > 15)
})

test('a leader that cannot apply starts no round before its pause is over', () => {
  const slow = group(3, { compare: 10_000, compareQuiet: 120_000 })
  slow.life(0).store.isBacklogged = true
  slow.request(0, 'more')
  slow.pass(30)
  for (let step = 0; step < 20; step++) slow.step(0, { type: 'tick' })
  assert.ok(slow.drop(ofType('compare')).length <= 2)
})

test('only the follower whose state differs is told so', () => {
  const broken = group()
  damage(broken, 2)
  broken.pass(300)
  assert.equal(told(broken, 'statesCompared').at(-1)?.event.different, [2])
  assert.equal([...new Set(told(broken, 'stateDiffers').map(({ replica }) => replica))], [2])
})

test('a leader whose state differs reports itself', () => {
  const broken = group()
  damage(broken, 0)
  broken.pass(300)
  assert.equal([...new Set(told(broken, 'stateDiffers').map(({ replica }) => replica))], [0])
})

test('without a matching majority, no replica is told to discard its state', () => {
  const broken = group()
  damage(broken, 1)
  damage(broken, 2)
  broken.pass(300)
  assert.is(told(broken, 'statesCompared').at(-1)?.event.different, null)
  assert.equal(told(broken, 'stateDiffers'), [])
})

test('two replicas that differ wait for a third', () => {
  const broken = group()
  damage(broken, 1)
  broken.pass(700, [0, 1])
  assert.is(told(broken, 'statesCompared').at(-1)?.event.different, null)
  assert.equal(told(broken, 'stateDiffers'), [])
  broken.pass(300)
  assert.equal([...new Set(told(broken, 'stateDiffers').map(({ replica }) => replica))], [1])
})

test('a replica that is past the compared slot sends no checksum', () => {
  const late = group()
  for (const life of late.lives) life.micros += 300_000
  late.step(0, { type: 'tick' })
  const asked = late.drop(ofType('compare'))
  assert.is(asked.length, 2)
  for (const text of ['later', 'last']) {
    late.request(0, text)
    late.settle()
  }
  for (const item of asked) late.inject(item)
  assert.equal(late.drop(ofType('compared')), [])
})

test('a late answer is not taken for that of the next question about the same slot', () => {
  const slow = group()
  const ask = () => {
    for (const life of slow.lives) life.micros += 300_000
    slow.step(0, { type: 'tick' })
    slow.deliver(ofType('compare'))
    return slow.drop(ofType('compared'))
  }
  const late = ask()
  ask()
  for (const item of late) slow.inject(item)
  ask()
  assert.equal(slow.drop(ofType('differs')), [])
  assert.equal(told(slow, 'stateDiffers'), [])
  assert.ok(told(slow, 'statesCompared').every(({ event }) => event.different?.length === 0))
})

test('a replica rebuilt from its log alone has the same state', () => {
  const broken = group()
  damage(broken, 2)
  broken.pass(300)
  broken.restart(2)
  broken.pass(2_000)
  assert.equal(told(broken, 'statesCompared').at(-1)?.event.different, [])
  assert.is(broken.life(2).machine.log, broken.life(0).machine.log)
})

test.run()
