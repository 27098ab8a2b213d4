// The audit checks the cluster's safety invariants against the evidence in its spans (evidence.ts),
// and reports violations and how much it has checked. This class has no clock and no I/O, so the
// archive and the simulation run the same code. A violation needs proof; missing evidence only
// counts as unseen.

import * as z from 'zod'
import { unreachable } from '../../../server/base/assert.ts'
import { AUDIT_CHECKS } from '../../../server/telemetry/otlp/span-model.ts'
import { Configurations, savedConfigurations } from './configurations.ts'
import { Coverage, savedCoverage } from './coverage.ts'
import type { Evidence, EvidenceOf } from './evidence.ts'
import { checksumMismatch, minorityDecision, stateMismatch } from './mismatches.ts'
import { Ownership } from './ownership.ts'
import { RecentMap } from './recent-map.ts'
import { type AuditReport, type Check, checkName, type Violation } from './report.ts'
import { type Occurrence, savedViolations, Violations } from './violations.ts'

/** How many span ids and handoffs are remembered, to recognize a batch that is sent again. */
const RECENT_MAX = 16_384

export const savedAudit = z.object({
  format: z.literal(1),
  since: z.number(),
  checked: z.record(checkName, z.number()),
  uncheckedHandoffs: z.number(),
  coverage: savedCoverage,
  configurations: savedConfigurations,
  violations: savedViolations,
})

export type SavedAudit = z.infer<typeof savedAudit>

export class Auditor {
  readonly violations: Violations
  private readonly coverage: Coverage
  private readonly configurations: Configurations
  private readonly ownership: Ownership
  /** When the audit began, in ms since 1970. */
  private readonly since: number
  private readonly checked: Record<Check, number>
  private readonly spanIds = new RecentMap<string, true>(RECENT_MAX)
  /** Handoff → whether its checksum has arrived. */
  private readonly handoffs = new RecentMap<string, boolean>(RECENT_MAX)
  private uncheckedHandoffs: number
  /** The id of this process run. It is part of the logical time that nodes get (see `stamp`). */
  private readonly run: string
  /** The logical clock: the number of batches observed in this run. */
  private clock = 0
  /** The occurrences of violations found in the current batch. */
  private readonly raised: Occurrence[] = []

  /**
   * `run` must be unique to this process run, so that stamps of an earlier run, whose logical clock
   * was a different one, can be ignored.
   */
  constructor(run: string, nowMs: number, saved?: SavedAudit) {
    const raise = (occurrence: Occurrence): void => void this.raised.push(occurrence)
    this.run = run
    this.since = saved?.since ?? nowMs
    this.checked = saved?.checked ?? {
      quorum: 0,
      ownership: 0,
      configuration: 0,
      state: 0,
      handoff: 0,
    }
    this.uncheckedHandoffs = saved?.uncheckedHandoffs ?? 0
    this.violations = new Violations(saved?.violations)
    this.coverage = new Coverage(saved?.coverage)
    this.configurations = new Configurations(raise, saved?.configurations)
    this.ownership = new Ownership(raise, report => this.configurations.clusterOf(report))
  }

  /**
   * The current logical time, which the archive returns to exporting nodes. A report that echoes a
   * stamp was made after all evidence observed up to that stamp.
   */
  get stamp(): string {
    return `${this.run}:${this.clock}`
  }

  /** Checks a batch of evidence, and returns the new violations. */
  observe(batch: readonly Evidence[], nowMs: number): readonly Violation[] {
    this.clock += 1
    for (const evidence of batch) {
      if (evidence.type === 'decisions') {
        this.checked.quorum += this.coverage.onDecisions(evidence, nowMs)
      } else if (!this.spanIds.has(evidence.spanId)) {
        this.spanIds.set(evidence.spanId, true)
        this.onClaim(evidence, nowMs)
      }
    }
    return this.raised.splice(0).flatMap(one => this.violations.add(one, nowMs) ?? [])
  }

  report(nowMs: number): AuditReport {
    const { violations, since } = this
    const logs = this.coverage.report()
    const unseen: Record<Check, number> = {
      quorum: logs.reduce((sum, log) => sum + log.missing + log.unverifiable, 0),
      ownership: this.ownership.countUnseen(nowMs),
      configuration: this.configurations.countUnseen(),
      state: logs.filter(({ comparedAt }) => comparedAt === null).length,
      handoff: this.uncheckedHandoffs,
    }
    const checks = AUDIT_CHECKS.map(check => {
      const open = violations.countOpen(check)
      return { check, checked: this.checked[check], unseen: unseen[check], open }
    })
    const found = { violations: violations.report(), omitted: violations.state.omitted }
    return { since, at: nowMs, checks, ...found, logs, problem: null }
  }

  /**
   * Returns the state to persist, which omits the ownership check. The result shares objects with
   * the live state, so serialize it at once.
   */
  save(): SavedAudit {
    const { since, checked, uncheckedHandoffs } = this
    return {
      format: 1,
      ...{ since, checked, uncheckedHandoffs },
      coverage: this.coverage.save(),
      configurations: this.configurations.save(),
      violations: this.violations.state,
    }
  }

  private onClaim(claim: Exclude<Evidence, { type: 'decisions' }>, nowMs: number): void {
    switch (claim.type) {
      case 'minority':
        return void this.raised.push(minorityDecision(claim))
      case 'configuration':
        return this.onConfiguration(claim)
      case 'ownership':
        return this.onReport(claim, nowMs)
      case 'comparison':
        return this.onComparison(claim, nowMs)
      case 'checksum':
        return this.onChecksum(claim)
      case 'handoff':
        return this.onHandoff(claim)
      default:
        return unreachable(claim)
    }
  }

  private onConfiguration(claim: EvidenceOf<'configuration' | 'ownership'>): void {
    if (this.configurations.onClaim(claim)) this.checked.configuration += 1
  }

  private onReport(report: EvidenceOf<'ownership'>, nowMs: number): void {
    this.onConfiguration(report)
    this.coverage.onReport(report, nowMs)
    const [run, time] = report.stamp.split(':')
    const until = run === this.run && Number(time) < this.clock ? Number(time) : 0
    this.ownership.onReport(report, { arrival: this.clock, until, nowMs })
    if (until > 0 && report.kept !== '') this.checked.ownership += 1
  }

  private onComparison(claim: EvidenceOf<'comparison'>, nowMs: number): void {
    this.checked.state += claim.comparisons
    this.coverage.onComparison(claim, nowMs)
    if (claim.outcome === 'differs') this.raised.push(stateMismatch(claim))
  }

  private onChecksum(claim: EvidenceOf<'checksum'>): void {
    if (this.handoffs.get(handoffName(claim)) === false) this.uncheckedHandoffs -= 1
    this.handoffs.set(handoffName(claim), true)
    this.checked.handoff += 1
    if (claim.sourceChecksum !== claim.destinationChecksum)
      this.raised.push(checksumMismatch(claim))
  }

  private onHandoff(claim: EvidenceOf<'handoff'>): void {
    if (this.handoffs.has(handoffName(claim))) return
    this.handoffs.set(handoffName(claim), false)
    this.uncheckedHandoffs += 1
  }
}

function handoffName({ gid, config, shard }: EvidenceOf<'checksum' | 'handoff'>): string {
  return `${gid}/${config}/${shard}`
}
