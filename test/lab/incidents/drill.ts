// One incident from beginning to end: a healthy cluster, the fault, its diagnosis by the overview and by
// `shardctl health`, the repair, and what the timeline remembers.
//
// An incident passes if:
// - there is no finding before the fault, or after its repair unless it `lingers`;
// - the overview and `shardctl health` begin with the cause and its remedy, with all symptoms
//   folded under it. The lab allows 30 s for that, and test/cluster/incidents/ has no such bound;
// - `shardctl health` exits with 0 exactly when it has no finding;
// - the timeline has the incident.
//
// Findings about CPU starvation and p99 latency may be true of the test machine. They are
// tolerated, but must not come before the cause.

import type { Verdict } from '../../../ops/monitoring/alerts/findings/verdict.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { causesOf } from '../../support/observe/findings.ts'
import { pause } from '../chaos/command.ts'
import type { Need } from '../chaos/faults.ts'
import { type Dashboard, type Pages, timelineText } from './dashboard.ts'

const POLL_MS = 1_000

/** A cluster as the person on call sees it. */
export type Stage = {
  readonly shardctlEnv: Readonly<Record<string, string>>
  readonly watched: Pages
  /** A second dashboard, which nobody visits until it has been killed and restarted. */
  readonly unattended?: Dashboard
  directions(): readonly string[]
  close(): Promise<void>
}

export type Fault = {
  /** What the finding's text must match: who or what is at fault. */
  readonly subject: RegExp
  /** A further check after the diagnosis. Resolves to what it saw, or rejects. */
  check?(): Promise<string>
  repair(): unknown
}

export type Incident<Cluster extends Stage = Stage, Layout = unknown> = {
  readonly summary: string
  /** Of the finding that must come first; null if all is well, and the headline is to name the subject. */
  readonly condition: string | null
  /** What its action must match. */
  readonly remedy: RegExp
  /** A condition that must appear folded under it. */
  readonly symptom?: string
  /** The condition of another fault, which must be the second finding. */
  readonly second?: string
  /** Missing data that may be reported after it. */
  readonly gap?: string
  readonly isCritical?: true
  /** The finding is meant to stay for minutes after the repair, so the drill does not wait. */
  readonly lingers?: true
  readonly needs?: readonly Need[]
  readonly layout?: Layout
  /** Resolves as soon as the incident is measurable. */
  cause(cluster: Cluster): Promise<Fault>
}

export type DrillOptions = {
  /** For each step. */
  readonly timeoutMs: number
  /** Awaited between the diagnosis and the repair. */
  readonly hold: () => Promise<void>
}

/** Seconds until each named the cause, and from the repair until all was well. */
export type Timings = Partial<Record<'overview' | 'health' | 'cleared', number>>

/** Prints what it sees. A failed step does not keep the later ones from running. */
export class Drill {
  readonly timings: Timings = {}
  hasFailed = false
  private readonly stage: Stage
  private readonly options: DrillOptions

  constructor(stage: Stage, options: DrillOptions) {
    this.stage = stage
    this.options = options
  }

  async rehearse(incident: Incident): Promise<void> {
    const since = Date.now()
    const fault = await incident.cause(this.stage)
    await Promise.all([
      this.attempt(() => this.overview(incident, fault)),
      this.attempt(() => this.health(incident, fault)),
      this.attempt(() => this.logged(incident, 'finding')),
    ])
    if (fault.check) await this.attempt(async () => show('also', await fault.check()))
    await this.options.hold()
    await fault.repair()
    if (!incident.lingers) this.timings.cleared = await this.healthy('after the repair')
    if (incident.condition !== null) await this.remembered(incident, fault, since)
  }

  async attempt(step: () => Promise<unknown>): Promise<void> {
    try {
      await step()
    } catch (error) {
      this.hasFailed = true
      show('FAILED', error.message)
    }
  }

  /** Resolves to the seconds until neither the overview nor `shardctl health` had a finding. */
  async healthy(when: string): Promise<number> {
    const { seconds, seen } = await this.poll(
      `all is well ${when}`,
      async () => {
        const verdict = await this.verdict()
        return causesOf(verdict).length === 0 ? this.healthVerdict() : verdict
      },
      verdict => causesOf(verdict).length === 0,
      outline,
    )
    console.log(`${seen.status} ${when}, in ${seconds.toFixed(1)} s: ${seen.headline}`)
    return seconds
  }

  private async remembered(incident: Incident, fault: Fault, since: number): Promise<void> {
    const { watched, unattended } = this.stage
    await this.logged(incident, 'resolved')
    await unattended?.start()
    const pages = unattended ?? watched
    const title = unattended ? 'timeline of an unvisited dashboard, after kill -9' : 'timeline'
    const isRecord = event =>
      isCause(event, incident, fault) && (incident.lingers || event.endedAt > event.at)
    const { seen } = await this.poll(
      'the timeline has the incident',
      async () => ({ events: await pages.events(since), page: await pages.text('/timeline') }),
      ({ events, page }) =>
        this.hasFailed || events.some(event => isRecord(event) && page.includes(event.text)),
      ({ events }) => timelineText(events),
    )
    show(title, timelineText(seen.events))
  }

