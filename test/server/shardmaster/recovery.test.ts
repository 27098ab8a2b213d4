// The shardmasters' decision to recover a group, as the survivor asks for it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GROUP_SILENT_MS } from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { requestRecovery } from '../../../server/runtime/recovery-request.ts'
import { fixedRules } from '../../support/core/fixed-rules.ts'
import { Group } from './group.ts'

const test = suite('deciding a recovery')

/** Group 1 was heard just now, with the log `one`. */
function heard(rules = 3) {
  const masters = new Group()
  masters.begin()
  masters.rules = { ...fixedRules(RULES[rules]), newest: 3 }
  for (const gid of [1, 2]) masters.join(gid)
  poll(masters.pass(GROUP_SILENT_MS), 'one')
  return masters
}

function poll(masters, life) {
  masters.first.receive({ gid: 1, replica: 0 }, { type: 'configPoll', after: 0, sizes: [], life })
  const { message } = masters.first.sends.findLast(sent => sent.message.type === 'configs')
  masters.settle()
  return message
}

let clients = 0
function request(masters, { formation = 'one', replica = 1, ...more } = {}) {
  const members = [0, 1, 2].map(id => ({ replica: id }))
  const place = { gid: 1, replica, formation, members, role: 'follower', leader: null }
  const status = { ...place, rules: { current: 2 }, machine: {} }
  const asker = { actor: 'admin', reason: '', client: `c${clients++}`, isDryRun: false }
  return requestRecovery({ status, reached: [], formation, ...asker, ...more }, async asked =>
    masters.ask(asked),
  )
}

test('a recovery is refused while the group is in contact', async () => {
  const masters = heard(6)
  for (const isDryRun of [true, false]) {
    assert.match((await request(masters, { isDryRun })).detail, 'still hear a majority of group 1')
  }
  assert.is(masters.query().num, 2)
})

test('a new leader of the shardmasters listens before it decides', async () => {
  const masters = heard().pass(GROUP_SILENT_MS)
  masters.first.machine.onLeadership(masters.first.context())
  assert.match((await request(masters)).detail, 'new leader')
})

test('a survivor that cannot reach the shardmasters does nothing', async () => {
  assert.equal(await request({ ask: () => null }), { type: 'unreachable', isDefinite: true })
})

test('the decision is in the history, and supersedes the old log', async () => {
  const masters = heard().pass(GROUP_SILENT_MS)
  assert.equal(await request(masters, { isDryRun: true }), { type: 'granted', ticket: null })
  const { ticket } = await request(masters)
  masters.first.restart()
  const { num, cause, epoch } = masters.query()
  assert.equal([num, cause.op, cause.formation], [3, 'recover', ticket.formation])
  assert.is(poll(masters, 'one').isSuperseded, true)
  assert.is(poll(masters, ticket.formation).configs.length, 3)
  poll(masters.pass(GROUP_SILENT_MS), 'one')
  assert.is(
    (await request(masters, { replica: 0 })).type,
    'granted',
    'the old log is no sign of life',
  )
  assert.is(poll(masters, ticket.formation).isSuperseded, true)
  assert.ok(masters.query().epoch > epoch)
})

test('mistakes are refused with their cause', async () => {
  const masters = heard().pass(GROUP_SILENT_MS)
  assert.match((await request(masters, { formation: 'empty' })).detail, 'does not have the data')
  assert.match((await request(masters, { replica: 2 })).detail, 'was removed')
  assert.match((await request(masters, { reached: [0] })).detail, 'reaches a majority')
  assert.match(masters.change({ op: 'abandon', gid: 1 }).detail, 'has not left')
  assert.match(masters.change({ op: 'abandon', gid: 9 }).detail, 'no group 9')
  assert.match(masters.change({ op: 'reopen', shards: [9_999] }).detail, 'shard must be')
})

test.run()
