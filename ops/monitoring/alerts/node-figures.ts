// Per-replica values that alerts compare with a threshold. The Nodes page shows the same values.

import { GROUP_LABELS, REPLICA_LABELS } from './recording-rules.ts'

const p99 = (histogram: string, by: string): string =>
  `histogram_quantile(0.99, sum by (${by}, le) (rate(shardglass_${histogram}_bucket[5m])))`

/** Excludes the leader's timing of its own acceptor, which measures its disk and not a peer. */
const UNLESS_LEADER = `unless on (${GROUP_LABELS}, peer) label_replace(shardglass_paxos_is_leader == 1, "peer", "$1", "replica", "(.+)")`

export const NODE_FIGURES = {
  fsyncP99: p99('wal_sync_duration_seconds', REPLICA_LABELS),
  fsyncMedian: 'shardglass_wal_sync_median_seconds',
  loopLagP90: 'replica:shardglass_event_loop_lag_seconds:p90_rate5m',
  loopBusy: 'shardglass_event_loop_utilization_ratio',
  frozen: 'shardglass_event_loop_frozen_ratio',
  acceptP99: `(${p99('paxos_peer_answer_seconds', `${GROUP_LABELS}, peer`)} ${UNLESS_LEADER})`,
} as const
