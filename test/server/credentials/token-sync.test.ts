// A token follower against the body that a shardmaster streams.

import '../../support/steady-clock.ts'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NO_TOKENS } from '../../../server/base/tokens.ts'
import { SYNC_HOLD_MS, SYNC_REQUEST } from '../../../server/credentials/token-sync.ts'
import { Roster } from '../../../server/http/tokens/roster.ts'
import { TokenFollower } from '../../../server/http/tokens/token-follower.ts'
import { nextChange } from '../../../server/http/tokens/token-routes.ts'
import { listen, until } from '../../support/network/peer-node.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('token sync')
runInVirtualTime(test)
const stops = []
test.after.each(() => {
  for (const stop of stops.splice(0)) stop()
})

/** Resolves once the second request waits. `earlier` fields replace those of each request. */
async function follow(earlier = {}, fromCluster = NO_TOKENS) {
  const table = { revision: 1, list: () => NO_TOKENS }
  const roster = new Roster(table)
  const rig = {
    table,
    roster,
    requests: [],
    names: ['1/0'],
    merges: 0,
    isSilent: false,
    actions: [],
  }
  const gateway = { call: ({ action }) => rig.actions.push(action) }
  const server = createServer(async (incoming, outgoing) => {
    const request = { ...SYNC_REQUEST.parse(await json(incoming)), ...earlier }
    rig.requests.push(request)
    const control = new AbortController()
    outgoing.on('close', () => control.abort()).flushHeaders()
    for await (const text of nextChange({ roster, gateway, cluster: 'c' }, request, control.signal))
      if (!rig.isSilent) outgoing.write(text)
    outgoing.end()
  })
  const url = `http://127.0.0.1:${await listen(server)}`
  const follower = new TokenFollower({
    cluster: 'c',
    usesArchive: false,
    names: () => rig.names,
    tokens: { fromFile: [], fromCluster, isSaved: true, merge: () => rig.merges++ },
    shardmasters: () => [url],
    credential: () => 'peer',
  })
  stops.push(
    () => follower.stop(),
    () => server.close(),
  )
  await follower.start()
  await until(() => rig.requests.length === 2, 'a waiting request')
  return rig
}

test('one request lasts while nothing changes, and is replaced if the shardmaster falls silent', async () => {
  const [quiet, silent, earlier] = await Promise.all([
    follow(),
    follow(),
    follow({ takesSpaces: undefined }),
  ])
  silent.isSilent = true
  await sleep(SYNC_HOLD_MS + 5_000)
  assert.equal(
    [quiet, silent, earlier].map(one => one.requests.length),
    [2, 3, 3],
  )
  quiet.table.revision = 2
  quiet.roster.onStep()
  await until(() => quiet.requests.at(-1).position.revision === 2, 'the confirmation')
  assert.is(quiet.merges, 2)
})

test('a process of release 0.6.0 gets no token that has permissions', async () => {
  const entries = [{ name: 'plain' }, { name: 'restricted', permissions: [] }]
  const roster = new Roster({ revision: 1, list: () => ({ entries, forgottenUpTo: 0 }) })
  const namesFor = async takesPermissions => {
    const request = { position: null, missing: [], takesPermissions }
    const [text] = await Array.fromAsync(
      nextChange({ roster }, request, new AbortController().signal),
    )
    return JSON.parse(text).tokens.entries.map(({ name }) => name)
  }
  assert.equal(
    [await namesFor(undefined), await namesFor(true)],
    [['plain'], ['plain', 'restricted']],
  )
})

test('shardmasters that have lost the limits get them back from a copy', async () => {
  const limits = { at: 5, entries: [{ kind: 'token', name: 'app', watchers: 1 }] }
  const { actions } = await follow({}, { ...NO_TOKENS, limits })
  await until(() => actions.length > 0, 'the merge')
  assert.equal(actions[0], { op: 'mergeLimits', list: limits })
})

test('a new replica of the process is reported without waiting for a response', async () => {
  const rig = await follow()
  rig.names = ['1/0', '2/0']
  await until(() => rig.requests.length === 3, 'another request')
  assert.equal(rig.requests[2].neighbours, ['2/0'])
})

test.run()
