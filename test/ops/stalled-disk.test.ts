// Every write that blocks a long-running process, and those that must not. A FIFO in the place of a
// draft stands in for a frozen volume: opening it waits for a reader.

import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import { Audit } from '../../dashboard/auth/audit.ts'
import { AddressBook } from '../../ops/cluster-state/membership/address-book.ts'
import { Directories } from '../../ops/machine/agent/directories.ts'
import { DiskProbe } from '../../ops/machine/agent/disk-probe.ts'
import { Volume } from '../../ops/machine/agent/served/volume.ts'
import { StateFile } from '../../ops/machine/agent/state-file.ts'
import { hashToken } from '../../server/http/gate/auth.ts'
import { AcceptedTokens, COPY_FILE } from '../../server/http/tokens/accepted-tokens.ts'
import { TokenFollower } from '../../server/http/tokens/token-follower.ts'
import { listen } from '../support/network/peer-node.ts'
import { runInVirtualTime } from '../support/steady-clock.ts'
import { until as untilWithin } from '../support/until.ts'

const test = suite('a stalled disk')
runInVirtualTime(test)

const ROOT = join(import.meta.dirname, '../..')
const SOURCES =
  /^(?:server|dashboard|ops\/(?:machine\/(?:agent|host)|cluster-state\/membership|archive))\/.*\.tsx?$/
const BLOCKING_CALL =
  /\b(?:(?:writev?|(?:write|append|copy)File|rename|mkdir|mkdtemp|rm|rmdir|unlink|fsync|fdatasync|f?truncate|cp|f?chmod|(?:sym)?link|utimes)Sync|(?<!(?:this\.|async |private ))(?:replaceFile|replaceDataFile|createFile|moveFile|createOnce|changeTokens))\(/

/** Why a blocking write is acceptable → the files that have one. Any other uses `replaceInBackground`. */
const BLOCKING: Record<string, readonly string[]> = {
  'it only defines such calls': [
    'server/credentials/secrets.ts',
    'server/credentials/tokens-file.ts',
    'server/storage/atomic-file.ts',
  ],
  'it is the work of a replica, which waits for a frozen disk even to read': [
    'server/node/start-counts.ts',
    'server/node/vote-file.ts',
    'server/runtime/disk/kept-copy-saver.ts',
    'server/runtime/disk/loss-reporter.ts',
    'server/runtime/forced-recovery.ts',
    'server/runtime/quarantine.ts',
    'server/runtime/store-copy/part-file.ts',
    'server/storage/lmdb/lmdb-store.ts',
    'server/storage/lmdb/reserve-space.ts',
    'server/storage/log/files.ts',
  ],
  'it gives the data its identity or its lock, before the process serves': [
    'dashboard/assembly.ts',
    'ops/machine/agent/founding/volume-file.ts',
    'ops/machine/agent/state-file.ts',
    'server/node/identity-lock.ts',
    'server/node/identity.ts',
    'server/runtime/discovery/join.ts',
    'server/storage/in-place.ts',
  ],
  'it prepares a folder at the start': [
    'dashboard/auth/audit.ts',
    'ops/machine/agent/served/volume.ts',
    'server/runtime/disk/data-folder.ts',
  ],
  'it is at a start or a stop, and its failure is only logged': [
    'ops/archive/copies/copier.ts',
    'server/process/crash-streak.ts',
  ],
  'the disk has just responded that it is full': ['server/storage/reserve-file.ts'],
  'the archive works on its disk, and nodes fail over to the other': [
    'ops/archive/audit/service.ts',
    'ops/archive/history/history-store.ts',
    'ops/archive/segment-folder.ts',
  ],
  'an operator asks for that very write, and never under serve': ['dashboard/auth/login-link.ts'],
  "it is a command's output": [
    'ops/cluster-state/membership/target-file.ts',
    'server/process/standard-output.ts',
  ],
}

test('each blocking write has a reason', () => {
  const found = ['server', 'dashboard', 'ops']
    .flatMap(top =>
      fs.readdirSync(join(ROOT, top), { recursive: true }).map(path => `${top}/${path}`),
    )
    .filter(path => SOURCES.test(path))
    .filter(path => BLOCKING_CALL.test(fs.readFileSync(join(ROOT, path), 'utf8')))
  assert.deepEqual(found.sort(), Object.values(BLOCKING).flat().sort())
})

/** The disk takes real time, which no limit in virtual time can allow for. */
const until = (what, condition) => untilWithin(what, condition, Number.POSITIVE_INFINITY)
const log = () => {}
const cleanups = []
let folder = ''
test.before.each(() => {
  folder = fs.mkdtempSync(join(tmpdir(), 'stalled-'))
  fs.mkdirSync(join(folder, 'data'))
})
test.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
  fs.rmSync(folder, { recursive: true })
})

/** Returns the thaw. The write that has waited then fails, since a FIFO cannot be synced. */
function stall(path: string): () => void {
  fs.mkdirSync(dirname(path), { recursive: true })
  execFileSync('mkfifo', [path])
  let reader: number | null = null
  const thaw = (): void => {
    if (reader !== null) return
    reader = fs.openSync(path, 'r+')
    fs.rmSync(path)
  }
  cleanups.push(thaw)
  return thaw
}

