// The row on the balancer, in the Grafana board on shards.

import type { Row } from '../board.ts'
import { inCluster, maxBy } from '../query.ts'

const SHARED = { kind: 'lines', width: 8, page: '/shards' } as const
const emptyWhile = 'the shardmasters have no leader'

export const BALANCER: Row = {
  title: 'Balancer',
  panels: [
    {
      ...SHARED,
      title: 'State of the balancer',
      question: 'Does the cluster balance itself?',
      description: '1 for its present state. shardctl balancer status gives the reason.',
      unit: 'count',
      alerts: ['ShardglassBalancerBlocked'],
      queries: [
        { expr: maxBy('state', inCluster('balancer_state')), legend: '{{state}}', emptyWhile },
      ],
    },
    {
      ...SHARED,
      title: 'Skew that moves can cure',
      question: 'Would moving shards even out the groups?',
      description: 'How far a group is from an even share. 0 unless a move would help.',
      unit: 'ratio',
      alerts: ['ShardglassGroupsUneven'],
      queries: [
        {
          expr: maxBy('weight', inCluster('balancer_skew_ratio')),
          legend: '{{weight}}',
          emptyWhile,
        },
      ],
    },
    {
      ...SHARED,
      title: 'Space worth a defragmentation',
      question: 'How much would the balancer return to the file system?',
      description: 'Free pages of the stores in which they are 16 MiB and a third of the file.',
      unit: 'bytes',
      alerts: ['ShardglassSpaceReclaimable'],
      queries: [
        {
          expr: maxBy('', inCluster('balancer_reclaimable_bytes')),
          legend: 'free pages',
          emptyWhile,
        },
      ],
    },
  ],
}
