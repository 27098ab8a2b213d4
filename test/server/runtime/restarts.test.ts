// Nodes that stop, crash and restart inside one process, with real ports and disks.

import { AsyncLocalStorage, createHook } from 'node:async_hooks'
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { isLocked } from '../../../server/node/identity-lock.ts'
import { NodeKeeper } from '../../../server/runtime/node-keeper.ts'
import { PEER_TOKEN, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { startFromFlags } from '../../support/cluster/in-process-node.ts'
import { nodeFlags, nodesOf, writeCredentials } from '../../support/cluster/topology.ts'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'

const test = suite('restarts in one process')
const CRASHES = sized(24, 200)
const QUICK = { backoffMs: 1, backoffMsMax: 20 }

/** Marks the timers of the test and its Clerk. */
const own = new AsyncLocalStorage()
let folder = ''
let lines = []
let fatal = []
const lifecycle = {
  log: (_level, text, fields) => lines.push(`${text} ${JSON.stringify(fields)}`),
  onFatal: error => fatal.push(error),
  onReload: () => undefined,
  unlessStopped: work => work,
}

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'shardglass-restarts-'))
  lines = []
  fatal = []
})
test.after.each(() => rmSync(folder, { recursive: true, force: true }))

/** `sizes` as for `nodesOf`. Each node's `start` keeps a run in `run`. */
async function plan(sizes: readonly number[]) {
  const ids = nodesOf(sizes)
  const ports = await freePorts(ids.length)
  const nodes = ids.map((id, at) => {
    const listen = `127.0.0.1:${ports[at]}`
    return { ...id, port: ports[at], listen, url: `http://${listen}`, data: join(folder, id.name) }
  })
  const common = writeCredentials(folder, { name: 'test', token: TOKEN, peerToken: PEER_TOKEN })
  return nodes.map(node => {
    const flags = [...nodeFlags(node, nodes), ...common, '--data', node.data]
    const planned = { ...node, run: null, keeper: null }
    const start = run => {
      planned.run = run
      return startFromFlags(node.gid, flags, run)
    }
    planned.keep = () => {
      planned.keeper = new NodeKeeper(start, lifecycle, QUICK)
    }
    return planned
  })
}

const running = node => until(`${node.name} runs`, () => node.keeper.state === 'running')
const clerkOf = ([master]) =>
  new Clerk({ shardmasters: [master.url], token: TOKEN, timeoutMs: 120_000 })

/** Counts what the process holds, including timers that would not keep it alive. */
function census() {
  const timers = new Map()
  const hook = createHook({
    init: (id, type) => {
      if (type === 'Timeout' && !own.getStore()) timers.set(id, new Error().stack)
    },
    destroy: id => timers.delete(id),
  }).enable()
  const entries = path => (existsSync(path) ? readdirSync(path).length : 0)
  const events = ['SIGTERM', 'SIGINT', 'SIGHUP', 'uncaughtException', 'unhandledRejection']
  const count = () => ({
    descriptors: entries('/dev/fd'),
    threads: entries('/proc/self/task'),
    listeners: events.map(name => process.listenerCount(name)),
    timers: [...timers.values()],
  })
  /** Sockets close, and one-shot timers fire, some time after an abort. */
  const countWhen = async isDone => {
    const wait = () => until('all is released', () => isDone(count()))
    await own.run(true, wait).catch(() => undefined) // the caller's assertion shows what is left
    return count()
  }
  return { countWhen, stop: () => hook.disable() }
}

/** Crashes nodes beside a writer, at any moment of their run. Returns the acknowledged writes. */
async function crashBesideWriter(nodes, crashes: number): Promise<number> {
  const random = new Random(crashes, 'crashes')
  const clerk = clerkOf(nodes)
  const counter = `counter-${crashes}`
  let [written, isWriting] = [0, true]
  const writing = own.run(true, async () => {
    // Each write depends on the one before, so a lost or doubled one fails a condition.
    for (let version = 0; isWriting; written++) {
      const condition = { ifVersion: version }
      version = (await clerk.put(counter, String(written + 1), { condition })).version
    }
  })
  for (let crash = 0; crash < crashes; crash++) {
    const node = nodes[crash % nodes.length]
    await running(node)
    const { run } = node
    if (crash % 3 === 0) {
      run.onFatal(new Error('a broken invariant'))
      await until('the next run', () => node.run !== run)
    } else {
      await node.keeper.abort()
      node.keep()
    }
    if (crash % 3 === 2) {
      await new Promise(resolve => setTimeout(resolve, 100 * random.next())) // some phase of the start
      await node.keeper.abort()
      assert.not(await isLocked(node.data))
      node.keep()
    }
    const before = written
    if (crash % 8 === 7) await Promise.race([writing, until('a write', () => written > before)])
  }
  isWriting = false
  await writing
  const { value } = await own.run(true, () => clerk.get(counter))
  assert.is(value.toString(), String(written))
  await clerk.close()
  return written
}

