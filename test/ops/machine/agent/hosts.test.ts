// The agent's side of its host processes, which are scripted here.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { heapOptions } from '../../../../ops/machine/agent/heaps.ts'
import { hostCount } from '../../../../ops/machine/agent/host-count.ts'
import { HOST_PROTOCOL } from '../../../../ops/machine/agent/host-protocol.ts'
import { Hosts } from '../../../../ops/machine/agent/hosts.ts'
import { memoryLimit, usableCores } from '../../../../server/process/cgroup.ts'

const test = suite("an agent's hosts")
const machine = { cluster: 'c', name: 'a', host: '127.0.0.1', basePort: 7000, bind: null }
const CRASH = { isClean: false, obstacle: null }

function hostsOf(count: number, gids: readonly number[]) {
  const processes = new Map()
  const hosts = new Hosts({
    ...{ count, log() {}, onExit() {} },
    surroundings: () => ({ machine, id: '', shardmasters: [] }),
    start: (name, handlers) => {
      const orders = []
      processes.set(name, { ...handlers, orders })
      return { send: order => orders.push(order), stop: async () => processes.delete(name) }
    },
  })
  const replicas = gids.map(gid => hosts.add({ gid, replica: 0, peers: ['https://a:7101'] }))
  /** Lets each process start, and returns the groups in its plan. */
  const boot = () =>
    Object.fromEntries(
      [...processes].map(([name, { onMessage, orders }]) => {
        onMessage({ type: 'hello', protocol: HOST_PROTOCOL })
        return [name, orders.at(-1).plan.replicas.map(({ gid }) => gid)]
      }),
    )
  return { hosts, processes, replicas, boot }
}

test('replicas are spread by group id, or get a host each', () => {
  assert.equal(hostsOf(1, [1, 2, 9]).boot(), { host0: [1, 2, 9] })
  assert.equal(hostsOf(2, [1, 2, 9]).boot(), { host0: [1, 9], host1: [2] })
})

test('a replica that crashes its host ends up alone, outside host 0, and no replica is lost', () => {
  const gids = [1, 2, 3, 4, 5, 6, 7]
  for (const culprit of gids) {
    const { processes, boot } = hostsOf(1, gids)
    const place = () => Object.entries(boot()).find(([, held]) => held.includes(culprit))
    for (let crash = 0; crash < 30; crash++) processes.get(place()[0]).onExit(CRASH)
    assert.equal(place()[1], [culprit])
    assert.is.not(place()[0], 'host0')
    assert.equal(Object.values(boot()).flat().sort(), gids)
    assert.ok(processes.size <= 4)
  }
})

test('two crashes, refusals, clean exits and failures of one replica split nothing', () => {
  const { processes, replicas, boot } = hostsOf(1, [1, 2])
  const { onExit, onMessage } = processes.get('host0')
  for (const exit of [CRASH, CRASH, { ...CRASH, isRefusal: true }, { ...CRASH, isClean: true }])
    onExit(exit)
  onMessage({ type: 'failure', gid: 2, obstacle: 'io' })
  onMessage({ type: 'restart', gid: 1 })
  assert.equal(boot(), { host0: [1, 2] })
  const seen = replicas.map(({ exits }) => `${exits.uncleanExits} ${exits.obstacle}`)
  assert.equal(seen, ['3 null', '4 io'])
})

test('a replica has stopped once a current report lacks it, or its host has ended', async () => {
  const { processes, replicas, boot } = hostsOf(2, [1, 3, 2])
  boot()
  const { onMessage, onExit, orders } = processes.get('host0')
  const stopped = []
  for (const { stop, planned } of replicas) void stop().then(() => stopped.push(planned.gid))
  const stoppedAfter = async (sequence, gids) => {
    onMessage({ type: 'report', sequence, replicas: gids.map(gid => ({ gid })) })
    await nextTurn()
    return stopped
  }
  assert.equal(await stoppedAfter(orders[0].sequence, []), [2])
  assert.equal(await stoppedAfter(orders.at(-1).sequence, [3]), [2, 1])
  onExit(CRASH)
  await nextTurn()
  assert.equal([stopped, [...processes.keys()]], [[2, 1, 3], ['host0']])
})

