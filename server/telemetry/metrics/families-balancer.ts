// The balancer. Only the shardmasters' leader exports series of these families.

import { BALANCER_STATES } from '../../shardmaster/balancer/settings.ts'
import { gauge, MASTERS } from './metric-family.ts'

export const BALANCER_FAMILIES = {
  balancer_state: gauge(MASTERS, "1 for the balancer's present state", { state: BALANCER_STATES }),
  balancer_skew_ratio: gauge(
    MASTERS,
    'How far a group is from an even share, as a fraction of it; 0 unless a move would help',
    { weight: ['bytes', 'load'] },
  ),
  balancer_reclaimable_bytes: gauge(
    MASTERS,
    'Free pages of all stores that are worth a defragmentation',
  ),
} as const
