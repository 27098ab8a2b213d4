// What a state machine sees of its group's rules where these never change.

import type { RulesView } from '../../../server/base/machine.ts'
import { RULES, type Rules } from '../../../server/base/rules.ts'

export function fixedRules(rules: Rules = RULES[0]): RulesView {
  const { number } = rules
  return { current: rules, newest: number, without: [], members: () => [], change: () => {} }
}
