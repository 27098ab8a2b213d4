// Alerts on the archive's audit, and on the dashboard's prober and recorder.

import type { Alert } from '../alert.ts'
import { probeFailing } from '../findings/explanations.ts'

export const CHECK_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassAuditViolation',
    // The state and handoff checks have their own alerts, from the nodes: ReplicaCorrupt,
    // StatesDiffer and MovedShardDiffers.
    expr: 'max by (cluster, check) (shardglass_audit_open_violations{check!~"state|handoff"}) > 0',
    forSeconds: 0,
    impact: 'data',
    kind: 'integrity',
    severity: 'critical',
    summary:
      'The audit found a violation of its {{ $labels.check }} check, so data may be inconsistent',
    description:
      'A decision lacked a quorum, a shard had two owners, or a configuration had two contents.',
    action: 'Read the evidence with shardctl audit, and keep all data directories.',
    page: '/audit',
    panel: ['paxos', 'Open audit violations'],
  },
  {
    name: 'ShardglassProbeFailing',
    expr: 'max by (cluster, group) (label_replace(shardglass_probe_failing_seconds, "group", "$1", "probed_group", "(.+)")) > 10',
    forSeconds: 60,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'degraded',
    severity: 'critical',
    summary:
      'Reads through group {{ $labels.group }} have been failing for {{ $value | humanizeDuration }}',
    description:
      "The dashboard's probe, a linearizable read, fails. Clients are probably affected too.",
    action: 'See the timeline for the error, and check the network from clients to that group.',
    explain: probeFailing,
    page: '/timeline',
    panel: ['overview', 'Outage duration'],
  },
  {
    name: 'ShardglassNotRecording',
    expr: 'min by (cluster) (shardglass_recorder_is_recording) == 0',
    forSeconds: 900,
    findingSeconds: 0,
    pendingLevel: 'note',
    kind: 'maintenance',
    severity: 'warning',
    summary: 'The dashboard is not recording a complete timeline',
    description: 'It has no token that all nodes accept, or cannot write to its data folder.',
    action: 'The Timeline page names the cause.',
    page: '/timeline',
    panel: ['overview', 'Recording'],
  },
]
