// Turns the conditions (alert rules that currently match; see conditions.ts) into findings: ranked
// causes, each with its symptoms.

import { groupsBy } from '../../../server/base/group-by.ts'
import { anchorOf } from '../alerts/alert.ts'
import { Evidence, type Observation } from '../alerts/findings/evidence.ts'
import { namesText } from '../alerts/findings/explanations.ts'
import { hostingMachineOf } from '../alerts/findings/hosts.ts'
import { type Finding, type Impact, type Level, worstOf } from '../alerts/findings/verdict.ts'
import { CAUSES, ERRORS, type Inhibition } from '../alerts/inhibitions.ts'
import type { Condition } from './conditions.ts'
import { byRank, type Rank, rankOf, worstImpact } from './ranking.ts'

export type Diagnosis = {
  readonly findings: readonly Finding[]
  /** A condition that is not confirmed yet, but could become the first finding. */
  readonly suspect: Finding | null
}

const ENDED = 'This was not seen in the last minute; its alert clears later.'
/** Above this count, the symptoms of one alert are summarized in one line. */
const SYMPTOMS_LISTED = 3
/** Above this count, the causes of one alert are one finding, as when a zone is lost. */
const CAUSES_LISTED = 5
/**
 * The replicas of a host read its figures moments apart. Values within this ratio count as equal, so
 * that a finding names the same replica at every scrape.
 */
const SAME_READING = 0.05

export function diagnose(conditions: readonly Condition[], observation: Observation): Diagnosis {
  const ranked = conditions.toSorted((one, other) => byRank(rankOf(one.alert), rankOf(other.alert)))
  const causes = causesOf(ranked, observation)
  const rootOf = (one: Condition): Condition => {
    const cause = causes.get(one)
    return cause === undefined ? one : rootOf(cause)
  }
  const roots = ranked.filter(one => !causes.has(one) && one.state !== 'pending')
  const symptoms = ranked.filter(one => causes.has(one))
  const confirmed = roots.filter(({ state }) => state === 'confirmed')
  const numerous = groupsBy(confirmed, nameOf).filter(({ length }) => length > CAUSES_LISTED)
  const shared = machineKeysOf(confirmed, observation)
  const keyOf = (one: Condition): string =>
    mergeKeyOf(
      { ...one, key: shared.get(one) ?? one.key },
      numerous.some(([{ alert }]) => alert === one.alert),
    )
  const findings = groupsBy(confirmed, keyOf).map(group => {
    const own = symptoms.filter(one => group.includes(rootOf(one)))
    const counted = [...group, ...own].filter(({ state }) => state === 'confirmed')
    const level = worstOf(counted.map(one => levelOf(one, observation)))
    const cause = summaryOf(
      group,
      level === 'bad' ? { ...observation, isCritical: true } : observation,
    )
    const listed = listOf(own, observation).filter(({ text }) => text !== cause.text)
    const felt = own.filter(({ state }) => state === 'confirmed').map(impactOf)
    const impact = worstImpact([cause.impact, ...felt])
    const finding = { ...cause, key: keyOf(group[0]), level, impact, symptoms: listed }
    return { finding, impact, level, kind: kindOf(group) }
  })
  const serious = roots.filter(one => levelOf(one, observation) !== 'note')
  const rivals = serious.filter(({ alert }) => alert.kind === serious[0]?.alert.kind)
  const suspect = rivals.find(({ state }) => state === 'probation')
  return {
    findings: findings.sort(byRank).map(({ finding }) => finding),
    suspect: suspect === undefined ? null : findingOf(suspect, observation),
  }
}

function isOfService({ series: { labels } }: Condition): boolean {
  return labels.role === 'archive' || labels.role === 'dashboard'
}

/** The load of the archive or the dashboard ranks below all signs of slow requests. */
function kindOf(group: readonly [Condition, ...Condition[]]): Rank['kind'] {
  const { kind } = group[0].alert
  return kind === 'capacity' && group.every(isOfService) ? 'maintenance' : kind
}

function impactOf({ alert, hasEnded }: Condition): Impact {
  return hasEnded ? 'none' : rankOf(alert).impact
}

/** Symptom → its most urgent confirmed cause. */
function causesOf(
  ranked: readonly Condition[],
  observation: Observation,
): ReadonlyMap<Condition, Condition> {
  const found = new Map<Condition, Condition>()
  const byName = new Map(groupsBy(ranked, nameOf).map(group => [nameOf(group[0]), group]))
  const evidence = new Map(ranked.map(one => [one, new Evidence(one.series, observation)]))
  const explains = ({ equal, matches }: Inhibition, cause: Condition, effect: Condition) => {
    if (cause.hasEnded && !effect.hasEnded) return false
    const [ofCause, ofEffect] = [evidence.get(cause), evidence.get(effect)]
    if (matches && ofCause && ofEffect) return matches(ofCause, ofEffect)
    return equal.every(label => cause.series.labels[label] === effect.series.labels[label])
  }
  for (const cause of ranked.filter(({ state }) => state === 'confirmed')) {
    for (const rule of CAUSES.filter(({ causes }) => causes.includes(cause.alert.name))) {
      if (rule.needsReplica && isOfService(cause)) continue
      for (const effect of rule.effects.flatMap(name => byName.get(name) ?? [])) {
        if (!found.has(effect) && explains(rule, cause, effect)) found.set(effect, cause)
      }
    }
  }
  return found
}

function nameOf({ alert }: Condition): string {
  return alert.name
}

