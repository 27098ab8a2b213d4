// Decodes the shardmasters' plan for a configuration change.

import * as z from 'zod'
import type { PlanView } from '../../server/client/clerk.ts'

const size = z.number().nullable().catch(null)

// Most invalid fields fall back to a default, but invalid moves or warnings throw: showing them as
// empty would mislead the operator.
const plan = z.object({
  base: z.number(),
  moves: z
    .array(
      z.object({ shard: z.number(), from: z.number(), to: z.number(), keys: size, bytes: size }),
    )
    .default([]),
  groups: z.array(z.object({ gid: z.number(), before: z.number(), after: z.number() })).catch([]),
  movesMin: z.number().catch(0),
  warnings: z.array(z.string()).default([]),
  explanation: z.array(z.string()).catch([]),
  forecast: z.object({ seconds: z.number(), pauseMs: z.number() }).nullish().catch(null),
  weights: z
    .array(z.object({ gid: z.number(), before: z.number(), after: z.number() }))
    .nullish()
    .catch(null),
})

export type PlanDetail = z.infer<typeof plan>

export function planOf(view: PlanView): PlanDetail {
  return plan.parse(view)
}
