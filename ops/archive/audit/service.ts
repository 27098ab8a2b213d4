// Runs the auditor in the archive's process, and keeps its results in the archive's directory.

import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { every } from '../../../server/process/aligned-timer.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import type { Log } from '../../../server/process/log.ts'
import { moveFile, replaceFile } from '../../../server/storage/atomic-file.ts'
import { Auditor, type SavedAudit, savedAudit } from './auditor.ts'
import type { Evidence } from './evidence.ts'
import type { AuditReport, Violation } from './report.ts'
import type { SavedViolation } from './violations.ts'

const FILE = 'audit.json'
const UNREADABLE = `${FILE}.unreadable`
/**
 * The interval between saves, and so how much of the counts a crash can lose. New violations and
 * acknowledgements are saved at once.
 */
const SAVE_MS = 10_000

export class AuditService {
  private readonly folder: string
  private readonly log: Log
  private readonly auditor: Auditor
  private readonly stopSaves: () => void
  private isDirty = false
  /** An unreadable file must be renamed before a save can replace it. */
  private isUnreadableInPlace = false
  private saveProblem: string | null = null

  constructor(folder: string, log: Log) {
    this.folder = folder
    this.log = log
    this.auditor = new Auditor(randomBytes(6).toString('hex'), Date.now(), this.load())
    this.stopSaves = every(SAVE_MS, () => this.save())
  }

  get stamp(): string {
    return this.auditor.stamp
  }

  observe(evidence: readonly Evidence[]): void {
    const found = this.auditor.observe(evidence, Date.now())
    this.isDirty = true
    for (const { id, check, summary } of found) {
      this.log('error', 'the audit found a violation', { id, check, summary })
    }
    if (found.length > 0) this.save()
  }

  get violations(): readonly SavedViolation[] {
    return this.auditor.violations.state.list
  }

  /** Takes over the violations of another archive. */
  adopt(violations: readonly SavedViolation[]): void {
    if (violations.filter(one => this.auditor.violations.adopt(one)).length === 0) return
    this.isDirty = true
    this.save()
  }

  acknowledge(id: number, by: string): Violation | null {
    const violation = this.auditor.violations.acknowledge(id, by, Date.now())
    if (violation === null) return null
    this.log('info', 'an audit violation was acknowledged', { id, by })
    this.isDirty = true
    this.save()
    return violation
  }

  report(): AuditReport {
    return { ...this.auditor.report(Date.now()), problem: this.saveProblem ?? this.loadProblem() }
  }

  close(): void {
    this.stopSaves()
    this.save()
  }

  /** Reads the saved results. An unreadable file is renamed, so that the archive still starts. */
  private load(): SavedAudit | undefined {
    const file = join(this.folder, FILE)
    if (!existsSync(file)) return undefined
    try {
      return savedAudit.parse(JSON.parse(readFileSync(file, 'utf8')))
    } catch {
      this.isUnreadableInPlace = true
      this.save()
      this.log('warn', 'the audit results are unreadable: starting anew', { keptAs: UNREADABLE })
      return undefined
    }
  }

  private loadProblem(): string | null {
    if (!existsSync(join(this.folder, UNREADABLE))) return null
    return `Earlier results were damaged or written by a newer release. Inspect and delete ${UNREADABLE} in the archive's directory.`
  }

  private save(): void {
    if (!this.isDirty && !this.isUnreadableInPlace) return
    try {
      if (this.isUnreadableInPlace) moveFile(join(this.folder, FILE), join(this.folder, UNREADABLE))
      this.isUnreadableInPlace = false
      if (this.isDirty) replaceFile(join(this.folder, FILE), JSON.stringify(this.auditor.save()))
      this.isDirty = false
      this.saveProblem = null
    } catch (error) {
      const reason = describe(error)
      if (this.saveProblem === null)
        this.log('warn', 'failed to save the audit results', { reason })
      this.saveProblem = `These results cannot be saved, and a restart would lose them: ${reason}`
    }
  }
}
