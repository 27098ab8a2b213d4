// Sums up the symptoms of a cause for people: each kind once, and nothing that is said already.

import { groupsBy } from '../../../server/base/group-by.ts'
import { namesText } from '../alerts/findings/explanations.ts'
import type { Finding } from '../alerts/findings/verdict.ts'

const DOWN = 'ShardglassReplicaDown'
const IMPLIED_BY_DOWN = ['ShardglassReplicaSilent', 'ShardglassReplicaLagging']
/** Causes whose text says whether a group would survive another failure. */
const STATING_MARGIN = [DOWN, 'ShardglassMachineSilent', 'EmptyVolume']

export function summedSymptoms(cause: Finding): readonly Finding[] {
  const down = subjectsOf([cause, ...cause.symptoms].filter(one => one.condition === DOWN))
  const isImplied = (one: Finding): boolean =>
    one.condition === 'ShardglassOneFailureFromLoss'
      ? STATING_MARGIN.includes(cause.condition)
      : IMPLIED_BY_DOWN.includes(one.condition) &&
        subjectsOf([one]).every(name => down.includes(name))
  const news = cause.symptoms.filter(one => !isImplied(one))
  return groupsBy(news, one => one.condition).map(kind => ({ ...kind[0], text: textOf(kind) }))
}

function textOf(kind: readonly [Finding, ...Finding[]]): string {
  const [{ condition, text }, ...others] = kind
  const subjects = subjectsOf(kind)
  if (subjects.length > 1) return `${titleOf(condition)}: ${namesText(subjects)}.`
  return others.length === 0 ? text : `${text} And ${others.length} more like it.`
}

/** `ShardglassReplicaDown` → `Replica down`. */
function titleOf(condition: string): string {
  return condition.replace('Shardglass', '').replace(/\B[A-Z]/g, first => ` ${first.toLowerCase()}`)
}

function subjectsOf(findings: readonly Finding[]): readonly string[] {
  return [...new Set(findings.flatMap(({ subjects = [] }) => subjects))]
}
