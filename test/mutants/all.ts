// All planted bugs. Each breaks an invariant of ARCHITECTURE.md, a timeout or an access check.

import { ACCESS_MUTANTS } from './access.ts'
import { BACKUP_SCHEDULE_MUTANTS } from './backup-schedule.ts'
import { BALANCER_MUTANTS } from './balancer.ts'
import { CATCH_UP_MUTANTS } from './catch-up.ts'
import { CONSENSUS_MUTANTS } from './consensus.ts'
import { DETERMINISM_MUTANTS } from './determinism.ts'
import { DURABILITY_MUTANTS } from './durability.ts'
import { ETCD_FILE_MUTANTS } from './etcd-files.ts'
import { FAILOVER_MUTANTS } from './failover.ts'
import { FLOOR_MUTANTS } from './floor.ts'
import { FOUNDING_MUTANTS } from './founding.ts'
import { FRONT_CHANNEL_MUTANTS } from './front-channels.ts'
import { GROWTH_MUTANTS } from './growth.ts'
import { HISTORY_MUTANTS } from './history.ts'
import { KEYSPACE_LOAD_MUTANTS } from './keyspace-load.ts'
import { KEYSPACE_UPKEEP_MUTANTS } from './keyspace-upkeep.ts'
import { KEYSPACE_MUTANTS } from './keyspaces.ts'
import { LOCK_MUTANTS } from './locks.ts'
import { MACHINES_MUTANTS } from './machines.ts'
import type { Mutant } from './mutant.ts'
import { PERMISSION_MUTANTS } from './permissions.ts'
import { READS_MUTANTS } from './reads.ts'
import { RELOCATION_MUTANTS } from './relocations.ts'
import { ROLLBACK_MUTANTS } from './rollbacks.ts'
import { ROWS_MUTANTS } from './rows.ts'
import { SHARDS_MUTANTS } from './shards.ts'
import { TENANT_MUTANTS } from './tenants.ts'
import { TIMEOUT_MUTANTS } from './timeouts.ts'
import { WRITES_MUTANTS } from './writes.ts'

export const ALL_MUTANTS: readonly Mutant[] = [
  ...CONSENSUS_MUTANTS,
  ...DURABILITY_MUTANTS,
  ...CATCH_UP_MUTANTS,
  ...TIMEOUT_MUTANTS,
  ...READS_MUTANTS,
  ...WRITES_MUTANTS,
  ...SHARDS_MUTANTS,
  ...KEYSPACE_UPKEEP_MUTANTS,
  ...KEYSPACE_MUTANTS,
  ...KEYSPACE_LOAD_MUTANTS,
  ...FAILOVER_MUTANTS,
  ...FRONT_CHANNEL_MUTANTS,
  ...LOCK_MUTANTS,
  ...MACHINES_MUTANTS,
  ...GROWTH_MUTANTS,
  ...BACKUP_SCHEDULE_MUTANTS,
  ...RELOCATION_MUTANTS,
  ...ROLLBACK_MUTANTS,
  ...FOUNDING_MUTANTS,
  ...BALANCER_MUTANTS,
  ...DETERMINISM_MUTANTS,
  ...FLOOR_MUTANTS,
  ...HISTORY_MUTANTS,
  ...ROWS_MUTANTS,
  ...PERMISSION_MUTANTS,
  ...ACCESS_MUTANTS,
  ...TENANT_MUTANTS,
  ...ETCD_FILE_MUTANTS,
]
