// A replica that runs fifty operations on a real log and store, both small, so that segments
// rotate, the log is trimmed and the store is flushed all the time. It says on its output what was
// acknowledged, and can be told to stop dead at any one operation on its files. Run by
// crash-points.ts: crash-script.ts FOLDER OPERATIONS [CRASH-AT].

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Now } from '../../../server/base/contract.ts'
import type { GroupReply } from '../../../server/base/machine.ts'
import { Driver } from '../../../server/node/driver.ts'
import { openDataDirectory } from '../../../server/node/identity.ts'
import {
  decodeRecord,
  encodeHead,
  encodeRecord,
  slotOf,
  tailOf,
} from '../../../server/paxos/record.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { monotonicMicros } from '../../../server/process/clock.ts'
import { createReplica, type GroupReplica } from '../../../server/replica/replica.ts'
import { readApplied } from '../../../server/replica/store-meta.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import { createShardmasterMachine } from '../../../server/shardmaster/machine.ts'
import type {
  Change,
  ShardmasterReply,
  ShardmasterRequest,
} from '../../../server/shardmaster/operation.ts'
import { openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'
import { nodeWalFiles, type WalFiles } from '../../../server/storage/log/files.ts'
import { openWal } from '../../../server/storage/log/log-writer.ts'

type Reply = ShardmasterReply | GroupReply

const SHARDS = 8
const GROUPS = 3
const SEGMENT_BYTES = 4 * 1024
/** Time passes so many times faster here: a round of the store begins every 20 ms. */
const HASTE = 50
const RETRY_MS = 20

const [folder = '', operations = '50', crashAt = '0'] = process.argv.slice(2)

function clockNow(): Now {
  return { micros: monotonicMicros() * HASTE, wallMs: Date.now() }
}

/** Stops dead before its n-th operation; with a number below 0, right after it. */
function crashing(files: WalFiles, at: number): WalFiles {
  let count = 0
  const stopAt = (isBefore: boolean): void => {
    if (at !== 0 && count === Math.abs(at) && isBefore === at > 0)
      process.kill(process.pid, 'SIGKILL')
  }
  const around = <T>(work: () => T): T => {
    count += 1
    stopAt(true)
    const result = work()
    if (result instanceof Promise) void result.then(() => stopAt(false))
    else stopAt(false)
    return result
  }
  process.on('exit', () => process.stdout.write(`operations ${count}\n`))
  return {
    ...files,
    open: (name, mode) => around(() => files.open(name, mode)),
    writeNow: (fd, buffer, position) => around(() => files.writeNow(fd, buffer, position)),
    write: (fd, buffer, position) => around(() => files.write(fd, buffer, position)),
    syncNow: fd => around(() => files.syncNow(fd)),
    sync: fd => around(() => files.sync(fd)),
    truncate: (fd, length) => around(() => files.truncate(fd, length)),
    rename: (from, to) => around(() => files.rename(from, to)),
    remove: name => around(() => files.remove(name)),
    syncDirectory: () => around(() => files.syncDirectory()),
  }
}

function fail(error: unknown): void {
  console.log(`failed ${error instanceof Error ? error.message : String(error)}`)
  process.exit(70)
}

async function start(): Promise<Driver<ShardmasterRequest, Reply>> {
  const place = { cluster: 'crash', gid: 0, replica: 0, kind: 'shardmaster' } as const
  const directory = await openDataDirectory({ dir: folder, ...place })
  const log = join(folder, 'log')
  mkdirSync(log, { recursive: true, mode: 0o700 })
  let replica: GroupReplica<ShardmasterRequest, Reply> | null = null
  let driver: Driver<ShardmasterRequest, Reply> | null = null
  const { wal, recovered } = await openWal({
    dir: log,
    segmentBytes: SEGMENT_BYTES,
    files: crashing(nodeWalFiles(log), Number(crashAt)),
    header: () => replica?.durableState().map(encodeRecord) ?? [],
    onDurable: upTo => driver?.onDurable(upTo),
    onFailure: fail,
  })
  const store = await openLmdbStore(join(folder, 'store'), { onFailure: fail })
  replica = createReplica<ShardmasterRequest, ShardmasterReply>({
    gid: 0,
    self: { replica: 0, incarnation: directory.identity.incarnation },
    peers: [0],
    settings: { ...DEFAULT_SETTINGS, retainedSlots: 4 },
    random: Math.random,
    store,
    records: recovered.map(decodeRecord),
    nowMicros: clockNow().micros,
    machine: createShardmasterMachine({ shardCount: SHARDS, partitioner: 'hash' }),
  })
  driver = new Driver<ShardmasterRequest, Reply>({
    replica,
    log: wal,
    store,
    transport: { send: () => undefined, flush: () => undefined },
    clock: { now: clockNow, micros: () => clockNow().micros },
    overloaded: { type: 'overloaded' },
    notLeader: leader => ({ type: 'notLeader', leader }),
    node: { kind: 'shardmaster', cluster: 'crash', version: '0' },
    appliedSlot: () => readApplied(store),
    encodeHead,
    tailOf,
    slotOf,
    onEvents: () => undefined,
    onFatal: fail,
  })
  return driver
}

/** Groups join, then shards move. Each operation makes one configuration: its number is the same. */
function changeOf(number: number, { shards }: Config): Change {
  if (number <= GROUPS) {
    return { op: 'join', gid: number, servers: [`http://127.0.0.1:${4000 + number}`] }
  }
  const shard = number % SHARDS
  return { op: 'move', shard, gid: 1 + ((shards[shard] ?? 0) % GROUPS) }
}

async function ask(
  driver: Driver<ShardmasterRequest, Reply>,
  request: ShardmasterRequest,
): Promise<Extract<Reply, { type: 'config' }>> {
  for (;;) {
    const reply = await new Promise<Reply>(done => driver.submit(request, done))
    if (reply.type === 'config') return reply
    if (reply.type !== 'notLeader' && reply.type !== 'unknown' && reply.type !== 'overloaded') {
      throw new Error(JSON.stringify(reply))
    }
    await new Promise(done => setTimeout(done, RETRY_MS))
  }
}

/** Says what it finds, runs what is left of the script, and says what is acknowledged. */
async function main(): Promise<void> {
  const driver = await start()
  let { config } = await ask(driver, { type: 'query', num: -1 })
  console.log(`found ${config.num} ${JSON.stringify(config.shards)}`)
  for (let number = config.num + 1; number <= Number(operations); number++) {
    const session = { client: 'script', number, acked: number - 1 }
    const change = changeOf(number, config)
    const terms = { actor: 'script', reason: 'x'.repeat(200), ifConfig: null, session }
    config = (await ask(driver, { type: 'change', change, ...terms })).config
    console.log(`acknowledged ${config.num} ${JSON.stringify(config.shards)}`)
  }
  await driver.stop({ graceMs: 100 })
  process.exit(0)
}

main().catch(fail)
