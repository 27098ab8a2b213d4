// Tells the shardmasters about finished backups, for the alert on their age. A report that fails does not fail the
// backup, and a slow one does not delay the next cut.

import { durationOf } from '../../server/base/duration.ts'
import { AdminCalls, jsonPost } from '../restore/admin-calls.ts'
import { type Session, sayFailure, UsageError } from './session.ts'

export class BackupReporter {
  private readonly session: Session
  private readonly alertAfterMs: number
  private readonly calls: AdminCalls
  private pending: Promise<void> | null = null
  private isFailing = false

  /** `alertAfter`: as given to `--alert-after`. */
  constructor(session: Session, alertAfter: string) {
    const ms = Math.round((durationOf(alertAfter) ?? 0) / 1000)
    if (alertAfter !== 'never' && !(ms > 0 && Number.isSafeInteger(ms))) {
      throw new UsageError(
        `--alert-after must be never, or a duration such as 8d, not "${alertAfter}"`,
      )
    }
    this.session = session
    this.calls = new AdminCalls(session)
    this.alertAfterMs = ms
  }

  report(): void {
    this.pending ??= this.send()
  }

  /** Waits for the report in flight, if any. */
  async close(): Promise<void> {
    await this.pending
    await this.calls.close()
  }

  private async send(): Promise<void> {
    const { shardmasters, isJson } = this.session
    try {
      const { 0: urls = [] } = await shardmasters.members()
      await this.calls.post(urls, () =>
        jsonPost('/v1/last-backup', { alertAfterMs: this.alertAfterMs }),
      )
      this.isFailing = false
    } catch (error) {
      const cause = error instanceof Error ? error.message : String(error)
      const detail = `the backup is complete, but the cluster has not recorded it: ${cause}`
      if (!this.isFailing) sayFailure({ code: 'not-recorded', detail, outcome: 'unknown' }, isJson)
      this.isFailing = true
    }
    this.pending = null
  }
}
