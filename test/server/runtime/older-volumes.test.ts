// Every way in which an older volume or directory comes back, with what must not go backwards then.
// The last test holds the list against the files that a data directory can have.

import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { holdsLostWrites } from '../../../ops/machine/agent/last-witness.ts'
import { RULES } from '../../../server/base/rules.ts'
import { mergeTokens, tokenState } from '../../../server/base/tokens.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { PEER_PREFIX } from '../../../server/http/peer-endpoint.ts'
import { admits } from '../../../server/network/rollback-detection.ts'
import { PeerStarts } from '../../../server/network/starts.ts'
import { INCARNATION_FILES } from '../../../server/node/identity.ts'
import { openStartCounts } from '../../../server/node/start-counts.ts'
import { isOutdated, recoveredLogId } from '../../../server/paxos/forced-recovery.ts'
import { isRecoveryPending } from '../../../server/runtime/forced-recovery.ts'
import { quarantineDirectory } from '../../../server/runtime/quarantine.ts'
import {
  initialState,
  planMachine,
  withOrders,
} from '../../../server/shardmaster/fleet/agent-plan.ts'
import { pinFolder } from '../../../server/storage/pinned-folder.ts'
import { fixedRules } from '../../support/core/fixed-rules.ts'
import { Shardmasters } from '../shardmaster/fleet/agents.ts'
import { Group } from '../shardmaster/group.ts'
import { LOG, newDirectory, removeDirectories, World } from '../shardmaster/rolled-back-group.ts'

const test = suite('an older volume comes back')
test.after(removeDirectories)

const NEWEST = RULES.length - 1
const PEER = { gid: 1, replica: 2, incarnation: 'a' }

