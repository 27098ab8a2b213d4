// The systems of a comparison: started when a row needs them, stopped when the next one does not, so
// that nothing idle runs beside what is measured but the other side of the pair.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { STORE_FLUSH_MS } from '../../../server/base/limits.ts'
import { pause } from '../chaos/command.ts'
import { Deployed } from './deployed.ts'
import { drive } from './drive.ts'
import { startBareHono, startBareLog, startEtcd, startRedis } from './peers.ts'
import { FILLED_KEYS, FILLED_VALUE_BYTES, type SystemName } from './rows.ts'
import { Shardglass, type ShardglassPlan } from './shardglass.ts'
import type { System } from './system.ts'

const SHARDS = 64
const FILL_SECONDS_MAX = 3_600
/** Exit code, as shells have it for Ctrl-C. */
export const INTERRUPTED = 130

export class Bench {
  readonly folder: string
  isClosed = false
  private readonly filledKeys: number
  private readonly otherRoot: string | null
  private readonly running = new Map<SystemName, System>()
  private starting = Promise.resolve()
  private readonly stops: Promise<unknown>[] = []

  /** `otherRoot`: a built checkout, for `shardglass-other`. */
  constructor(parent = tmpdir(), filledKeys = FILLED_KEYS, otherRoot: string | null = null) {
    this.filledKeys = filledKeys
    this.otherRoot = otherRoot
    this.folder = mkdtempSync(join(parent, 'shardglass-compare-'))
  }

  /** The systems of these names run when it resolves, and no others. */
  async have(names: readonly SystemName[]): Promise<void> {
    for (const [name, system] of this.running) {
      if (names.includes(name)) continue
      this.running.delete(name)
      const stop = system.stop()
      this.stops.push(stop)
      await stop
    }
    for (const name of names) {
      if (!this.running.has(name)) await this.run(name, () => this.start(name))
    }
  }

  system(name: SystemName): System {
    const system = this.running.get(name)
    if (system === undefined) throw new Error(`${name} does not run`)
    return system
  }

  /** Ctrl-C leaves neither a process nor a folder. */
  closeOnSignals(): void {
    const end = (): void => {
      // Told twice by npm, which passes on what came to all: the second must not end it half closed.
      if (!this.isClosed) void this.close().finally(() => process.exit(INTERRUPTED))
    }
    process.on('SIGINT', end).on('SIGTERM', end)
  }

  async close(): Promise<void> {
    this.isClosed = true
    await this.starting.catch(() => undefined) // told to whoever wanted it
    await this.have([])
    // Ctrl-C closes it while others stop systems, which write to the folder until they have ended.
    await Promise.allSettled(this.stops)
    rmSync(this.folder, { recursive: true, force: true })
  }

  private async run<One extends System>(name: SystemName, start: () => Promise<One>): Promise<One> {
    if (this.isClosed) throw new Error('the comparison is over')
    const started = start()
    this.starting = started.then(system => void this.running.set(name, system))
    await this.starting
    return started
  }

  private start(name: SystemName): Promise<System> {
    const other = this.otherRoot === null ? {} : { root: this.otherRoot }
    switch (name) {
      case 'etcd':
        return startEtcd(this.folder)
      case 'etcd-tls':
        return startEtcd(this.folder, { hasTls: true })
      case 'deployed':
        return Deployed.start({ groups: 1 })
      case 'deployed-other':
        return Deployed.start({ ...other, groups: 1 })
      case 'deployed-2':
        return Deployed.start()
      case 'deployed-2-other':
        return Deployed.start(other)
      case 'deployed-8':
        return Deployed.start({ groups: 8 })
      case 'deployed-8-other':
        return Deployed.start({ ...other, groups: 8 })
      case 'keyspace':
        return Deployed.startKeyspace()
      case 'keyspace-other':
        return Deployed.startKeyspace(other)
      case 'redis':
        return startRedis(this.folder)
      case 'bare':
        return startBareHono(this.folder)
      case 'bare-log':
        return startBareLog(this.folder)
      case 'shardglass-5':
        return this.shardglass({ replicas: 5 })
      case 'shardglass-split':
        return this.shardglass({ groups: 2 })
      case 'shardglass-filled':
        return this.filled()
      case 'shardglass-other':
        return this.shardglass(other)
      case 'shardglass-split-other':
        return this.shardglass({ ...other, groups: 2 })
      default:
        return this.shardglass({})
    }
  }

  /** With many keys, put in order by large batches, and given the time to get to the disk. */
  private async filled(): Promise<System> {
    const system = await this.shardglass({})
    const batches = { target: 'shardglass', op: 'put', clients: 4, batch: 1_000 } as const
    const keys = {
      keys: this.filledKeys,
      count: this.filledKeys,
      distribution: 'sequential',
    } as const
    const load = { ...batches, ...keys, valueBytes: FILLED_VALUE_BYTES }
    await drive(system, load, { seconds: FILL_SECONDS_MAX, generator: 'load' })
    await pause(STORE_FLUSH_MS * 2)
    return system
  }

  private shardglass(plan: Partial<ShardglassPlan>): Promise<Shardglass> {
    const { folder } = this
    return Shardglass.start({ folder, replicas: 3, shards: SHARDS, env: {}, ...plan })
  }
}