test('crashes and restarts lose no write, and leak no descriptor, thread or timer', async () => {
  const nodes = await plan([1, 3])
  const round = async (crashes: number) => {
    for (const node of nodes) node.keep()
    try {
      assert.ok((await crashBesideWriter(nodes, crashes)) > 0)
    } finally {
      await Promise.all(
        nodes.map((node, at) => (at % 2 ? node.keeper.stop() : node.keeper.abort())),
      )
    }
  }
  const { countWhen, stop } = census()
  await round(1) // Node starts its thread pool, and opens some descriptors, at first use
  const before = await countWhen(({ timers }) => timers.length === 0)
  await round(CRASHES)
  const after = await countWhen(now => JSON.stringify(now) === JSON.stringify(before))
  stop()
  assert.equal(after, { ...before, timers: [] })
  assert.equal(fatal, [])
})

test('an aborted node is silent at once, and its next run has a new start id', async () => {
  const [master] = await plan([1])
  master.keep()
  await running(master)
  const { run } = master
  const headers = { authorization: `Bearer ${TOKEN}` }
  const stream = await fetch(`${master.url}/v1/config/watch`, { headers })
  assert.is(stream.status, 200)
  run.onFatal(new Error('a broken invariant'))
  assert.is(master.keeper.state, 'waiting')
  assert.is(await stream.text().catch(() => 'cut off'), 'cut off')
  await running(master)
  assert.is.not(master.run.startId, run.startId)
  run.onFatal(new Error('a late callback of the old run'))
  assert.is(master.keeper.state, 'running')
  await master.keeper.stop()
  assert.is(lines.filter(line => line.startsWith('restarting after a fatal error')).length, 1)
})

test('a node waits for a port that is in use, and stays failed on a directory of another', async () => {
  const [master, replica] = await plan([1, 1])
  const squatter = createServer().listen(master.port, '127.0.0.1')
  master.keep()
  await until('two refusals', () => lines.filter(line => /cannot listen/.test(line)).length >= 2)
  squatter.close()
  await running(master)
  await master.keeper.stop()
  const flags = [...nodeFlags(replica, [master, replica]), '--data', master.data]
  const common = writeCredentials(folder, { name: 'test', token: TOKEN, peerToken: PEER_TOKEN })
  const keeper = new NodeKeeper(
    run => startFromFlags(1, [...flags, ...common], run),
    lifecycle,
    QUICK,
  )
  await until('a refusal', () => keeper.state === 'failed')
  await keeper.stop()
  assert.not(await isLocked(master.data))
})

test('a failed disk and an abort that is stuck end the process', async () => {
  const runs = []
  const start = async run => {
    runs.push(run)
    run.defer(() => new Promise(() => undefined))
    return { stop: async () => undefined }
  }
  const keeper = new NodeKeeper(start, lifecycle, { ...QUICK, abortMsMax: 1 })
  await until('it runs', () => keeper.state === 'running')
  runs[0].onDiskFailure(new Error('the log cannot be made durable'))
  runs[0].onFatal(new Error('a broken invariant'))
  await until('the second report', () => fatal.length === 2)
  assert.equal(
    fatal.map(({ message }) => message),
    ['the log cannot be made durable', 'a replica cannot be aborted'],
  )
  assert.is(runs.length, 1)
})

test('a frozen leader answers nothing and is replaced, and follows after its thaw', async () => {
  const cluster = await TestCluster.start({ shardmasters: 1, canFreeze: true })
  try {
    const clerk = cluster.clerk(120_000)
    await clerk.put('key', 'before')
    const { name, url } = await cluster.leader(1)
    cluster.signal(name, 'SIGSTOP')
    let isAnswered = false
    const probe = fetch(`${url}/healthz`).then(() => {
      isAnswered = true
    })
    await clerk.put('key', 'during')
    assert.not(isAnswered)
    cluster.signal(name, 'SIGCONT')
    await probe
    const read = await fetch(`${url}/v1/kv/key`, {
      headers: { authorization: `Bearer ${TOKEN}`, 'shardglass-timeout-ms': '60000' },
    })
    assert.is(await read.text(), 'during')
  } finally {
    await cluster.stop()
  }
})

test.run()
