// A constant cluster version, as a state machine sees it.

import type { RulesView } from '../../../server/base/machine.ts'
import { RULES, type Rules } from '../../../server/base/rules.ts'

export function fixedRules(rules: Rules = RULES.at(-1)!): RulesView {
  const { number } = rules
  return { current: rules, newest: number, without: [], members: () => [], change: () => {} }
}
