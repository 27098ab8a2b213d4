// Every metric of the first release with its labels, by kind of process. Dashboards and rules of
// others rely on them, so none is renamed and none loses a label.

const NODES = `
requests_total{op,code} request_bytes_total{direction} reads_total{path} paxos_leader_changes_total
paxos_suspicions_total paxos_elections_total{result} paxos_step_downs_total{reason}
paxos_instances_total{origin,outcome} paxos_rejections_total{phase} paxos_refusals_total{phase,reason}
paxos_resends_total paxos_catch_ups_total{source} paxos_catch_up_slots_total{source} snapshots_total{op}
snapshot_bytes_total{op} wal_written_bytes_total wal_records_total store_round_bytes_total
store_full_rounds_total host_steps_total host_inputs_total host_step_seconds_total
transport_messages_total{type,direction} transport_bytes_total{direction} transport_dials_total
transport_failures_total{reason} trace_spans_total{span,result} request_duration_seconds{op}
read_wait_seconds{path} paxos_election_duration_seconds paxos_instance_duration_seconds{path}
paxos_phase_duration_seconds{phase} paxos_peer_answer_seconds{peer} paxos_peer_durable_seconds{peer}
paxos_acceptor_answer_seconds paxos_batch_commands paxos_batch_bytes paxos_catch_up_duration_seconds
snapshot_duration_seconds{op} wal_sync_duration_seconds store_flush_duration_seconds
store_round_duration_seconds transport_round_trip_seconds trace_export_duration_seconds
requests_in_flight client_sessions paxos_is_leader paxos_has_leader paxos_is_ready paxos_is_voter
paxos_members paxos_leader_contact_age_seconds paxos_ballot_round paxos_in_flight_instances
paxos_queue_commands paxos_waiting_reads paxos_first_slot paxos_decided_slot paxos_applied_slot
paxos_durable_slot paxos_trimmed_slot paxos_log_entries paxos_log_bytes paxos_peer_lag_slots{peer}
paxos_peer_silence_seconds{peer} paxos_ready_after_seconds wal_waiting_records wal_segments wal_bytes
wal_is_full store_layer_bytes store_unmerged_changes store_bytes disk_free_bytes disk_size_bytes
host_waiting_requests transport_queue_bytes node_info{name,kind,gid,id,incarnation} trace_queue_spans`

const ALL = `
event_loop_utilization_ratio build_info{version,node_version} event_loop_lag_seconds`

const SHARDKV = `
batch_operations_total{op,code} operations_total{kind} shard_operations_total{shard}
duplicate_requests_total handoffs_total{direction} handoff_bytes_total{direction}
handoff_keys_total{direction} sessions_retired_total shards{phase} shard_serving{shard}
shard_keys{shard} shard_bytes{shard} config_number config_heard_number config_settled_number
config_poll_age_seconds handoffs_in_progress{direction} handoff_oldest_age_seconds
handoff_phase_duration_seconds{phase} reconfiguration_duration_seconds`

const SHARDMASTER = `
master_config_number master_config_timestamp_seconds master_groups master_group_shards{owner}
master_shard_spread master_changes_total{op,result} master_shards_moved_total`

const ARCHIVE = `
archive_spans_total{result} archive_requests_total{code} archive_bytes archive_stored_spans
archive_oldest_timestamp_seconds archive_write_duration_seconds`

export const METRICS = {
  shardmaster: ALL + NODES + SHARDMASTER,
  shardkv: ALL + NODES + SHARDKV,
  archive: ALL + ARCHIVE,
} as const

/** Names that an exposition lacks, and labels that a family's series lack. */
export function missingMetrics(list: string, exposition: string): readonly string[] {
  const lines = exposition.split('\n')
  return list
    .trim()
    .split(/\s+/)
    .filter(entry => {
      const [, name = '', labels = ''] = /^(\w+)(?:\{(.*)\})?$/.exec(entry) ?? []
      if (!lines.some(line => line.startsWith(`# TYPE shardglass_${name} `))) return true
      const series = new RegExp(`^shardglass_${name}(?:_bucket|_sum|_count)?[{ ]`)
      const [first] = lines.filter(line => series.test(line))
      // A family without a series yet has no labels to show.
      const isThere = (label: string) => first === undefined || first.includes(`${label}="`)
      return !labels.split(',').filter(Boolean).every(isThere)
    })
}
