// What shardctl tells a person at a terminal, and what a script gets instead, in a cluster with agents.

import '../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { PassThrough, Writable } from 'node:stream'
import { suite } from 'uvu'
import { machines } from '../../../ops/shardctl/machines/machines.ts'
import { upgrade } from '../../../ops/shardctl/maintenance/upgrade.ts'
import { drain } from '../../../ops/shardctl/members/drain.ts'
import { config, history, status } from '../../../ops/shardctl/shards/config.ts'
import { invoke } from '../../../server/process/invocation.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { fleetOf, machineView } from '../../support/core/fleet-views.ts'
import { statusOf } from '../../support/dashboard/simulated-nodes.ts'

const test = suite('shardctl at a terminal')
/** Replicas 0 and 1 of group 1 run without an agent. Replica 2 has moved from m2 to m3, which is down. */
const nodes = await Promise.all([
  ...[0, 1].map(id =>
    scriptedNode(() => ({ status: 200, body: JSON.stringify(statusOf(1, id, [])) })),
  ),
  ...[2, 3, 4].map(() => scriptedNode(() => 'reset')),
])
const at = (index: number) => ({
  host: '127.0.0.1',
  basePort: Number(new URL(nodes[index].url).port) - 101,
})
const [m2, m3, m4] = [[], [1], []].map((gids, index) =>
  machineView(`m${index + 2}`, 2, gids, at(index + 2)),
)
const [a, b] = nodes.map(({ url }) => url)
const [former, current, planned] = [m2, m3, m4].map(machine => urlAt(machine, 1))
const configs = [current, former].map((url, age) => ({
  ...{ num: 2 - age, shards: [1], groups: { 1: [a, b, url] }, at: 0 },
  cause: age === 0 ? { op: 'address', gid: 1 } : { op: 'init' },
}))
const session = {
  shardmasters: {
    query: async () => configs[0],
    history: async () => configs,
    members: async () => configs[0].groups,
    machines: async () =>
      fleetOf([m2, { ...m3, state: 'retired', replicas: [] }, m3, { ...m4, state: 'retired' }]),
    upgrade: async () => ({ rules: 5, newest: 5, groups: [], waitsFor: [], without: ['1/2'] }),
  },
  ...{ givenMasters: [], knownNodes: [], entries: [], token: '', timeoutMs: 60_000, isJson: false },
}
test.after(() => Promise.all(nodes.map(node => node.close())))

/** All that `work` prints, with `! ` before each write to standard error. */
async function said(isTTY: boolean, work: () => Promise<number>): Promise<string> {
  let text = ''
  const sink = (mark: string) => {
    const write = (chunk, _, done) => {
      text += mark + chunk
      done()
    }
    return Object.assign(new Writable({ write }), { isTTY })
  }
  const streams = { stdin: new PassThrough(), stdout: sink(''), stderr: sink('! ') }
  assert.equal(
    await invoke({ args: [], env: {}, signals: new EventEmitter(), ...streams }, work),
    0,
  )
  return text
}

test('replicas go by name at a terminal, and by URL or id in a pipe', async () => {
  for (const [work, shown, piped] of [
    [() => config(session, undefined), `${b} kv1-m3\n`, `${b} ${current}\n`],
    [
      () => history(session, { limit: '9' }),
      `kv1-m2 moved from ${former}`,
      `1/2 moved from ${former}`,
    ],
    [() => upgrade(session), 'not waited for: kv1-m3', 'not waited for: 1/2'],
  ]) {
    const [atTerminal, inPipe] = [await said(true, work), await said(false, work)]
    assert.ok(atTerminal.includes(shown), atTerminal)
    assert.ok(inPipe.includes(piped), inPipe)
  }
})

test('a machine that has joined again is one row at a terminal, and both records in a pipe', async () => {
  const rows = async (isTTY: boolean) =>
    (await said(isTTY, () => machines(session))).match(/^m\d/gm)
  assert.deepEqual(await rows(true), ['m2', 'm3', 'm4'])
  assert.deepEqual(await rows(false), ['m2', 'm3', 'm3', 'm4'])
})

test('status says which silent address is no replica', async () => {
  const given = [current, planned]
  const work = () => status({ ...session, knownNodes: given, entries: given })
  const notes = async (isTTY: boolean) =>
    (await said(isTTY, work)).match(/^\S+(?=.* is no replica)/gm)
  assert.deepEqual(await notes(true), [new URL(planned).host])
  assert.equal(await notes(false), null)
})

test('drain points to machine drain if the machine has an agent', async () => {
  const hint =
    '! shardctl: this does not hold off repair: before a reboot, run shardctl machine drain m3\n'
  assert.equal(await said(false, () => drain(session, 'm3', {})), `1/2 may stop\n${hint}`)
  const unmanaged = { ...session.shardmasters, machines: async () => fleetOf([]) }
  for (const other of [{ isJson: true }, { shardmasters: unmanaged }])
    assert.doesNotMatch(await said(false, () => drain({ ...session, ...other }, '1/2', {})), /^!/m)
})

test.run()