/**
 * Returns the key by which conditions merge into one finding. Some alerts merge across processes,
 * as when a busy machine slows all of its processes.
 */
function mergeKeyOf({ alert, key, hasEnded }: Condition, isNumerous: boolean): string {
  if (hasEnded) return `${alert.name} ended`
  // A group that may need a recovery keeps its own command and link.
  if (isNumerous && !alert.mayNeedRecovery) return alert.name
  return alert.isMerged || ['capacity', 'symptom'].includes(alert.kind) ? alert.name : key
}

/** A common key for the conditions that an alert has on several hosted replicas of one machine. */
function machineKeysOf(
  conditions: readonly Condition[],
  observation: Observation,
): ReadonlyMap<Condition, string> {
  const keyed = conditions.flatMap(one => {
    const machine = one.alert.isMergedByMachine ? machineIn(one, observation) : null
    return machine === null ? [] : [[one, `${one.alert.name} ${machine}`] as const]
  })
  return new Map(
    groupsBy(keyed, ([, key]) => key).flatMap(group => (group.length > 1 ? group : [])),
  )
}

function machineIn({ series }: Condition, observation: Observation): string | null {
  return hostingMachineOf(new Evidence(series, observation))
}

function levelOf({ alert, since, hasEnded }: Condition, { at }: Observation): Level {
  if (hasEnded) return 'note'
  const level = rankOf(alert).level
  return at - since < alert.forSeconds * 1000 ? (alert.pendingLevel ?? level) : level
}

function listOf(symptoms: readonly Condition[], observation: Observation): readonly Finding[] {
  const names = symptoms.map(({ alert }) => alert.name)
  const repeats = ERRORS.filter(name => names.includes(name)).slice(1)
  const distinct = symptoms.filter(({ alert }) => !repeats.includes(alert.name))
  return groupsBy(distinct, ({ alert }) => alert.name).flatMap(group =>
    group.length > SYMPTOMS_LISTED
      ? summaryOf(group, observation)
      : group.map(one => findingOf(one, observation)),
  )
}

/** Merges several conditions of one alert into one finding, with the text of the worst. */
function summaryOf(group: readonly [Condition, ...Condition[]], observation: Observation): Finding {
  const sign = group[0].alert.isLowerWorse ? -1 : 1
  // A replica stands for the group if there is one, because the symptoms are due to it.
  const ofReplicas = group.filter(one => !isOfService(one))
  const worst = (ofReplicas.length > 0 ? ofReplicas : group).reduce((one, other) =>
    sign * other.series.value > sign * one.series.value ? other : one,
  )
  const machines = new Set(group.map(one => machineIn(one, observation)))
  const isOneMachine = machines.size === 1 && !machines.has(null)
  const isAsBad = ({ series }: Condition): boolean =>
    isOneMachine && Math.abs(series.value / worst.series.value - 1) < SAME_READING
  const first = findingOf(group.find(isAsBad) ?? worst, observation)
  if (group.length === 1) return first
  const all = group.map(one => findingOf(one, observation))
  const tenants = new Set(group.flatMap(tenantOf))
  if (tenants.size > 1) {
    const others = [...tenants].filter(name => name !== tenantOf(worst)[0])
    return {
      ...first,
      text: `${first.text} The Clients page has the warnings about ${namesText(others)}.`,
      impact: worstImpact(all.map(({ impact }) => impact)),
      href: '/clients',
      merged: all,
    }
  }
  const where = isOneMachine ? 'on the same machine' : 'like it'
  const isSame = all.every(({ text }) => text === first.text)
  return {
    ...first,
    text: isSame
      ? first.text
      : first.text.replace(/;|\.(?= |$)/, ` (and ${all.length - 1} more ${where})$&`),
    impact: worstImpact(all.map(({ impact }) => impact)),
    gid: all.every(({ gid }) => gid === first.gid) ? first.gid : null,
    nodes: [...new Set(all.flatMap(({ nodes }) => nodes))],
    subjects: [...new Set(all.flatMap(({ subjects = [] }) => subjects))],
    since: Math.min(...all.map(({ since }) => since)),
  }
}

/** The token or keyspace that a condition is about, if it is not about a group. */
function tenantOf({ series: { labels } }: Condition): readonly string[] {
  const name = labels.token ?? labels.keyspace ?? labels.tenant
  return name === undefined || labels.group !== undefined ? [] : [name]
}

function findingOf(condition: Condition, observation: Observation): Finding {
  const { key, alert, series, since } = condition
  const evidence = new Evidence(series, observation)
  const { gid, target } = evidence
  return {
    key,
    condition: alert.name,
    level: levelOf(condition, observation),
    impact: impactOf(condition),
    text: `${evidence.render(alert.summary)}.`,
    action: evidence.render((evidence.isManaged && alert.managedAction) || alert.action),
    gid,
    nodes: target === undefined ? [] : [target.url],
    subjects:
      gid === null ? [] : [target?.name ?? (gid === 0 ? 'the shardmasters' : `group ${gid}`)],
    since,
    href: alert.page === undefined ? pageOf(evidence) : evidence.render(alert.page),
    runbook: `/runbook#${anchorOf(alert.name)}`,
    ...(alert.mayNeedRecovery && { recovery: `/groups/${gid}/recovery` }),
    symptoms: [],
    ...alert.explain?.(evidence),
    ...(condition.hasEnded && { action: ENDED, impact: 'none' }),
  }
}

function pageOf({ gid, target }: Evidence): string | null {
  if (gid === null) return null
  return target === undefined ? `/groups/${gid}` : `/nodes#node-${gid}-${target.replica}`
}
