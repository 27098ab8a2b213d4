// Applies configuration changes without a log, and returns the result or the reason for refusal.

import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { applyChange, type ChangeInputs } from '../../../server/shardmaster/changes/change.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import { decodeConfig, encodeConfig } from '../../../server/shardmaster/config/decode.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'

export const FACTS: ChangeInputs = {
  actor: 'ann',
  reason: '',
  at: 1,
  formerServers: () => null,
  isSettled: false,
  lastLeaveKeys: null,
  rules: RULES[1],
}

export function after(config: Config, change: Change, facts: Partial<ChangeInputs> = {}): Config {
  const result = applyChange(config, change, { ...FACTS, ...facts })
  if (result.type === 'refused') throw new Error(result.detail)
  assert.equal(decodeConfig(encodeConfig(result.config)), result.config)
  return result.config
}

export function refusal(config: Config, change: Change, facts: Partial<ChangeInputs> = {}): string {
  const result = applyChange(config, change, { ...FACTS, ...facts })
  return result.type === 'refused' ? `${result.kind}: ${result.detail}` : result.type
}
