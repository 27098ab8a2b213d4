// `shardctl backup --follow` beside a run, frozen and killed now and then, and a client that writes and touches keys
// with TTLs. Every file that it leaves must be whole, and one read of all keys (history/backups.ts).
//
// The last backup is taken after the faults, so a count of 1 means that none succeeded during them.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { ShardctlProcess } from '../../support/cluster/shardctl-process.ts'
import { cutsInFiles, cutsInFolder } from '../history/backup-files.ts'
import { type BackupRead, findBackupAnomaly, LEASE, LEASE_UNIT_MS } from '../history/backups.ts'
import { expiryOf, type Operation } from '../history/history.ts'
import { Random } from '../history/random.ts'
import type { TransactionRecord } from '../history/transactions.ts'
import { ACCOUNTS } from './accounts.ts'
import { ChaosViolation } from './arena.ts'
import type { ChaosCluster } from './cluster.ts'
import { pause } from './command.ts'

const LEASES = ['lease-0', 'lease-1', 'lease-2']
const SHORT_TTL_MS = 500
/** A cut's time and this process's reading of the wall clock are both rounded. */
const ROUNDING_MS = 2
const OK = { type: 'ok', value: '', version: 0 } as const

export class Backups {
  readonly taken: BackupRead[] = []
  private readonly cluster: ChaosCluster
  private readonly random: Random
  private readonly folder = mkdtempSync(join(tmpdir(), 'chaos-backups-'))
  private readonly history: Operation[] = []
  private readonly shortLived: string[] = []
  /** Wall clock minus the clock of the histories. */
  private readonly offsets = [Date.now() - performance.now()]

  constructor(cluster: ChaosCluster, seed: number) {
    this.cluster = cluster
    this.random = new Random(seed, 'backups')
  }

  async run(isOver: () => boolean): Promise<void> {
    await Promise.all([this.follow(isOver), this.writeTtls(isOver)])
  }

  /** Takes a last backup, of the healed cluster, and reads all of them. */
  async finish(): Promise<void> {
    try {
      await this.readShortLived()
      const file = join(this.folder, 'last')
      const last = this.start([file, '--timeout', '30'])
      if ((await last.code) !== 0) throw new ChaosViolation(`the last backup failed: ${last.err}`)
      this.offsets.push(Date.now() - performance.now())
      const cuts = [...(await cutsInFolder(this.folder)), ...(await cutsInFiles([file]))]
      for (const { path, at, contents } of cuts) {
        const calledAt = at - Math.max(...this.offsets) - ROUNDING_MS
        const returnedAt = at - Math.min(...this.offsets) + ROUNDING_MS
        this.taken.push({ client: `backup ${basename(path)}`, calledAt, returnedAt, contents })
      }
    } finally {
      rmSync(this.folder, { recursive: true })
    }
  }

  findAnomaly(
    others: readonly Operation[],
    transactions: readonly TransactionRecord[],
  ): string | null {
    const operations = [...others, ...this.history]
    const accounts = { keys: ACCOUNTS, sum: 0 }
    return findBackupAnomaly(this.taken, { operations, transactions, accounts })
  }

  private start(args: readonly string[]): ShardctlProcess {
    const { cluster } = this
    const env = { SHARDGLASS_TOKEN: cluster.token, SHARDGLASS_SHARDMASTERS: cluster.urls(0).join() }
    return new ShardctlProcess(['backup', ...args], env)
  }

  private async follow(isOver: () => boolean): Promise<void> {
    const { random } = this
    while (!isOver()) {
      const backup = this.start(['--follow', this.folder, '--every', '200ms', '--full-every', '4s'])
      const { child } = backup
      const isRunning = () => !isOver() && child.exitCode === null
      // On a slow machine it would otherwise never live to make a cut.
      while (isRunning() && backup.out === '') await pause(100)
      for (let turns = random.between(6, 16); turns > 0 && isRunning(); turns--) {
        await pause(random.between(500, 1_500))
        child.kill('SIGSTOP')
        await pause(random.between(0, 400))
        child.kill('SIGCONT')
      }
      const code = await backup.kill('SIGKILL')
      // Only before its first cut may it give up on a broken cluster.
      if (code !== null && (code !== 3 || backup.out !== '')) {
        throw new ChaosViolation(`backup --follow ended with ${code}: ${backup.err}`)
      }
    }
  }

  private async writeTtls(isOver: () => boolean): Promise<void> {
    const clerk = this.cluster.clerk(2_000)
    for (let turn = 1; !isOver(); turn++) {
      const key = this.random.pick(LEASES)
      const ttlMs = turn * LEASE_UNIT_MS
      await this.record(key, String(turn), async () => {
        if (!(await clerk.touch(key, ttlMs))) await clerk.put(key, LEASE, { ttlMs })
      })
      if (turn % 5 === 0) {
        const short = `short-lived-${turn}`
        const put = await this.record(short, 'x', () =>
          clerk.put(short, 'x', { ttlMs: SHORT_TTL_MS }),
        )
        this.history.push(expiryOf(put, SHORT_TTL_MS / 2))
        this.shortLived.push(short)
      }
      await pause(this.random.between(0, 200))
    }
  }

  /** What clients have seen expire, the last backup must not have. */
  private async readShortLived(): Promise<void> {
    const clerk = this.cluster.clerk(30_000)
    for (const key of this.shortLived) {
      const get = {
        client: 'ttls',
        key,
        action: { op: 'get' },
        calledAt: performance.now(),
      } as const
      if ((await clerk.get(key)) !== null) continue
      this.history.push({ ...get, returnedAt: performance.now(), outcome: { type: 'noSuchKey' } })
    }
  }

  private async record(
    key: string,
    value: string,
    write: () => Promise<unknown>,
  ): Promise<Operation> {
    const calledAt = performance.now()
    const end = await write().then(
      () => ({ outcome: OK, returnedAt: performance.now() }),
      error => {
        if (!(error instanceof ShardglassError)) throw error
        return { outcome: null, returnedAt: Number.POSITIVE_INFINITY }
      },
    )
    const action = { op: 'put', value, condition: { type: 'none' } } as const
    const operation = { client: 'ttls', key, action, calledAt, ...end }
    this.history.push(operation)
    return operation
  }
}
