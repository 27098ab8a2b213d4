// The whole list, in the order of the layers.

import { ACCESS_MUTANTS } from './access.ts'
import { ADDRESS_MUTANTS } from './addresses.ts'
import { ADMISSION_MUTANTS } from './admission.ts'
import { AGENT_MUTANTS } from './agent.ts'
import { ANSWER_MUTANTS } from './answers.ts'
import { ARCHIVE_MUTANTS } from './archive.ts'
import { ATOMIC_MUTANTS } from './atomic.ts'
import { AUDIT_MUTANTS } from './audit.ts'
import { BULK_MUTANTS } from './bulk.ts'
import { CANCEL_MUTANTS } from './cancel.ts'
import { CAPTURE_MUTANTS } from './capture.ts'
import { CLIENT_MUTANTS } from './clients.ts'
import { CONFIG_DELTA_MUTANTS } from './config-deltas.ts'
import { CONTENTION_MUTANTS } from './contention.ts'
import { COPYING_MUTANTS } from './copying.ts'
import { CUT_MUTANTS } from './cuts.ts'
import { DASHBOARD_MUTANTS } from './dashboard.ts'
import { DIAL_MUTANTS } from './dials.ts'
import { DISK_MUTANTS } from './disks.ts'
import { EXPIRY_MUTANTS } from './expiry.ts'
import { EXTENDED_WRITE_MUTANTS } from './extended-writes.ts'
import { FORWARDING_MUTANTS } from './forwarding.ts'
import { GROUP_RECOVERY_MUTANTS } from './group-recovery.ts'
import { IDENTITY_MUTANTS } from './identity.ts'
import { LINK_MUTANTS } from './links.ts'
import { LIST_MUTANTS } from './lists.ts'
import { LOCK_MUTANTS } from './locks.ts'
import { LOG_MUTANTS } from './log.ts'
import { MACHINE_MUTANTS } from './machines.ts'
import { MEMBER_MUTANTS } from './members.ts'
import { METRIC_MUTANTS } from './metrics.ts'
import { LIFE_MUTANTS } from './missing-data.ts'
import { MOVE_MUTANTS } from './moves.ts'
import type { Mutant } from './mutant.ts'
import { OBSERVE_MUTANTS } from './observe.ts'
import { OPERATOR_MUTANTS } from './operator.ts'
import { OUTCOME_MUTANTS } from './outcomes.ts'
import { OUTPUT_MUTANTS } from './output.ts'
import { PATH_MUTANTS } from './paths.ts'
import { PAXOS_MUTANTS } from './paxos.ts'
import { PLAIN_MUTANTS } from './plain.ts'
import { QUEUE_MUTANTS } from './queue.ts'
import { READ_MUTANTS } from './reads-and-snapshots.ts'
import { REBUILD_MUTANTS } from './rebuild.ts'
import { REGISTRY_MUTANTS } from './registry.ts'
import { RELEASE_MUTANTS } from './releases.ts'
import { REPLACING_MUTANTS } from './replacing.ts'
import { RESPONSE_MUTANTS } from './responses.ts'
import { RESTORE_MUTANTS } from './restore.ts'
import { RULES_MUTANTS } from './rules.ts'
import { SEAT_MUTANTS } from './seats.ts'
import { SHARD_MUTANTS } from './shards.ts'
import { SHELL_MUTANTS } from './shell-and-storage.ts'
import { SIMULATION_MUTANTS } from './simulation.ts'
import { SLOW_DISK_MUTANTS } from './slow-disks.ts'
import { SNAPSHOT_READ_MUTANTS } from './snapshot-reads.ts'
import { STORE_MUTANTS } from './store.ts'
import { STORE_COPY_MUTANTS } from './store-copy.ts'
import { SPREAD_MUTANTS } from './thrifty.ts'
import { TLS_MUTANTS } from './tls.ts'
import { TOKEN_AND_LEADER_MUTANTS } from './tokens-and-leaders.ts'
import { TRACE_MUTANTS } from './traces.ts'
import { WATCH_MUTANTS } from './watches.ts'
import { WIRE_MUTANTS } from './wire.ts'

export const ALL_MUTANTS: readonly Mutant[] = [
  ...PAXOS_MUTANTS,
  ...SLOW_DISK_MUTANTS,
  ...SPREAD_MUTANTS,
  ...QUEUE_MUTANTS,
  ...READ_MUTANTS,
  ...MEMBER_MUTANTS,
  ...SEAT_MUTANTS,
  ...SHELL_MUTANTS,
  ...STORE_MUTANTS,
  ...DISK_MUTANTS,
  ...LOG_MUTANTS,
  ...CUT_MUTANTS,
  ...ADMISSION_MUTANTS,
  ...FORWARDING_MUTANTS,
  ...PATH_MUTANTS,
  ...LINK_MUTANTS,
  ...SHARD_MUTANTS,
  ...CONFIG_DELTA_MUTANTS,
  ...COPYING_MUTANTS,
  ...BULK_MUTANTS,
  ...MOVE_MUTANTS,
  ...CANCEL_MUTANTS,
  ...GROUP_RECOVERY_MUTANTS,
  ...LIFE_MUTANTS,
  ...REBUILD_MUTANTS,
  ...REGISTRY_MUTANTS,
  ...ADDRESS_MUTANTS,
  ...REPLACING_MUTANTS,
  ...STORE_COPY_MUTANTS,
  ...LIST_MUTANTS,
  ...RESPONSE_MUTANTS,
  ...ANSWER_MUTANTS,
  ...WATCH_MUTANTS,
  ...RESTORE_MUTANTS,
  ...IDENTITY_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...EXTENDED_WRITE_MUTANTS,
  ...LOCK_MUTANTS,
  ...ATOMIC_MUTANTS,
  ...CAPTURE_MUTANTS,
  ...RELEASE_MUTANTS,
  ...RULES_MUTANTS,
  ...CONTENTION_MUTANTS,
  ...CLIENT_MUTANTS,
  ...OUTCOME_MUTANTS,
  ...OUTPUT_MUTANTS,
  ...PLAIN_MUTANTS,
  ...SNAPSHOT_READ_MUTANTS,
  ...TLS_MUTANTS,
  ...DIAL_MUTANTS,
  ...ACCESS_MUTANTS,
  ...TRACE_MUTANTS,
  ...AUDIT_MUTANTS,
  ...WIRE_MUTANTS,
  ...AGENT_MUTANTS,
  ...ARCHIVE_MUTANTS,
  ...DASHBOARD_MUTANTS,
  ...TOKEN_AND_LEADER_MUTANTS,
  ...METRIC_MUTANTS,
  ...OBSERVE_MUTANTS,
  ...OPERATOR_MUTANTS,
  ...MACHINE_MUTANTS,
  ...SIMULATION_MUTANTS,
]
