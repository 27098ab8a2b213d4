// The phases of the size benchmark, in the order in which they run.

import { pause } from '../chaos/command.ts'
import type { Bench } from './bench.ts'
import { PREFIX, TENTH_PREFIX } from './data.ts'
import { MACHINES, PATIENCE_MS } from './deployment.ts'

type Phase = { readonly run: (bench: Bench) => Promise<unknown>; readonly needs?: string }

const QUIET_MS = 10_000
const REPAIR_AFTER_MS = 5_000
/** A follower may fetch this many times what it missed. */
const FETCH_FACTOR_MAX = 2
/** Above what compaction and the balancer may leave in a store without data. */
const EMPTY_STORE_BYTES_MAX = 100e6

export const PHASES: Readonly<Record<string, Phase>> = {
  load: { run: load },
  quiet: { run: bench => bench.measure('quiet', () => pause(QUIET_MS).then(() => 0)) },
  du: { run: bench => measureCommand(bench, 'du', 1, ['du', PREFIX]) },
  restart: { run: restart },
  absence: { run: absence },
  death: { run: death },
  group: { run: addGroup },
  backup: { run: backUp },
  restore: { run: restore, needs: 'backup' },
  delete: { run: deleteAll },
  reclaim: { run: reclaim, needs: 'delete' },
  undelete: { run: restoreTenth, needs: 'backup' },
}

async function load(bench: Bench): Promise<void> {
  await bench.measure('load', async () => {
    await bench.options.data.write(bench.loader)
    await bench.deployment.caughtUp()
    return 1
  })
  bench.hasAllData = true
}

function restart(bench: Bench): Promise<unknown> {
  return bench.measure('restart of each machine', async () => {
    for (const machine of MACHINES) {
      await bench.deployment.cluster.reboot(machine)
      await bench.deployment.caughtUp()
    }
    return 1
  })
}

/** The machine with the most shardkv replicas, and its share of the data. */
async function fullestMachine({ deployment }: Bench) {
  const replicas = (await deployment.replicas()).filter(({ gid }) => gid > 0)
  const gidsOn = (machine: number) =>
    replicas.filter(one => one.machine === machine).map(({ gid }) => gid)
  const [machine] = MACHINES.toSorted((a, b) => gidsOn(b).length - gidsOn(a).length)
  return { machine, share: await deployment.shareOf(gidsOn(machine)) }
}

async function absence(bench: Bench): Promise<void> {
  const { deployment } = bench
  const { machine, share } = await fullestMachine(bench)
  await deployment.cluster.kill(machine)
  await bench.options.data.write(bench.loader, 10)
  const { sentMb, megabytes } = await bench.measure('return after missing a tenth', async () => {
    deployment.cluster.start(machine)
    await deployment.caughtUp()
    return share / 10
  })
  if (sentMb > FETCH_FACTOR_MAX * megabytes) {
    bench.failures.push(`${sentMb.toFixed(0)} MB were sent for ${megabytes.toFixed(0)} MB missed`)
  }
}

async function death(bench: Bench): Promise<void> {
  const { deployment } = bench
  const { cluster } = deployment
  const { machine, share } = await fullestMachine(bench)
  const known = new Set((await deployment.replicas()).map(({ url }) => url))
  await cluster.repairAfter(REPAIR_AFTER_MS)
  await bench.measure('dead machine', async () => {
    await cluster.kill(machine)
    await deployment.caughtUp()
    return share
  })
  // The new replicas copy side by side, so the longest copy covers the others.
  const added = (await deployment.replicas()).filter(({ gid, url }) => gid > 0 && !known.has(url))
  const read = (name: string) =>
    deployment.metric(added, `shardglass_snapshot_${name}`, 'installed')
  const megabytes = (await read('bytes_total')).reduce((sum, bytes) => sum + bytes, 0) / 1e6
  const seconds = Math.max(...(await read('duration_seconds_sum')))
  console.log(`file copy: ${megabytes.toFixed(0)} MB at ${(megabytes / seconds).toFixed(0)} MB/s`)
  await cluster.repairAfter(PATIENCE_MS)
  cluster.start(machine)
  await deployment.atRest()
}

async function addGroup(bench: Bench): Promise<void> {
  const { deployment } = bench
  await deployment.shardctl('group', 'add', '3')
  await deployment.until('group 3 has joined', async () => (await deployment.shareOf([3])) > 0)
  await bench.measure('new group', async () => {
    await deployment.caughtUp()
    return deployment.shareOf([3])
  })
}

function measureCommand(bench: Bench, name: string, share: number, args: readonly string[]) {
  return bench.measure(name, async () => {
    await bench.deployment.shardctl(...args)
    await bench.deployment.caughtUp()
    return share
  })
}

function backUp(bench: Bench): Promise<unknown> {
  return measureCommand(bench, 'backup', 1, ['backup', bench.options.backupFile])
}

/** A cluster serves no client until it is restored. */
async function restore(bench: Bench): Promise<void> {
  await bench.deploy()
  await measureCommand(bench, 'restore', 1, ['restore', bench.options.backupFile])
  await bench.startClient()
  await bench.expectKeys(bench.options.data.keys)
}

async function deleteAll(bench: Bench): Promise<void> {
  bench.hasAllData = false
  await measureCommand(bench, 'delete', 1, ['del', '--prefix', PREFIX, '--yes'])
  await bench.expectKeys(0)
}

async function reclaim(bench: Bench): Promise<void> {
  const { deployment } = bench
  const replicas = await deployment.replicas()
  await bench.measure('free space returned', async () => {
    await deployment.shardctl('balancer', 'on')
    await deployment.until('the stores have shrunk', async () => {
      const sizes = await deployment.metric(replicas, 'shardglass_store_bytes')
      const free = await deployment.metric(replicas, 'shardglass_store_reclaimable_bytes')
      return Math.max(...sizes, ...free) < EMPTY_STORE_BYTES_MAX
    })
    return 1
  })
  await deployment.shardctl('balancer', 'off')
}

async function restoreTenth(bench: Bench): Promise<void> {
  const { backupFile, data } = bench.options
  const wanted = bench.hasAllData ? data.keys : data.keys / 10
  bench.hasAllData = false
  await bench.deployment.shardctl('del', '--prefix', TENTH_PREFIX, '--yes')
  const args = ['restore', backupFile, '--prefix', TENTH_PREFIX, '--yes']
  await measureCommand(bench, 'live restore of a tenth', 0.1, args)
  await bench.expectKeys(wanted)
}
