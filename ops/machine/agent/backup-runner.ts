// Runs ops/start-backup.ts for the agent: as the scheduled backup on the machine that the controller
// has chosen, and briefly on every other, to find out whether it could take over. What that process
// says goes into the agent's report.
//
// Only current orders start a backup, since saved ones may predate a pause or a move. One that runs
// goes on while the shardmasters are silent.

import { REASON_LENGTH_MAX } from '../../../server/base/limits.ts'
import type {
  BackupPlan,
  BackupSchedule,
  BackupStanding,
} from '../../../server/shardmaster/fleet/backup-schedule.ts'
import type { Child } from './child.ts'
import { masked } from './recent-log.ts'

/** `check` only lists the bucket. */
export type BackupTask = { readonly mode: 'check' | 'run'; readonly schedule: BackupSchedule }
/** What the process answers its agent; null until it knows whether it reaches the bucket. */
export type BackupAnswer = Omit<BackupStanding, 'revision'>

export type BackupOrders = {
  /** Null if the machine is to leave the bucket alone. */
  readonly plan: BackupPlan | null
  readonly isHost: boolean
  readonly isConfirmed: boolean
}

type Process = Pick<Child, 'inquiry' | 'reload' | 'stop'>
/** `onExit` is called if the process ends without having been stopped. */
export type StartBackup = (task: BackupTask, onExit: () => void) => Process

/** The pause after a failure doubles from this. */
const RETRY_MS_MIN = 5_000
/** The longest pause: between checks, which cost a process each, and between starts of the backup. */
const PAUSE_MS_MAX = { check: 3_600_000, run: 60_000 } as const
const ANSWER_MS = 5_000
const CRASHED = "the backup's process has ended: see the machine's log"

export class BackupRunner {
  /** Null without a plan. */
  standing: BackupStanding | null = null
  private readonly start: StartBackup
  private readonly nowMs: () => number
  private task: BackupTask | null = null
  private process: Process | null = null
  /** In a row, by mode. A bucket that can be listed may still refuse writes. */
  private failures = { check: 0, run: 0 }
  private dueAt = 0
  private following: Promise<void> | null = null
  private isStopping = false

  constructor(start: StartBackup, nowMs = () => performance.now()) {
    this.start = start
    this.nowMs = nowMs
  }

  /** Call it after each report. A call during the previous one only waits for that. */
  follow(orders: BackupOrders): Promise<void> {
    this.following ??= this.step(orders).finally(() => {
      this.following = null
    })
    return this.following
  }

  /** An operator may have fixed a file, so the next attempt is made at once. */
  reload(): void {
    this.dueAt = 0
    if (this.standing?.state === 'running') this.process?.reload()
  }

  /** Resolves once the backup has made its last cut, or given that up. */
  async stop(): Promise<void> {
    this.isStopping = true
    await Promise.all([this.process?.stop(), this.following])
  }

  private async step({ plan, isHost, isConfirmed }: BackupOrders): Promise<void> {
    const task: BackupTask | null = plan && {
      mode: isHost ? 'run' : 'check',
      schedule: plan.schedule,
    }
    if (JSON.stringify(task) !== JSON.stringify(this.task)) await this.changeTo(task)
    if (plan === null || task === null) return
    if (plan.revision !== this.standing?.revision) this.begin(plan.revision)
    if (this.process !== null) return this.listen(this.process, task)
    if (!isConfirmed || this.isStopping || this.nowMs() < this.dueAt) return
    this.process = this.start(task, () => void this.fail(task, CRASHED))
  }

  private async changeTo(task: BackupTask | null): Promise<void> {
    await this.endProcess()
    this.task = task
    const { standing } = this
    if (task === null || standing === null) this.standing = null
    else if (standing.problem === undefined) this.note({ state: 'ready' })
    else this.note({ state: 'failed', problem: standing.problem })
    // A machine that has lost the backup for a failure must not offer itself again at once.
    const isBarred = task?.mode === 'check' && standing?.problem !== undefined
    this.dueAt = isBarred ? this.nowMs() + this.pauseMs('check', this.failures.run) : 0
  }

  /** A repeated command leaves a backup alone that is under way. */
  private begin(revision: number): void {
    const kept = this.process !== null && this.standing?.state !== 'failed' && this.standing
    this.standing = { ...(kept || { state: 'checking' }), revision }
    this.failures = { check: 0, run: 0 }
    this.dueAt = 0
  }

  private async listen(process: Process, task: BackupTask): Promise<void> {
    if (!process.inquiry?.isOffered) return
    const answer = (await process.inquiry.ask(ANSWER_MS)) as BackupAnswer | null
    if (answer === null || process !== this.process) return
    if (answer.state === 'failed') return this.fail(task, answer.problem ?? CRASHED)
    this.note(answer)
    if (answer.state === 'running') this.failures.run = 0
    if (answer.state !== 'ready') return
    this.failures.check = 0
    this.dueAt = this.nowMs() + PAUSE_MS_MAX.check
    await this.endProcess()
  }

  private async fail({ mode }: BackupTask, problem: string): Promise<void> {
    this.note({ state: 'failed', problem })
    this.dueAt = this.nowMs() + this.pauseMs(mode, this.failures[mode]++)
    await this.endProcess()
  }

  private pauseMs(mode: BackupTask['mode'], failures: number): number {
    return Math.min(PAUSE_MS_MAX[mode], RETRY_MS_MIN * 2 ** failures)
  }

  /** A monitor token may read the problem. */
  private note({ state, problem }: BackupAnswer): void {
    this.standing &&= {
      revision: this.standing.revision,
      state,
      ...(problem !== undefined && { problem: masked(problem).slice(0, REASON_LENGTH_MAX) }),
    }
  }

  private async endProcess(): Promise<void> {
    const { process } = this
    await process?.stop()
    if (this.process === process) this.process = null
  }
}