async function serve(respond: (body) => object | null): Promise<string> {
  const server = createServer(async (incoming, outgoing) => {
    const response = respond(incoming.method === 'POST' ? await json(incoming) : null)
    if (response !== null) outgoing.end(JSON.stringify(response))
  })
  cleanups.push(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${await listen(server)}`
}

const MARKER = { owner: 'a', replica: 0, since: 1, epoch: 0 }
const AGENT_WRITES = {
  'data/services.json': () => new StateFile(folder, log).save({ archive: null, dashboard: null }),
  'data/kv1/assigned.json': () => new Directories(join(folder, 'data')).create(1, MARKER),
  'tls/node.crt': () => new Volume(folder).write({ 'tls/node.crt': 'renewed' }),
}

test('an agent runs on and resolves names while all its writes wait', async () => {
  const paths = Object.keys(AGENT_WRITES).flatMap(path => [path, `${path}.2`])
  const thaws = paths.map(path => stall(join(folder, `${path}.new`)))
  const more = paths.filter(path => path.endsWith('.2'))
  let ended = 0
  const writes = [
    ...Object.values(AGENT_WRITES).map(write => write()),
    ...more.map(path => new Volume(folder).write({ [path]: 'more than the pool has threads' })),
  ].map(write => write.catch(() => {}).finally(() => ended++))
  await sleep(1_000)
  await lookup('localhost')
  assert.equal(ended, 0)
  for (const thaw of thaws) thaw()
  await Promise.all(writes)
})

for (const [path, write] of Object.entries(AGENT_WRITES)) {
  test(`a failed write of ${path} names its path`, async () => {
    const draft = join(folder, `${path}.new`)
    fs.mkdirSync(dirname(draft), { recursive: true })
    fs.symlinkSync('/dev/full', draft)
    await assert.rejects(
      write(),
      ({ code, message }) => code === 'ENOSPC' && message.includes(draft),
    )
  })
}

test('a token is created and revoked past a stalled copy, and confirmed only once it is saved', async () => {
  const thaw = stall(join(folder, `${COPY_FILE}.new`))
  const signed = { at: 1, by: 'admin' }
  const entry = { name: 'app', role: 'reader', hash: hashToken('app'), created: signed }
  const revisions = [entry, { ...entry, revoked: signed }]
  const requests = []
  const url = await serve(request => {
    requests.push(request)
    const revision = (request.position?.revision ?? -1) + 1
    const tokens = { entries: [revisions[revision]], forgottenUpTo: 0 }
    return revision > 1 ? null : { cluster: 'c', position: { run: 'r', revision }, tokens }
  })
  const tokens = new AcceptedTokens(null, () => [], { log, onReload() {} })
  await tokens.keepIn(folder)
  const follower = new TokenFollower({
    tokens,
    log,
    names: () => ['front'],
    shardmasters: () => [url],
    credential: () => 'peer',
  })
  cleanups.push(() => follower.stop())
  await follower.start()
  await until('the revocation is received', () => requests.at(-1)?.position?.revision === 1)
  assert.deepEqual(tokens.entryOf({ authorization: 'Bearer app' }).revoked, signed)
  assert.equal(requests.at(-1).isSaved, false)
  thaw()
  await until('it is confirmed', () => requests.at(-1).isSaved)
  assert.match(fs.readFileSync(join(folder, COPY_FILE), 'utf8'), /revoked/)
})

test('a replica that leaves its directory during a save replaces nothing there', async () => {
  const tokens = new AcceptedTokens(null, () => [], { log, onReload() {} })
  await tokens.keepIn(folder)
  void tokens.merge('c', { entries: [], forgottenUpTo: 1 })
  tokens.leave(folder)
  await tokens.finishWrites()
  assert.deepEqual(fs.readdirSync(folder), ['data'])
})

test('new addresses are used while their cache cannot be written', async () => {
  const thaw = stall(join(folder, 'addresses.json.new'))
  let config = 0
  const url = await serve(() => {
    config = Math.min(config + 1, 2)
    return { cluster: 'c', config, groups: { [config]: [] }, moved: {} }
  })
  const book = new AddressBook({
    folder,
    log,
    shardmasters: [url],
    nodes: [],
    credential: () => 't',
  })
  cleanups.push(() => book.stop())
  await until('the second configuration', () => 2 in book.groups())
  thaw()
  const path = join(folder, 'addresses.json')
  await until('it is saved', () => fs.existsSync(path) && /"config":2/.test(fs.readFileSync(path)))
})

test('an operator logs in to the dashboard while its audit log waits, and no change begins', async () => {
  const path = join(folder, 'audit.log')
  execFileSync('mkfifo', [path])
  const audit = new Audit(path, Date.now)
  // This line exceeds the FIFO's buffer.
  const line = { id: 'a', at: 1, who: 'a', what: 'x'.repeat(2 ** 21), result: 'done' }
  const merging = assert.rejects(audit.merge([line]), ({ message }) => message.includes(path))
  await audit.noteSession('operator', 'log in')
  const change = assert.rejects(audit.around('operator', 'a change', assert.fail), /audit\.log/)
  const draining = json(fs.createReadStream(path)).catch(() => {})
  await Promise.all([merging, change])
  await audit.close()
  await draining
})

test('the agent says that its disk stalls for as long as a probe waits', async () => {
  const path = join(folder, 'stalled')
  const thaw = stall(path)
  const probe = new DiskProbe(path, log)
  const running = probe.run()
  assert.equal(probe.isStalled, false)
  await until('it is reported', () => probe.isStalled)
  thaw()
  await running
  assert.equal(probe.isStalled, false)
})

test.run()