  private async overview(incident: Incident, fault: Fault): Promise<void> {
    const { seconds, seen } = await this.poll(
      'the overview names the cause',
      async () => ({
        verdict: await this.verdict(),
        line: await this.stage.watched.text('/overview', 'verdict'),
      }),
      ({ verdict, line }) =>
        isDiagnosis(verdict, incident, fault) &&
        fault.subject.test(line) &&
        incident.remedy.test(line),
      ({ verdict }) => outline(verdict),
    )
    show(`overview, after ${seconds.toFixed(1)} s`, seen.line)
    this.timings.overview = seconds
  }

  private async health(incident: Incident, fault: Fault): Promise<void> {
    const { seconds } = await this.poll(
      'shardctl health --json names the cause',
      () => this.healthVerdict(),
      verdict => isDiagnosis(verdict, incident, fault),
      outline,
    )
    const { seen } = await this.poll(
      'shardctl health begins with the cause',
      () => this.runHealth(),
      ({ code, text }) =>
        (code !== 0 || incident.condition === null) &&
        [fault.subject, incident.remedy].every(one => one.test(text.split('\n')[0])),
      ({ text }) => text,
    )
    show(`shardctl health, after ${seconds.toFixed(1)} s, exit code ${seen.code}`, seen.text)
    this.timings.health = seconds
  }

  /** Its log is the only way to follow the unattended dashboard without visiting it. */
  private async logged({ condition }: Incident, change: 'finding' | 'resolved'): Promise<void> {
    const { unattended } = this.stage
    if (unattended === undefined) return
    const parts = [` ${change}: `, `condition=${condition}`]
    await this.poll(
      `the unattended dashboard logs "${change}"`,
      async () => unattended.child.output,
      output => output.split('\n').some(line => parts.every(part => line.includes(part))),
      String,
    )
  }

  private async verdict(): Promise<Verdict> {
    return (await this.stage.watched.json('/overview.json')).verdict
  }

  private async runHealth(...flags: string[]): Promise<{ code: number | null; text: string }> {
    const { code, out, err } = await runShardctl(['health', ...flags], this.stage.shardctlEnv)
    if (out.length === 0) throw new Error(`shardctl health exited with ${code}: ${err}`)
    return { code, text: String(out).trimEnd() }
  }

  /** Throws unless the exit code is 0 exactly when there is no finding. */
  private async healthVerdict(): Promise<Verdict> {
    const { code, text } = await this.runHealth('--json')
    const verdict = JSON.parse(text)
    if ((code === 0) === (verdict.findings.length === 0)) return verdict
    throw new Error(`shardctl health exited with ${code}: ${text}`)
  }

  /** Throws, with what it last saw, if the condition does not come true in time. */
  private async poll<Seen>(
    what: string,
    look: () => Promise<Seen>,
    isMet: (seen: Seen) => boolean,
    describe: (seen: Seen) => string,
  ) {
    const startedAt = performance.now()
    for (;;) {
      const seen = await look()
      const ms = performance.now() - startedAt
      if (isMet(seen)) return { seen, seconds: ms / 1000 }
      if (ms > this.options.timeoutMs) {
        throw new Error(`not in ${Math.round(ms / 1000)} s: ${what}\n${describe(seen)}`)
      }
      await pause(POLL_MS)
    }
  }
}

export function show(title: string, text: string): void {
  console.log(`${title}:\n${text.trimEnd().replace(/^/gm, '    ')}`)
}

/** One fault makes one finding: whatever else it brings about is folded under that. */
function isDiagnosis({ findings, headline }: Verdict, incident: Incident, fault: Fault): boolean {
  const { condition, second, symptom, gap, isCritical } = incident
  const causes = causesOf({ findings }).flatMap(one => (one.condition === gap ? [] : one.condition))
  if (condition === null) return causes.length === 0 && fault.subject.test(headline)
  // An observer that could not list the cluster has reached no machine, and must say so first.
  if (causes.join() === 'MinorityView' && findings.some(one => one.condition === gap))
    return [condition, symptom].every(own =>
      findings[0].symptoms.some(one => one.condition === own),
    )
  if (causes.join() !== [condition, second ?? []].flat().join()) return false
  const [first] = findings
  if (!isCause(first, incident, fault) || (isCritical && first.level !== 'bad')) return false
  return !symptom || first.symptoms.some(one => one.condition === symptom)
}

function isCause({ condition, text, action }, incident: Incident, { subject }: Fault): boolean {
  return condition === incident.condition && subject.test(text) && incident.remedy.test(action)
}

function outline({ status, findings, notes }: Verdict): string {
  const lines = [...findings, ...notes].flatMap(({ level, condition, text, action, symptoms }) => [
    `${level} ${condition}: ${text} ${action}`,
    ...symptoms.map(symptom => `  ${symptom.condition}: ${symptom.text}`),
  ])
  return [status, ...lines].join('\n')
}
