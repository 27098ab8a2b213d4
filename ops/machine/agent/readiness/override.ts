// The request by which `shardctl machine override` tells an agent not to wait for a dead group.

import { SERVICES } from '../../../../server/shardmaster/fleet/registry.ts'
import type { Subject } from './decision.ts'

/** Takes a POST with the query parameter `for`, a comma-separated list of subjects. */
export const OVERRIDE_PATH = '/v1/agent/override'
export const SUBJECTS_EXPECTED =
  'name group ids (0 for the shardmasters), archive, dashboard or front'
const NAMES = [...SERVICES, 'front'] as const

/** Null unless every word is a subject. */
export function parseSubjects(list: string): readonly Subject[] | null {
  const subjects = list
    .split(',')
    .map(word => (/^\d{1,10}$/.test(word) ? Number(word) : NAMES.find(one => one === word)))
  return subjects.every(one => one !== undefined) ? subjects : null
}