test('a silent host gets one poll, and one of another release gets none', () => {
  const { hosts, processes } = hostsOf(2, [1, 2])
  processes.get('host0').onMessage({ type: 'hello', protocol: HOST_PROTOCOL })
  processes.get('host1').onMessage({ type: 'hello', protocol: HOST_PROTOCOL + 1 })
  for (let poll = 0; poll < 5; poll++) void hosts.poll()
  assert.equal(processes.get('host0').orders.slice(1), [{ sequence: 2 }])
  assert.equal(processes.get('host1').orders, [])
})

test('the API port counts as closed while an empty host 0 is silent, or cannot listen', () => {
  const { hosts, processes } = hostsOf(1, [])
  hosts.open()
  for (let poll = 0; poll < 11; poll++) void hosts.poll()
  assert.ok(hosts.isApiPortClosed)
  for (const isApiPortClosed of [false, true]) {
    processes.get('host0').onMessage({ type: 'report', replicas: [], isApiPortClosed })
    assert.is(hosts.isApiPortClosed, isApiPortClosed)
  }
})

test('the number of hosts is half of the cores, unless it is set', () => {
  assert.equal(
    [0.5, 1, 3, 4, 17].map(cores => hostCount(undefined, cores, Infinity)),
    [1, 1, 1, 2, 8],
  )
  assert.equal(
    ['', ' 3 '].map(text => hostCount(text, 4, Infinity)),
    [2, 3],
  )
  for (const text of ['0', '-1', '1.5', 'each', '1000'])
    assert.throws(() => hostCount(text, 4), /SHARDGLASS_HOSTS must be a number/)
})

test('a memory limit bounds the number of hosts, and is divided among the heaps', () => {
  const sized = limitMib => {
    const hosts = hostCount(undefined, 16, limitMib)
    const { host, other } = heapOptions(hosts, { limitMib, defaultHeapMib: 4_096 })
    return [hosts, host, other].join().replaceAll('--max-old-space-size=', '')
  }
  assert.equal(
    [512, 1_024, 4_096, 65_536, Infinity].map(limit => sized(limit)),
    ['1,256,192', '1,384,192', '4,384,512', '8,3072,', '8,,'],
  )
})

test('the tightest limits of any enclosing cgroup bound the cores and the memory', () => {
  const root = mkdtempSync(join(tmpdir(), 'shardglass-'))
  const coresWith = (path, text) => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), `${text}\n`)
    return usableCores(root, 64)
  }
  try {
    assert.is(coresWith('proc/self/cgroup', '0::/slice/unit'), 64)
    assert.is(coresWith('sys/fs/cgroup/slice/unit/cpu.max', 'max 100000'), 64)
    assert.is(coresWith('sys/fs/cgroup/slice/cpu.max', '400000 100000'), 4)
    assert.is(coresWith('sys/fs/cgroup/cpu/cpu.cfs_period_us', '100000'), 4)
    assert.is(coresWith('sys/fs/cgroup/cpu/cpu.cfs_quota_us', '-1'), 4)
    assert.is(coresWith('sys/fs/cgroup/cpu/cpu.cfs_quota_us', '150000'), 1.5)
    const memoryWith = (path, text) => coresWith(path, text) && memoryLimit(root)
    const v1 = 'sys/fs/cgroup/memory'
    assert.is(memoryWith('sys/fs/cgroup/slice/unit/memory.max', 'max'), Infinity)
    assert.is(memoryWith(`${v1}/memory.limit_in_bytes`, '9223372036854771712'), Infinity)
    assert.is(memoryWith('sys/fs/cgroup/slice/memory.max', 2 ** 32), 4_096)
    assert.is(memoryWith('proc/self/cgroup', '4:memory:/pod/one'), Infinity)
    assert.is(memoryWith(`${v1}/memory.limit_in_bytes`, 2 ** 31), 2_048)
    assert.is(memoryWith(`${v1}/pod/memory.limit_in_bytes`, 2 ** 30), 1_024)
  } finally {
    rmSync(root, { recursive: true })
  }
})

test('SHARDGLASS_MEMORY sets the limit, and a forgotten unit is refused', () => {
  const limitWith = setting => memoryLimit('/absent', setting)
  assert.equal(['2GiB', '1.5 GB', ' '].map(limitWith), [2_048, 1_536, Number.POSITIVE_INFINITY])
  for (const setting of ['2048', 'much']) assert.throws(() => limitWith(setting), /such as 2GiB/)
})

test.run()
