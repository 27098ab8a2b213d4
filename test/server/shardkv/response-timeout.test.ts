// Handoffs and transactions between groups whose responses are late, lost, or absent for long.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HANDOFF_TIMEOUT_MS, TASK_TIMEOUT_MS } from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { COPY_END } from '../../../server/shardkv/wire/message.ts'
import { DirectedShards, type Passing } from '../../support/core/directed-shards.ts'
import { Random } from '../../support/random.ts'

const test = suite('late responses')
const STEP_MS = 50
const put = key => ({ key, condition: { type: 'none' }, write: { op: 'put', value: Buffer.of(1) } })

/** Groups 1 and 2, with the keys `d` and `e` in group 1, and a link that a test can slow down. */
class SlowLink {
  readonly world = new DirectedShards(2, {}, () => RULES.length - 1)
  /** The delay of a message, ms; Infinity loses it. */
  delayMs = (_: Passing): number => 0
  /** The types of the messages, or of their tasks, that were sent during the last `until`. */
  sent: string[] = []
  /** The cursors of the chunks among them. */
  positions: string[] = []
  private inFlight: { at: number; item: Passing }[] = []
  private transactions = 0

  constructor() {
    this.world.configure(1, 1, 2, 2)
    this.world.pass(100)
  }

  count(type: string): number {
    return this.sent.filter(one => one === type).length
  }

  /** Returns the ms that have passed. */
  until(isDone: () => boolean): number {
    const { world } = this
    this.sent = []
    this.positions = []
    for (let ms = 0; ms < 120_000; ms += STEP_MS) {
      do for (const gid of [...world.gids, ...world.gids]) world.sync(gid)
      while (this.carry())
      for (const gid of world.gids) world.tell(gid)
      if (isDone()) return ms
      world.skip(STEP_MS)
    }
    throw new Error('it does not end')
  }

  pass(ms: number): void {
    const end = this.world.micros + 1000 * ms
    this.until(() => this.world.micros >= end)
  }

  /** Runs a transaction on one shard of group 1 and both of group 2. */
  transact(): { said: string; ms: number } {
    const session = { client: `t${++this.transactions}`, number: 1, acked: 0 }
    const items = [...'dfg'].map(key => put(key + session.client))
    const id = this.world.request(1, { type: 'atomic', items, session })
    const ms = this.until(() => this.world.said(id) !== 'nothing')
    return { said: this.world.said(id), ms }
  }

  /** Moves shard 0, and returns the ms until it has arrived. */
  move(to: number): number {
    this.world.configure(to, 1, 2, 2)
    return this.until(() => ['releasing', 'absent'].includes(this.world.phases(3 - to)[0]))
  }

  private carry(): boolean {
    const { world } = this
    for (const item of world.drop()) {
      if (item.to.replica > 0) continue
      this.sent.push((item.message.task ?? item.message).type)
      if (item.message.type === 'copyPart') this.positions.push(item.message.at.cursor)
      this.inFlight.push({ at: world.micros + 1000 * this.delayMs(item), item })
    }
    const due = this.inFlight.filter(({ at }) => at <= world.micros)
    this.inFlight = this.inFlight.filter(({ at }) => at > world.micros && at < Infinity)
    for (const { item } of due) world.inject(item)
    return due.length > 0
  }
}

/** Loses the first message of this type. */
function losing(type: string): SlowLink['delayMs'] {
  let isLost = false
  return ({ message }) => {
    if (isLost || (message.task ?? message).type !== type) return 0
    isLost = true
    return Infinity
  }
}

/** Round trips of about 0.3 s, of about 3 s, and of anything between. */
function slowDelays(): SlowLink['delayMs'][] {
  const random = new Random(1, 'delays')
  const between = (min: number, max: number) => () => random.between(min, max)
  return [between(125, 200), between(1_300, 1_500), between(150, 1_500)]
}

test('once late responses are usual, transactions commit without a resend', () => {
  for (const delayMs of slowDelays()) {
    const link = Object.assign(new SlowLink(), { delayMs })
    for (let learning = 0; learning < 6; learning++) link.transact()
    for (let turn = 0; turn < 3; turn++) {
      assert.is(link.transact().said, 'ok()')
      assert.equal([link.count('reserve'), link.count('hold')], [2, 2])
    }
  }
})

test('once late responses are usual, a move resends no chunk, and holds its requests', () => {
  for (const delayMs of slowDelays()) {
    const link = Object.assign(new SlowLink(), { delayMs })
    const { world } = link
    for (let key = 0; key < 40; key++) world.put(1, `d${key}`, 'v'.repeat(70_000))
    world.configure(2, 1, 2, 2)
    link.until(() => world.held(2, 0) >= 20)
    link.until(() => world.phases(1)[0] === 'leaving')
    const { positions } = link
    const id = world.put(1, 'd', 'held')
    link.until(() => world.said(id) !== 'nothing')
    assert.equal([world.said(id), link.count('copyPart')], ['wrongGroup', 0])
    const cursors = positions.filter(cursor => cursor !== COPY_END)
    assert.ok(cursors.length > 10)
    assert.equal(cursors, [...new Set(cursors)])
  }
})

test('a lost message is resent as soon as ever, after other losses and after an outage', () => {
  const link = new SlowLink()
  link.delayMs = ({ from }) => (from.gid === 2 && link.world.micros < end ? Infinity : 0)
  const end = link.world.micros + 20e6
  assert.is(link.transact().said, 'givenUp')
  assert.ok(link.move(2) <= 16_000, 'the move ends within a second of the outage')
  link.move(1)
  for (let turn = 0; turn < 4; turn++) {
    link.pass(STEP_MS)
    link.delayMs = losing('hold')
    assert.equal(link.transact(), { said: 'ok()', ms: TASK_TIMEOUT_MS })
    link.delayMs = losing('copyPart')
    assert.ok(link.move(2) <= HANDOFF_TIMEOUT_MS + STEP_MS)
    link.move(1)
  }
})

test.run()
