# Made by `npm run grafana` from ops/observe; edit that, not this.
groups:
  - name: shardglass-recorded
    rules:
      # Requests answered each second.
      - record: cluster:shardglass_requests:rate5m
        expr: |
          sum by (cluster) (rate(shardglass_requests_total{op!="other"}[5m]))
      # Of these, requests that the cluster failed.
      - record: cluster:shardglass_request_errors:rate5m
        expr: |
          sum by (cluster) (rate(shardglass_requests_total{op!="other", code=~"internal|no-leader|no-group|shard-moving|overloaded|not-ready|timeout|disk-full"}[5m]))
          or 0 * sum by (cluster) (rate(shardglass_requests_total{op!="other"}[5m]))
      # Share of requests that the cluster failed, over 5m.
      - record: cluster:shardglass_request_errors:ratio_rate5m
        expr: |
          cluster:shardglass_request_errors:rate5m / cluster:shardglass_requests:rate5m
      # 99 of 100 requests of each kind are answered faster.
      - record: cluster_op:shardglass_request_duration_seconds:p99_rate5m
        expr: |
          histogram_quantile(0.99, sum by (cluster, op, le) (rate(shardglass_request_duration_seconds_bucket[5m])))
      # One timer in ten fires later than this: the process did not get its turn.
      - record: replica:shardglass_event_loop_lag_seconds:p90_rate5m
        expr: |
          histogram_quantile(0.9, sum by (cluster, role, group, replica, le) (rate(shardglass_event_loop_lag_seconds_bucket[5m])))
      # Groups in the newest configuration that a shardmaster which answers has; their shards.
      - record: group:shardglass_configured:max
        expr: |
          max by (cluster, group) (label_replace(
            shardglass_master_group_shards and on (cluster, replica) (
              shardglass_master_config_number
              == on (cluster) group_left () max by (cluster) (shardglass_master_config_number)
            ),
            "group", "$1", "owner", "(.+)"
          ))
      # Groups that are scraped, are not in it, and hold no shard: spares, and those that left.
      - record: group:shardglass_left:max
        expr: |
          max by (cluster, role, group) (up{role="shardkv"})
          and on (cluster) group:shardglass_configured:max
          unless on (cluster, group) group:shardglass_configured:max
          unless on (cluster, group) max by (cluster, group) (shardglass_shards) > 0
      # Replicas that a group should have.
      - record: group:shardglass_replicas:count
        expr: |
          count by (cluster, role, group) (max by (cluster, role, group, replica) (up{role=~"shardmaster|shardkv"}))
          unless on (cluster, role, group) group:shardglass_left:max
      # Of these, replicas that answer.
      - record: group:shardglass_replicas_up:count
        expr: |
          sum by (cluster, role, group) (max by (cluster, role, group, replica) (up{role=~"shardmaster|shardkv"}))
          unless on (cluster, role, group) group:shardglass_left:max
      # Replicas that are up and have a vote; one that does not answer has none.
      - record: group:shardglass_voters:sum
        expr: |
          sum by (cluster, role, group) (shardglass_paxos_is_voter or 0 * up{role=~"shardmaster|shardkv"})
          unless on (cluster, role, group) group:shardglass_left:max
      # Replicas of which a majority is needed: not those that were added and still learn.
      - record: group:shardglass_members:min
        expr: |
          max by (cluster, role, group) (shardglass_paxos_members > 0) < group:shardglass_replicas:count
          or group:shardglass_replicas:count
      # Voters that may fail before the majority is lost; below 0 it is.
      - record: group:shardglass_failures_survived:min
        expr: |
          group:shardglass_voters:sum - floor(group:shardglass_members:min / 2) - 1
  - name: shardglass-recorded-long
    interval: 30s
    rules:
      # Share of requests that the cluster failed, over 30m.
      - record: cluster:shardglass_request_errors:ratio_rate30m
        expr: |
          avg_over_time(cluster:shardglass_request_errors:rate5m[30m])
          / avg_over_time(cluster:shardglass_requests:rate5m[30m])
      # Share of requests that the cluster failed, over 1h.
      - record: cluster:shardglass_request_errors:ratio_rate1h
        expr: |
          avg_over_time(cluster:shardglass_request_errors:rate5m[1h])
          / avg_over_time(cluster:shardglass_requests:rate5m[1h])
      # Share of requests that the cluster failed, over 6h.
      - record: cluster:shardglass_request_errors:ratio_rate6h
        expr: |
          avg_over_time(cluster:shardglass_request_errors:rate5m[6h])
          / avg_over_time(cluster:shardglass_requests:rate5m[6h])
      # Share of requests that the cluster failed, over 3d.
      - record: cluster:shardglass_request_errors:ratio_rate3d
        expr: |
          avg_over_time(cluster:shardglass_request_errors:rate5m[3d])
          / avg_over_time(cluster:shardglass_requests:rate5m[3d])
