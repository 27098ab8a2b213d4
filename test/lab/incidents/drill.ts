// One incident from beginning to end: a healthy cluster, the fault, its diagnosis by the overview and by
// `shardctl health`, the repair, and what a dashboard that nobody visited remembers after a crash.

import type { Verdict } from '../../../ops/health/verdict.ts'
import { causesOf } from '../../support/observe/findings.ts'
import { pause } from '../chaos/command.ts'
import type { Fault, Incident } from './incidents.ts'
import type { Site } from './site.ts'

const POLL_MS = 1_000

export type DrillOptions = {
  /** For each step. */
  readonly timeoutMs: number
  readonly say: (text: string) => void
  /** Awaited between the diagnosis and the repair. */
  readonly hold: () => Promise<void>
}

/** Seconds until each named the cause, and from the repair until all was well. */
export type Timings = Readonly<Record<'overview' | 'health' | 'cleared', number>>

/** Throws, with what it last saw, if a step does not come true in time. */
export async function drill(
  site: Site,
  incident: Incident,
  options: DrillOptions,
): Promise<Timings> {
  const steps = new Steps(site, incident, options)
  await steps.healthy('before the incident')
  const fault = await incident.cause(site)
  const diagnosis = steps.diagnose(fault)
  await diagnosis.catch(() => undefined)
  await options.hold()
  await fault.repair()
  const { overview, health } = await diagnosis
  const cleared = await steps.healthy('after the repair')
  await steps.remembered(fault)
  return { overview, health, cleared }
}

class Steps {
  private readonly site: Site
  private readonly incident: Incident
  private readonly options: DrillOptions

  constructor(site: Site, incident: Incident, options: DrillOptions) {
    this.site = site
    this.incident = incident
    this.options = options
  }

  async healthy(when: string): Promise<number> {
    const { seconds, seen } = await this.poll(
      `all is well ${when}`,
      async () => {
        const verdict = await this.verdict()
        return causesOf(verdict).length === 0 ? this.site.healthVerdict() : verdict
      },
      verdict => causesOf(verdict).length === 0,
    )
    this.options.say(`${seen.status} ${when}, in ${seconds.toFixed(1)} s: ${seen.headline}`)
    return seconds
  }

  async diagnose(fault: Fault) {
    const results = [this.overview(fault), this.health(fault), this.logged('finding')]
    await Promise.allSettled(results)
    const [overview, health] = await Promise.all(results)
    return { overview, health }
  }

  async remembered(fault: Fault): Promise<void> {
    const { unattended } = this.site
    await this.logged('resolved')
    await unattended.start()
    const findings = await unattended.recordedFindings()
    const found = findings.find(event => event.endedAt > event.at && this.isCause(event, fault))
    if (found === undefined || !(await unattended.text('/timeline')).includes(found.text)) {
      throw new Error(`the timeline lacks the incident: ${JSON.stringify(findings, null, 2)}`)
    }
    const lines = findings.map(({ at, endedAt, text }) => {
      const lasted = endedAt ? `for ${Math.round((endedAt - at) / 1000)} s` : 'open'
      return `${new Date(at).toISOString().slice(11, 19)} ${lasted}: ${text}`
    })
    this.show('timeline of a dashboard that nobody visited, after kill -9', lines.join('\n'))
  }

  private async overview(fault: Fault): Promise<number> {
    const { seconds, seen } = await this.poll(
      'the overview names the cause',
      async () => ({
        verdict: await this.verdict(),
        line: await this.site.watched.text('/overview', 'verdict'),
      }),
      ({ verdict, line }) =>
        this.isDiagnosis(verdict, fault) &&
        fault.subject.test(line) &&
        this.incident.remedy.test(line),
    )
    this.show(`overview, after ${seconds.toFixed(1)} s`, seen.line)
    return seconds
  }

  private async health(fault: Fault): Promise<number> {
    const { seconds } = await this.poll(
      'shardctl health --json names the cause',
      () => this.site.healthVerdict(),
      verdict => this.isDiagnosis(verdict, fault),
    )
    const { seen } = await this.poll(
      'shardctl health begins with the cause',
      () => this.site.health(),
      ({ code, text }) =>
        code !== 0 && fault.subject.test(text.split('\n')[0]) && this.incident.remedy.test(text),
    )
    this.show(`shardctl health, after ${seconds.toFixed(1)} s, exit code ${seen.code}`, seen.text)
    return seconds
  }

  /** Its log is the only way to follow that dashboard without visiting it. */
  private logged(change: 'finding' | 'resolved') {
    const parts = [` ${change}: `, `condition=${this.incident.condition}`]
    return this.poll(
      `the unattended dashboard logs "${change}"`,
      async () => this.site.unattended.child.output.split('\n'),
      lines => lines.some(line => parts.every(part => line.includes(part))),
    )
  }

  private async verdict(): Promise<Verdict> {
    return (await this.site.watched.json('/overview.json')).verdict
  }

  /** One fault makes one finding: whatever else it brings about is folded under that. */
  private isDiagnosis({ findings }: Verdict, fault: Fault): boolean {
    const { symptom, gap } = this.incident
    const causes = causesOf({ findings }).filter(({ condition }) => condition !== gap)
    if (causes.length !== 1 || !this.isCause(findings[0], fault)) return false
    return !symptom || findings[0].symptoms.some(({ condition }) => condition === symptom)
  }

  private isCause({ condition, text, action }, { subject }: Fault): boolean {
    const { incident } = this
    return condition === incident.condition && subject.test(text) && incident.remedy.test(action)
  }

  private async poll<Seen>(
    what: string,
    look: () => Promise<Seen>,
    isMet: (seen: Seen) => boolean,
  ) {
    const startedAt = performance.now()
    for (;;) {
      const seen = await look()
      const ms = performance.now() - startedAt
      if (isMet(seen)) return { seen, seconds: ms / 1000 }
      if (ms > this.options.timeoutMs) {
        throw new Error(`not in ${Math.round(ms / 1000)} s: ${what}\n${JSON.stringify(seen)}`)
      }
      await pause(POLL_MS)
    }
  }

  private show(title: string, text: string): void {
    this.options.say(`${title}:\n${text.replace(/^/gm, '    ')}`)
  }
}
