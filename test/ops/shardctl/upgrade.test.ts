import '../../support/steady-clock.ts'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { finish } from '../../../ops/shardctl/maintenance/upgrade.ts'
import { CODE } from '../../../ops/shardctl/session.ts'
import { simulated } from '../../support/dashboard/simulated-nodes.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('shardctl upgrade finish')
runInVirtualTime(test)

const stateAt = (rules, waitsFor = []) => ({
  ...{ rules, newest: 4, waitsFor, without: [] },
  groups: [{ gid: 1, rules, members: [] }],
})

/** The shardmasters wait for replica 1/0 at the first `readings`, and then for none. */
async function exitCode({ newest, waitSeconds, isReachable = true, readings = 1 }) {
  const { config, statuses } = simulated(4, 1)
  const status = { ...statuses.get(config.groups[1][0]), rules: { current: 3, newest } }
  const node = createServer((request, response) =>
    isReachable ? response.end(JSON.stringify(status)) : request.destroy(),
  )
  await once(node.listen(0, '127.0.0.1'), 'listening')
  const states = [...Array(readings).fill(stateAt(3, ['1/0'])), stateAt(3)]
  const shardmasters = {
    query: async () => ({ ...config, groups: { 1: [`http://127.0.0.1:${node.address().port}`] } }),
    upgrade: async () => states.shift(),
    members: async () => ({}),
    machines: async () => ({ machines: [] }),
    finishUpgrade: async () => stateAt(4),
  }
  const session = { shardmasters, givenMasters: [], knownNodes: [], token: 'admin' }
  return finish(session, { waitSeconds }).finally(() => node.close())
}

test('waits for an upgraded replica that a new leader has yet to report', async () => {
  assert.is(await exitCode({ newest: 4, waitSeconds: '60' }), CODE.ok)
})

test("waits for an unreachable replica until its leader's next poll, and no longer", async () => {
  const unreachable = { newest: 4, waitSeconds: '60', isReachable: false }
  assert.is(await exitCode({ ...unreachable, readings: 20 }), CODE.ok)
  assert.is(await exitCode({ ...unreachable, readings: 30 }), CODE.refused)
})

test('waits no longer than --wait-seconds', async () => {
  assert.is(await exitCode({ newest: 4, waitSeconds: '0' }), CODE.refused)
})

test('does not wait for a replica of an older release', async () => {
  assert.is(await exitCode({ newest: 3, waitSeconds: '60' }), CODE.refused)
})

test.run()
