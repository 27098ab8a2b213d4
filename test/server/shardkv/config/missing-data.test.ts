// A group whose disks were all emptied, as its leader sees it: shardmaster/recovery/incarnations.ts has the other side.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { type Config, initialConfig } from '../../../../server/shardmaster/config/config.ts'
import { LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('lost data')

/** Configuration 4, by which group 1 has all shards. */
function owned(): Config {
  const shards = new Array<number>(4).fill(1)
  const groups = { 1: ['http://127.0.0.1:1'] }
  return { ...initialConfig(4, 'hash'), num: 4, shards, holders: shards, groups }
}

function settle(leader: LoneLeader): void {
  while (leader.turn());
}

test('a group that is registered with other data serves nothing, reports it, and polls slowly', () => {
  const leader = new LoneLeader({}, RULES.at(-1))
  const asked = () => leader.sent.filter(({ message }) => message.type === 'configPoll').length
  for (let second = 0; second < 10; second++) {
    leader.hear(0, 0, { type: 'configs', after: -1, configs: [], latest: 4, data: 'other' })
    leader.pass(1_000)
  }
  assert.ok(leader.machine.status().isDataMissing)
  assert.ok(asked() >= 5 && asked() <= 12, `${asked()} questions`)
  assert.is(leader.machine.status().config, null)
})

test("a group whose data is declared lost serves its first configuration's shards empty", () => {
  const leader = new LoneLeader({}, RULES.at(-1))
  const answer = { type: 'configs', after: -1, configs: [owned()], latest: 4 } as const
  leader.hear(0, 0, answer)
  settle(leader)
  assert.is(leader.machine.status().config, null)
  leader.pass(1_000)
  leader.hear(0, 0, { ...answer, data: 'lost' })
  settle(leader)
  const { config, phases } = leader.machine.status()
  assert.equal([config, phases.serving], [4, 4])
})

test.run()