/** Serves the replica's part of the peer endpoint while `work` runs. */
async function served(replica, work) {
  const server = createServer(async (request, response) => {
    const type = request.url.slice(PEER_PREFIX.length)
    const { status, body } = await replica.losses.respond(type, await buffer(request))
    response.writeHead(status, { 'content-type': 'application/json' }).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  try {
    return await work(`http://127.0.0.1:${server.address().port}`)
  } finally {
    server.close()
    server.closeAllConnections()
  }
}

/** A list of tokens from before a revocation, and the shardmasters that have revoked the token. */
function revocation() {
  const start = () => Object.assign(new Group(), { rules: fixedRules(RULES[NEWEST]) }).begin()
  const older = start()
  const newer = start()
  const entry = { name: 'stolen', role: 'writer', hash: hashToken('stolen') }
  const listOf = masters => masters.first.machine.tokens.list()
  for (const masters of [older, newer])
    masters.ask({ type: 'tokens', action: { op: 'create', entry, actor: 'a' } })
  const { entries } = listOf(newer)
  const action = { op: 'revoke', entries, fileAdmins: [], force: true, actor: 'a' }
  newer.ask({ type: 'tokens', action })
  const states = list => list.entries.map(one => tokenState(one, 0))
  assert.equal(states(listOf(older)), ['valid'])
  return { older, newer, listOf, states }
}

/** A machine whose orders are those of the registry's `revision`. */
function machineWith(state, order, revision) {
  const address = { name: 'a', host: 'a', basePort: 4100, zone: '' }
  const replicas = [{ gid: 1, replica: 0, since: 5, order, founders: null }]
  const record = { ...address, id: 'id', state, services: [], epoch: 0, revision, replicas }
  return { type: 'assigned', assignment: { record, groups: {}, services: {}, retired: [] } }
}

function planOf(orders, { isConfirmed, isSetAside = false }) {
  const state = orders.reduce(withOrders, initialState('id', null))
  const directories = [{ gid: 1, replica: 0, since: 5, owner: 'id', epoch: 0, isSetAside }]
  return planMachine(state, { address: state.assignment.record, directories, isConfirmed })
}

/** `files` are those that are older in this way. */
const WAYS = {
  'a copy of a stopped replica is rejected by a peer that saw a later start': {
    files: ['starts.json', 'identity.json'],
    check() {
      const counts = openStartCounts(newDirectory())
      assert.ok(admits(counts, { from: PEER, start: 'original', count: 2 }))
      assert.not.ok(admits(counts, { from: PEER, start: 'copy', count: 2 }))
    },
  },
  'a snapshot of a running replica is rejected before it votes, and loses nothing': {
    files: ['votes', 'log', 'store'],
    check() {
      const world = new World(NEWEST)
      const restore = world.absent.snapshot()
      world.absent.vote(world.restored)
      restore()
      assert.not.ok(world.restored.meet(world.absent))
      assert.is(world.jumps(), 0)
    },
  },
  'a snapshot whose witness returns too late raises the epoch, and the writes are kept': {
    files: ['votes', 'log', 'store'],
    check() {
      const world = new World(NEWEST)
      world.first.meet(world.restored)
      assert.equal([world.jumps(), world.first.quarantined.length], [1, 1])
    },
  },
  'a snapshot whose witness was replaced meanwhile does so too': {
    files: ['votes', 'log', 'store'],
    async check() {
      for (const name of ['restored', 'absent']) {
        const world = new World(NEWEST)
        const ask = ({ dir }) =>
          served(world.second, uninformed =>
            served(world[name], url => holdsLostWrites(dir, [uninformed, '', url], 'token')),
          )
        assert.not.ok(await ask(world.uninvolved))
        assert.is(world.jumps(), 0)
        assert.ok(await ask(world.first))
        assert.is(world.jumps(), 1)
      }
    },
  },
  'a copy with an unconfirmed note of a loss raises no second epoch': {
    files: ['losses.json'],
    check() {
      const world = new World(NEWEST)
      world.first.meet(world.restored)
      const path = join(world.first.dir, 'losses.json')
      const older = fs.readFileSync(path)
      assert.is(world.jumps(), 1)
      fs.writeFileSync(path, older)
      world.first.start()
      assert.is(world.jumps(), 1)
    },
  },
  'a replica from before a forced recovery finds its log outdated, and the survivor does not': {
    files: ['log', 'store'],
    check() {
      const before = { id: LOG }
      const after = { id: recoveredLogId(LOG, 7, 0) }
      assert.ok(isOutdated({ initialMembership: before }, after))
      assert.not.ok(isOutdated({ initialMembership: after }, before))
    },
  },
  'an unfinished forced recovery is quarantined with its outdated data': {
    files: ['goes-on-alone'],
    check() {
      const dir = newDirectory()
      fs.writeFileSync(join(dir, 'goes-on-alone'), `${LOG}\n`)
      quarantineDirectory(dir, 'groupRecovered')
      assert.not.ok(isRecoveryPending(dir))
    },
  },
  'a twin is refused while the original is connected': {
    files: ['identity.json'],
    check() {
      const starts = new PeerStarts(() => undefined)
      const original = starts.enter({ from: PEER, start: 'original' })
      original.links.add({ ping: onPong => onPong(), destroy: () => undefined })
      assert.is(starts.enter({ from: PEER, start: 'twin' }), null)
    },
  },
  'shardmasters with older configurations reuse no number': {
    files: ['log', 'store'],
    check() {
      const world = new World(NEWEST)
      world.poll({ after: 3 })
      assert.is.not(world.masters.join(3).type, 'config')
      assert.is(world.masters.query().num, 2)
    },
  },
  'shardmasters with older tokens learn a revocation back from any copy': {
    files: ['log', 'store'],
    check() {
      const { older, newer, listOf, states } = revocation()
      older.ask({ type: 'tokens', action: { op: 'merge', entries: listOf(newer).entries } })
      assert.equal(states(listOf(older)), ['revoked'])
    },
  },
  'shardmasters with an older registry learn it back from the agents': {
    files: ['log', 'store'],
    check() {
      const lost = new Shardmasters()
      const agents = lost.admit(2)
      const older = new Shardmasters()
      older.log.push(...lost.log.slice(1).map(entry => ({ ...entry, waiter: null })))
      lost.act({ op: 'addGroup', gid: 1, size: 2 })
      lost.run(1, agents)
      older.wallMs = lost.wallMs
      assert.is(older.settle().recordOf(agents[0]).replicas.length, 0)
      agents[0].report(older)
      assert.is(older.recordOf(agents[0]).replicas.length, 1)
    },
  },
  "a machine's older tokens bring none back, neither there nor at the shardmasters": {
    files: ['cluster-tokens.json'],
    check() {
      const { older, newer, listOf, states } = revocation()
      assert.equal(states(mergeTokens(listOf(older), listOf(newer))), ['revoked'])
      newer.ask({ type: 'tokens', action: { op: 'merge', entries: listOf(older).entries } })
      assert.equal(states(listOf(newer)), ['revoked'])
    },
  },
  "a machine's older orders give way to newer ones, and delete nothing until then": {
    files: ['agent.json', 'assigned.json'],
    check() {
      const older = machineWith('active', 'run', 1)
      const newer = machineWith('active', 'stop', 2)
      assert.equal(planOf([older, newer], { isConfirmed: true }).replicas, [])
      assert.equal(planOf([newer, older], { isConfirmed: true }).replicas, [])
      const doomed = [machineWith('active', 'delete', 1)]
      assert.equal(planOf(doomed, { isConfirmed: false, isSetAside: true }).remove, [])
      assert.is(planOf(doomed, { isConfirmed: true, isSetAside: true }).remove.length, 1)
    },
  },
  'a retired machine runs nothing, and deletes nothing': {
    files: ['agent.json'],
    check() {
      const orders = [machineWith('active', 'run', 1), machineWith('retired', 'delete', 2)]
      const { replicas, remove } = planOf(orders, { isConfirmed: true, isSetAside: true })
      assert.equal([replicas, remove], [[], []])
    },
  },
  'a volume that is mounted late is not changed by the process that started without it': {
    files: ['identity.json', 'agent.json'],
    check() {
      const dir = newDirectory()
      const unpin = pinFolder(dir)
      fs.renameSync(dir, `${dir}.hidden`)
      fs.mkdirSync(dir)
      assert.throws(() => quarantineDirectory(dir, 'rolledBack'), /a mount has changed/)
      assert.throws(() => openStartCounts(dir), /a mount has changed/)
      unpin()
      assert.equal(fs.readdirSync(dir), [])
    },
  },
}

for (const [way, { check }] of Object.entries(WAYS)) test(way, check)

test("each of an incarnation's files is in the list", () => {
  const listed = Object.values(WAYS).flatMap(({ files }) => files)
  assert.equal(
    INCARNATION_FILES.filter(file => !listed.includes(file)),
    [],
  )
})

test.run()
