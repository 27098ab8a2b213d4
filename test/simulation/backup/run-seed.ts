// An ordinary run with two backup processes in it. One follows the cluster from beginning to end; the other takes full
// backups and is often killed. Both stall now and then. Every cut must fit what the clients saw.

import { CaptureError } from '../../../ops/procedures/backup/capture/port.ts'
import type { BackupRequest } from '../../../server/shardkv/backup/protocol.ts'
import { type BackupRead, findBackupAnomaly } from '../../lab/history/backups.ts'
import { Random } from '../../support/random.ts'
import { AsyncWorld } from '../async-world.ts'
import { ACCOUNTS, SUM } from '../bank.ts'
import { contendedKeys } from '../contenders.ts'
import type { RunOptions } from '../options.ts'
import { Run, type RunResult, resultOf, violationOf } from '../run-seed.ts'
import { Violation } from '../world.ts'
import { renewLeases } from './leases.ts'
import { BackupProcess } from './process.ts'
import { Racer } from './racer.ts'

class Killed extends Error {}

export async function runBackupSeed(
  drawn: RunOptions,
  trace?: (line: string) => void,
): Promise<RunResult> {
  const startedAt = process.cpuUsage()
  const random = new Random(drawn.seed, 'backup options')
  const options = {
    ...drawn,
    reconfigureEvery: random.pick([400_000, 1_000_000]),
    // A lost message fails a cut; real requests go over TCP.
    weather: { ...drawn.weather, loss: drawn.weather.loss / 3, late: drawn.weather.late / 3 },
    shardkv: { ...drawn.shardkv, ...(random.chance(0.25) && { journalBytes: 2_000 }) },
  }
  const run = new Run(options)
  run.cluster.world.trace = trace ?? null
  const violation = await new Backups(run, options).play().then(() => null, violationOf)
  return resultOf(run, violation, startedAt)
}

class Backups {
  private readonly run: Run
  private readonly options: RunOptions
  private readonly tasks: AsyncWorld
  private readonly random: Random
  private readonly place: number
  private readonly racer: Racer
  private readonly taken: BackupRead[] = []
  private processes = 0
  private isHealed = false

  constructor(run: Run, options: RunOptions) {
    this.run = run
    this.options = options
    this.tasks = new AsyncWorld(run.cluster.world)
    this.random = new Random(options.seed, 'backups')
    this.place = run.cluster.newPlace()
    this.racer = new Racer(run.cluster.world, this.random, run.newClerk('racer', []))
  }

  async play(): Promise<void> {
    const { run, tasks } = this
    const { world } = run.cluster
    const { seed, chaosUntil } = this.options
    const leases = renewLeases(
      world,
      new Random(seed, 'leases'),
      run.newClerk('leases', []),
      chaosUntil,
    )
    run.hasLongTtls = true
    run.begin()
    const { pollEvery } = world
    world.pollEvery = 0
    const backups = Promise.all([this.follow(), this.takeFullBackups()])
    await tasks.run(Promise.race([backups, tasks.sleep((chaosUntil - world.now) / 1000)]))
    world.count('backup: cuts during faults', this.taken.length)
    // Meanwhile both processes are suspended, wherever they are.
    world.pollEvery = pollEvery
    run.end()
    world.pollEvery = 0
    this.isHealed = true
    await tasks.run(backups)
    const anomaly = findBackupAnomaly(this.taken, {
      operations: [...run.history, ...leases],
      transactions: [...run.transactions, ...this.racer.history],
      accounts: { keys: ACCOUNTS, sum: SUM },
    })
    if (anomaly !== null) throw new Violation(`I9: a backup is of no instant: ${anomaly}`)
    for (const { contents } of this.taken) {
      const counts = contendedKeys(this.options.shardCount).map(
        key => contents.get(key)?.value ?? '0',
      )
      if (new Set(counts).size > 1)
        throw new Violation(`I14: a backup has unequal counters: ${counts}`)
    }
    world.count('backup: cuts checked', this.taken.length)
  }

  private async follow(): Promise<void> {
    const backup = this.start(0)
    while (await this.cut(backup)) await backup.capture.follow(this.random.between(1, 300))
    for (const [name, count] of Object.entries(backup.capture.counts)) {
      this.run.cluster.world.count(`backup: ${name}`, count)
    }
  }

  private async takeFullBackups(): Promise<void> {
    do await this.tasks.sleep(this.random.between(1, 1_500))
    while (await this.cut(this.start(0.02)))
  }

  /** False after the cut that began in the healed cluster, which must succeed. */
  private async cut(backup: BackupProcess): Promise<boolean> {
    const isLast = this.isHealed
    try {
      this.taken.push(await backup.cut())
    } catch (error) {
      if (!(error instanceof CaptureError || error instanceof Killed)) throw error
      if (isLast) throw new Violation(`I12: a healed cluster is backed up: ${error.message}`)
      this.run.cluster.world.count(error instanceof Killed ? 'backup: killed' : 'backup: gave up')
    }
    return !isLast
  }

  private start(killChance: number): BackupProcess {
    const { tasks, place, random } = this
    let isKilled = false
    const before = async ({ step }: BackupRequest): Promise<void> => {
      isKilled ||= !this.isHealed && random.chance(killChance)
      if (isKilled) throw new Killed()
      if (step.op === 'fence') await tasks.sleep(this.racer.onFence(step.cut))
      const isStalled = !this.isHealed && random.chance('cut' in step ? 0.05 : 0.01)
      if (isStalled) await tasks.sleep(random.between(1, 600))
    }
    const name = `backup${++this.processes}`
    // At the low rate a page has one or two keys.
    const scanBytesPerSecond = random.pick([500, 1e9, 1e9])
    return new BackupProcess({
      cluster: this.run.cluster,
      tasks,
      place,
      name,
      before,
      scanBytesPerSecond,
    })
  }
}
