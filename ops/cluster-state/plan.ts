// Decodes the shardmasters' plan for a configuration change, for shardctl and the dashboard.

import { DecodeError } from '../../server/base/bytes.ts'
import { lenient, orElse, orNull } from '../../server/base/lenient-schema.ts'
import { object, type ValueOf } from '../../server/base/schema.ts'
import type { PlanView } from '../../server/client/clerk.ts'
import { planFields } from '../../server/shardmaster/operation.ts'

const { change: _change, shards: _shards, heavy: _heavy, ...shownFields } = planFields

const plan = object({
  ...shownFields,
  forecast: orNull(planFields.forecast),
  explanation: orElse(planFields.explanation, []),
  weights: orNull(planFields.weights),
})

export type PlanDetail = ValueOf<typeof plan>

/** Throws on invalid moves or warnings: showing them as empty would mislead the operator. */
export function planOf(view: PlanView): PlanDetail {
  const found = lenient(plan)(Object.assign({ moves: [], warnings: [] }, view))
  if (found === null) throw new DecodeError('the moves or warnings of the plan are invalid')
  return found
}
