// Gauges that summarize recent trouble inside the process, so that a single scrape shows it.

import { ARCHIVE, gauge, NODES, PEERS } from './metric-family.ts'

export const HEALTH_FAMILIES = {
  event_loop_frozen_ratio: gauge(
    [...NODES, ...ARCHIVE],
    'Share of the last 15 s in which the process neither ran nor waited for a CPU, though it had work',
  ),
  recent_crashes: gauge(
    [...NODES, ...ARCHIVE],
    'Unclean exits that the data directory records; 0 after 15 minutes without one',
  ),
  wal_sync_median_seconds: gauge(
    NODES,
    'Median duration of the latest log writes of the last 20 s; 0 if there were too few',
  ),
  store_quarantine_age_seconds: gauge(
    NODES,
    'Age of the newest diverged store that is kept in the data directory; -1: none',
  ),
  state_is_diverged: gauge(
    NODES,
    'On the leader: 1 if the replica differed from the majority in its last consistency check',
    { peer: PEERS },
  ),
  state_mismatch_age_seconds: gauge(
    NODES,
    'Time since a consistency check led by this replica found differences and no majority; -1: never',
  ),
  paxos_former_leader_age_seconds: gauge(
    NODES,
    'For the previous leader: time since another replica took over; -1 for the others',
    { peer: PEERS },
  ),
  handoff_arrival_age_seconds: gauge(
    NODES,
    'Time since data of a moving shard last arrived here; -1: never',
  ),
} as const
