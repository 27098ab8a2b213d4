// What is said when replicas of a group hold different states, and when it changes its rules.

import type { CompareEvent, RulesEvent } from '../../replica/event.ts'
import { info, type Line, warn } from './line.ts'

/** Null while all hold the same. */
export function compareLine(event: CompareEvent): Line | null {
  const { slot } = event
  if (event.type === 'stateDiffers') {
    return warn('holds another state than most replicas of its group: it learns again', { slot })
  }
  const { answered, different } = event
  if (different === null) {
    const compared = answered.join(', ')
    return warn('replicas hold different states, and no majority the same', { slot, compared })
  }
  if (different.length === 0) return null
  const replicas = different.join(', ')
  return warn('replicas hold another state than most: they learn again', { slot, replicas })
}

export function rulesLine({ slot, rules }: RulesEvent): Line {
  return info('goes by newer rules: older releases do not start on this data any more', {
    slot,
    rules,
  })
}
