# Made by `npm run grafana` from ops/observe; edit that, not this.
groups:
  - name: shardglass-quorum
    rules:
      - alert: ShardglassReplicaDown
        expr: |
          up{role=~"shardmaster|shardkv"} == 0 unless on (cluster, role, group, replica) up{role=~"shardmaster|shardkv"} == 1 unless on (cluster, role, group) group:shardglass_left:max
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is down"
          description: "Prometheus cannot scrape it. Its group goes on while a majority is up, and clients notice nothing but one pause if it led."
          panel: "overview: Replicas that are down"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassreplicadown"
      - alert: ShardglassOneFailureFromLoss
        expr: |
          group:shardglass_failures_survived:min == 0 and group:shardglass_voters:sum < group:shardglass_members:min
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }} is one failure from losing its majority"
          description: "So few replicas have a vote and are up that the next failure stops the group. Nothing is lost yet."
          panel: "overview: Failures that the weakest group survives"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassonefailurefromloss"
      - alert: ShardglassQuorumLost
        expr: |
          group:shardglass_failures_survived:min < 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }} has lost its majority"
          description: "Fewer than a majority of its replicas are up and have a vote. It decides nothing: its shards are neither read nor written, and what was acknowledged is safe on the disks."
          panel: "overview: Failures that the weakest group survives"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassquorumlost"
      - alert: ShardglassNoLeader
        expr: |
          max by (cluster, role, group) (shardglass_paxos_is_leader) == 0 unless on (cluster, role, group) group:shardglass_left:max
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }} has no leader"
          description: "None of its replicas leads. An election takes about a second; one that does not end has no majority, or no way between the replicas."
          panel: "paxos: Who leads?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassnoleader"
      - alert: ShardglassTwoLeaders
        expr: |
          sum by (cluster, role, group) (shardglass_paxos_is_leader) > 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}: {{ $value }} replicas think that they lead"
          description: "Safe, since only one of them has a majority’s promises; but the older one should have stepped down within an election timeout."
          panel: "paxos: Who leads?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglasstwoleaders"
      - alert: ShardglassLeaderFlapping
        expr: |
          max by (cluster, role, group) (increase(shardglass_paxos_leader_changes_total[15m])) >= 4 unless on (cluster, role, group) group:shardglass_left:max
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }} changed its leader {{ $value | humanize }} times"
          description: "At least four changes in a quarter of an hour. Each is a pause of about a second for its shards. Mostly a slow disk, a saturated process or a bad network."
          panel: "paxos: Elections and changes of leaders"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassleaderflapping"
      - alert: ShardglassReplicaNotReady
        expr: |
          shardglass_paxos_is_ready == 0 unless on (cluster, role, group) group:shardglass_left:max
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is up and not ready"
          description: "It has no leader or is not caught up; its /readyz says 503."
          panel: "paxos: Who is ready, and who has a vote?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassreplicanotready"
      - alert: ShardglassReplicaHasNoVote
        expr: |
          shardglass_paxos_is_voter == 0 unless on (cluster, role, group) group:shardglass_left:max
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} has no vote"
          description: "Its group is still forming; or it is new, or its disk was emptied: then it learns, and gets its vote when it has caught up."
          panel: "paxos: Who is ready, and who has a vote?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassreplicahasnovote"
  - name: shardglass-replicas
    rules:
      - alert: ShardglassStatesDiffer
        expr: |
          sum by (cluster, role, group) (increase(shardglass_state_comparisons_total{result!="equal"}[15m])) > 0
        for: 0s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}: replicas hold different states"
          description: "They applied the same log, and one came to something else: a disk, memory or a build is at fault. Where a majority agrees, the replica that differs has stopped and learns again."
          panel: "paxos: Do replicas hold the same?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassstatesdiffer"
      - alert: ShardglassReplicaLagging
        expr: |
          max by (cluster, role, group, peer) (shardglass_paxos_peer_lag_slots) > 1000 unless on (cluster, role, group) group:shardglass_left:max
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} is {{ $value }} slots behind"
          description: "As its leader knows. It has to catch up from the log, or with a snapshot if the log does not reach back so far."
          panel: "paxos: Who lags behind the leader?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassreplicalagging"
      - alert: ShardglassReplicaSilent
        expr: |
          max by (cluster, role, group, peer) (shardglass_paxos_peer_silence_seconds) > 10 unless on (cluster, role, group) group:shardglass_left:max
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} does not answer its leader"
          description: "For {{ $value | humanizeDuration }}. Where Prometheus reaches it (ReplicaDown is silent), the way between the two is broken, or the process is stopped."
          panel: "paxos: Who does not answer the leader?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassreplicasilent"
      - alert: ShardglassApplyBehind
        expr: |
          shardglass_paxos_decided_slot - shardglass_paxos_applied_slot > 1000
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} applies too slowly"
          description: "{{ $value }} slots are decided and not run there. Reads there wait for them."
          panel: "paxos: Decided, and not applied yet"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassapplybehind"
      - alert: ShardglassPeerSlow
        expr: |
          histogram_quantile(0.99, sum by (cluster, role, group, peer, le) (rate(shardglass_paxos_peer_answer_seconds_bucket[5m]))) > 0.15 unless on (cluster, role, group) group:shardglass_left:max
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} accepts slowly"
          description: "One accept in a hundred takes over {{ $value | humanizeDuration }} there. Writes are slow when a quorum needs it."
          panel: "paxos: Which acceptor answers late?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglasspeerslow"
      - alert: ShardglassDuellingProposers
        expr: |
          sum by (cluster, role, group) (rate(shardglass_paxos_rejections_total{phase!="heartbeat"}[1m])) > 5
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}: proposals are refused"
          description: "{{ $value | humanize }} prepares and accepts each second were refused for a higher ballot: two replicas outbid each other."
          panel: "paxos: Who is refused?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassduellingproposers"
  - name: shardglass-releases
    rules:
      - alert: ShardglassReleasesDiffer
        expr: |
          count by (cluster) (count by (cluster, version) (shardglass_build_info{role=~"shardmaster|shardkv"})) > 1 or max by (cluster) (shardglass_rules_newest) > min by (cluster) (shardglass_rules_newest) or count by (cluster) (shardglass_build_info{role=~"shardmaster|shardkv"}) > count by (cluster) (shardglass_rules_newest)
        for: 86400s
        labels:
          severity: warning
        annotations:
          summary: "Replicas of {{ $labels.cluster }} have run different releases for a day"
          description: "An upgrade has stopped halfway. All keys are served; what the newer release adds waits for the replicas of the older one."
          panel: "overview: Which rules does each replica know?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassreleasesdiffer"
      - alert: ShardglassReleaseTooOld
        expr: |
          sum by (cluster) (increase(shardglass_transport_failures_total{reason="tooOld"}[10m])) > 0
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "A replica of {{ $labels.cluster }} is turned away: its release is too old"
          description: "It does not know the rules by which the cluster goes. Its group goes on without it, with one failure less to spare."
          panel: "overview: Which rules does each replica know?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassreleasetooold"
  - name: shardglass-clients
    rules:
      - alert: ShardglassErrorBudgetBurnsFast
        expr: |
          cluster:shardglass_request_errors:ratio_rate1h > 14.4 * 0.001 and cluster:shardglass_request_errors:ratio_rate5m > 14.4 * 0.001
        for: 60s
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} fails {{ $value | humanizePercentage }} of its requests"
          description: "At this rate the errors of a month (0.1 % of all requests) are used up in two days. Burning over an hour, and in the last five minutes."
          panel: "overview: How many requests does the cluster fail?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglasserrorbudgetburnsfast"
      - alert: ShardglassErrorBudgetBurns
        expr: |
          cluster:shardglass_request_errors:ratio_rate6h > 6 * 0.001 and cluster:shardglass_request_errors:ratio_rate30m > 6 * 0.001
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} failed {{ $value | humanizePercentage }} over six hours"
          description: "At this rate the errors of a month are used up in five days. Burning over six hours, and in the last half."
          panel: "overview: How many requests does the cluster fail?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglasserrorbudgetburns"
      - alert: ShardglassErrorBudgetLeaks
        expr: |
          cluster:shardglass_request_errors:ratio_rate3d > 1 * 0.001 and cluster:shardglass_request_errors:ratio_rate6h > 1 * 0.001
        for: 3600s
        labels:
          severity: info
        annotations:
          summary: "Cluster {{ $labels.cluster }} will not keep its error budget"
          description: "Over three days it failed {{ $value | humanizePercentage }} of its requests, more than the 0.1 % that it may."
          panel: "overview: How many requests does the cluster fail?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglasserrorbudgetleaks"
      - alert: ShardglassSlowRequests
        expr: |
          cluster_op:shardglass_request_duration_seconds:p99_rate5m{op=~"get|put|puthash|delete"} > 0.25
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "One {{ $labels.op }} in a hundred takes over {{ $value | humanizeDuration }}"
          description: "The limit is 0.25 s. The parts of an instance tell whether it waits for a disk, a peer or the queue."
          panel: "overview: Which operation is slow?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassslowrequests"
      - alert: ShardglassOverloaded
        expr: |
          sum by (cluster, role, group) (rate(shardglass_requests_total{code="overloaded"}[1m])) > 1
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }} refuses requests: too much is waiting"
          description: "{{ $value | humanize }} requests each second are refused before they change anything."
          panel: "overview: Which errors are answered?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassoverloaded"
  - name: shardglass-processes
    rules:
      - alert: ShardglassEventLoopSaturated
        expr: |
          shardglass_event_loop_utilization_ratio > 0.95
        for: 120s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} has no time left"
          description: "Its event loop is busy {{ $value | humanizePercentage }} of the time: everything waits, and soon others take it for dead."
          panel: "runtime-and-tracing: How busy is each process?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglasseventloopsaturated"
      - alert: ShardglassProcessorStarved
        expr: |
          replica:shardglass_event_loop_lag_seconds:p90_rate5m > 0.1 unless on (cluster, role, group) group:shardglass_left:max
        for: 120s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} does not get its turn on the processor"
          description: "One timer in ten fires over {{ $value | humanizeDuration }} late. Others on the machine have the processor, and its disk, its peers and its clients only seem to be slow."
          panel: "runtime-and-tracing: How late do timers fire?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassprocessorstarved"
      - alert: ShardglassRestarting
        expr: |
          changes(process_start_time_seconds{role=~"shardmaster|shardkv|archive"}[15m]) >= 3
        for: 0s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} was started {{ $value }} times in a quarter of an hour"
          description: "Its supervisor starts it again and again. A broken invariant, damage in its log or a refusal to start ends a process on purpose; it prints why."
          panel: "runtime-and-tracing: Which process started when?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassrestarting"
      - alert: ShardglassFileDescriptors
        expr: |
          process_open_fds{role=~"shardmaster|shardkv|archive"} / process_max_fds > 0.8
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} has {{ $value | humanizePercentage }} of its files and connections open"
          description: "At the limit it accepts no connection and opens no segment of its log."
          panel: "runtime-and-tracing: Open files and connections"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassfiledescriptors"
  - name: shardglass-disks
    rules:
      - alert: ShardglassFsyncSlow
        expr: |
          histogram_quantile(0.99, sum by (cluster, role, group, replica, le) (rate(shardglass_wal_sync_duration_seconds_bucket[5m]))) > 0.1
          unless on (cluster, role, group, replica) replica:shardglass_event_loop_lag_seconds:p90_rate5m > 0.1
          unless on (cluster, role, group) group:shardglass_left:max
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }}: the disk takes {{ $value | humanizeDuration }}"
          description: "One write to the log in a hundred takes longer than 0.1 s. Every answer waits for a quorum of disks; a leader whose disk stands still steps down."
          panel: "storage: How long does the disk take?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassfsyncslow"
      - alert: ShardglassDiskFull
        expr: |
          shardglass_wal_is_full == 1 or increase(shardglass_store_full_rounds_total[5m]) > 0
        for: 0s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} has no room left on its disk"
          description: "Its log or its store could not be written. It keeps what it has and tries again; it makes no promise that is not on disk."
          panel: "storage: Has a disk no room left?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassdiskfull"
      - alert: ShardglassDiskFilling
        expr: |
          shardglass_disk_free_bytes / shardglass_disk_size_bytes < 0.1
          or
          (
            shardglass_disk_free_bytes / shardglass_disk_size_bytes < 0.4
            and predict_linear(shardglass_disk_free_bytes[1h], 4 * 3600) < 0
          )
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }}: {{ $value | humanizePercentage }} of its disk is free"
          description: "Less than a tenth is free, or less than four tenths and at the rate of the last hour it is full within four hours."
          panel: "storage: How much room is left?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassdiskfilling"
      - alert: ShardglassStoreBehind
        expr: |
          shardglass_paxos_applied_slot - shardglass_paxos_durable_slot > 100000
        for: 300s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }}: the store is {{ $value }} slots behind the log"
          description: "Changes are in memory and in the log, and do not get into the store on disk. The log cannot be cut, and a restart would take long."
          panel: "storage: Applied, and not durable in the store yet"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassstorebehind"
  - name: shardglass-shards
    rules:
      - alert: ShardglassShardTwoOwners
        expr: |
          count by (cluster, shard) (shardglass_shard_serving == 1 and on (cluster, role, group, replica) shardglass_paxos_is_leader == 1) > 1
        for: 60s
        labels:
          severity: critical
        annotations:
          summary: "Shard {{ $labels.shard }} is served by {{ $value }} groups"
          description: "This must never be: the giver is frozen before the taker serves. A leader cut off from its group may claim it until it steps down, and no longer."
          panel: "shards-and-handoff: Is every shard served, and by one group?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassshardtwoowners"
      - alert: ShardglassShardNoOwner
        expr: |
          max by (cluster, shard) (shardglass_shard_serving) == 0
        for: 60s
        labels:
          severity: critical
        annotations:
          summary: "Nobody serves shard {{ $labels.shard }}"
          description: "Its keys can neither be read nor written. Either its group is down, or its handoff does not end, or it belongs to no group."
          panel: "shards-and-handoff: Is every shard served, and by one group?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassshardnoowner"
      - alert: ShardglassHandoffStuck
        expr: |
          max by (cluster, group) (shardglass_handoff_oldest_age_seconds) > 60 unless on (cluster) (sum by (cluster) (increase(shardglass_handoff_bytes_total{direction="in"}[1m])) > 0 or sum by (cluster) (increase(shardglass_handoffs_total{direction="in"}[1m])) > 0)
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "Group {{ $labels.group }}: a handoff has been under way for {{ $value | humanizeDuration }}, and nothing arrives"
          description: "Mostly the group at the other end has no majority or cannot be reached. The shard is not lost: the giver keeps it until the taker has it."
          panel: "shards-and-handoff: How long have handoffs been under way?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglasshandoffstuck"
      - alert: ShardglassMovedShardDiffers
        expr: |
          max by (cluster, group) (shardglass_shards{phase="kept"}) > 0
        for: 0s
        labels:
          severity: critical
        annotations:
          summary: "Group {{ $labels.group }} gave shards away that arrived as something else"
          description: "The next owner serves what it has. The giver keeps its own data of {{ $value }} shards until they come back."
          panel: "shards-and-handoff: In which phase are the shards?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassmovedsharddiffers"
      - alert: ShardglassConfigBehind
        expr: |
          max by (cluster) (shardglass_master_config_number) - on (cluster) group_right () max by (cluster, group) (shardglass_config_number) > 0 unless on (cluster, group) group:shardglass_left:max unless on (cluster) (sum by (cluster) (increase(shardglass_handoff_bytes_total{direction="in"}[1m])) > 0 or sum by (cluster) (increase(shardglass_handoffs_total{direction="in"}[1m])) > 0)
        for: 120s
        labels:
          severity: critical
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value }} configurations behind"
          description: "It has not adopted the newest configuration: it waits for shards of an earlier one, has no majority, or reaches no shardmaster."
          panel: "shards-and-handoff: Does every group follow the configuration?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassconfigbehind"
      - alert: ShardglassMasterUnreachable
        expr: |
          max by (cluster, group) (shardglass_config_poll_age_seconds) > 10 unless on (cluster, group) group:shardglass_left:max
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} reaches no shardmaster"
          description: "Not for {{ $value | humanizeDuration }}. It goes on serving what it has, and follows no change."
          panel: "shards-and-handoff: How long ago did a shardmaster answer?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassmasterunreachable"
      - alert: ShardglassShardsUnassigned
        expr: |
          max by (cluster) (shardglass_master_group_shards{owner="0"}) > 0 and on (cluster) max by (cluster) (shardglass_master_config_number) > 0
        for: 60s
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} shards belong to no group"
          description: "All groups left. The last holders keep the data frozen until a group joins."
          panel: "shards-and-handoff: How many shards does each group have?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassshardsunassigned"
      - alert: ShardglassUnbalanced
        expr: |
          max by (cluster) (shardglass_master_shard_spread) > 1
        for: 900s
        labels:
          severity: info
        annotations:
          summary: "The groups’ shares of shards differ by {{ $value }}"
          description: "Shards were moved by hand. The next join or leave evens out those that are not pinned."
          panel: "shards-and-handoff: Groups, and how even their shares are"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassunbalanced"
  - name: shardglass-traces
    rules:
      - alert: ShardglassSpansLost
        expr: |
          sum by (cluster, role, group, replica, result) (increase(shardglass_trace_spans_total{result=~"dropped|failed"}[5m])) > 0
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} lost {{ $value | humanize }} spans ({{ $labels.result }})"
          description: "Some instances or handoffs of the last five minutes have no trace. The archive was away for longer than the queue reaches, or it refuses spans, or somebody paused tracing."
          panel: "runtime-and-tracing: Is every span exported?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassspanslost"
      - alert: ShardglassArchiveDown
        expr: |
          up{role="archive"} == 0
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "The trace archive is down"
          description: "Keys are served as before. Nodes keep their spans up to a bound, and lose them from then on."
          panel: "runtime-and-tracing: Spans that wait for export"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassarchivedown"
      - alert: ShardglassArchiveSilent
        expr: |
          sum by (cluster) (rate(shardglass_archive_spans_total{result="stored"}[5m])) == 0 and sum by (cluster) (rate(shardglass_paxos_instances_total[5m])) > 0
        for: 120s
        labels:
          severity: warning
        annotations:
          summary: "Instances are decided, and the archive stores nothing"
          description: "Nodes export elsewhere (OTEL_ variables), or cannot reach the archive."
          panel: "runtime-and-tracing: What does the archive take in?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassarchivesilent"
      - alert: ShardglassArchiveRejects
        expr: |
          sum by (cluster) (increase(shardglass_archive_spans_total{result="rejected"}[5m])) > 0
        for: 60s
        labels:
          severity: warning
        annotations:
          summary: "The archive refused {{ $value | humanize }} spans"
          description: "They were malformed or over a bound. Nodes of another version, or a stranger."
          panel: "runtime-and-tracing: How does the archive answer exports?"
          runbook_url: "http://127.0.0.1:4400/runbook#shardglassarchiverejects"
