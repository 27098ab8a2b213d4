// The tools of `npm run lab`, by name.

/** The program below `test/lab`, a summary, and its arguments unless it prints its own `--help`. */
type Tool = readonly [file: string, summary: string, usage?: string]

export const TOOLS: Readonly<Record<string, Tool>> = {
  chaos: ['chaos/run-chaos.ts', 'inject faults into real processes and check the history'],
  'backup-pause': ['run-backup-pause.ts', "how long a backup's cut delays writes, simulated"],
  'cluster-cost': ['run-cluster-cost.ts', 'messages and bytes at 10 and 100 groups, simulated'],
  'wide-transactions': ['run-wide-transactions.ts', 'transactions over 64 shards, simulated'],
  contention: ['run-contention.ts', 'commits on ten hot accounts by number of clients, simulated'],
  heal: ['run-heal.ts', 'time from the death of a machine to full strength', '[--megabytes 200]'],
  handshakes: [
    'run-handshakes.ts',
    'TLS handshakes while replicas stall, and many new Clerks at once',
    '[--seconds 30] [--clerks 500] [--timeout-ms 10000]',
  ],
  powercut: [
    'chaos/run-powercut.ts',
    'cut the power under load; no acknowledged write may be lost',
    '[--cycles 200] [--control-cycles 10] [--load-ms 300]',
  ],
  crashpoints: [
    'chaos/run-crashpoints.ts',
    'crash a replica at each of its file operations',
    '[--every 1] [--only log|store|identity]',
  ],
  recovery: [
    'chaos/run-recovery.ts',
    'measure failover time',
    '[--fault kill,pause,partition,slow-disk,repartition] [--times 20] [--results FILE]',
  ],
  soak: [
    'chaos/run-soak.ts',
    'track memory, files and disk under steady load',
    '[--minutes 60] [--rate N] [--warm-up MINUTES] [--samples FILE] [--lazy] [--read FILE]',
  ],
  upgrades: [
    'run-upgrades.ts',
    'rolling upgrades and rollbacks under load',
    '[--times 20] [--from SEED]',
  ],
  course: [
    '../cluster/course-real/run.ts',
    'repeat the MIT 6.824 cases with real processes',
    '[--times 50] [--full] [--counts FILE] [--seconds N] [FILE…]',
  ],
  tls: [
    'compare/run-tls.ts',
    'compare puts and gets with and without TLS',
    '[--seconds 4] [--rounds 3] [--clients 64]',
  ],
  transfers: ['compare/run-transfers.ts', 'contended and uncontended transact, beside etcd'],
  locks: [
    'compare/run-locks.ts',
    'pass many waiters through one lock, beside etcd',
    '[--waiters 100] [--hold-ms 10] [--rounds 3]',
  ],
  backup: [
    'backup/run-backup.ts',
    'speed and memory of backup and restore, and what --follow costs clients',
    '[--measure speed,follow,memory] [--speed-mb 30] [--memory-mb 200,2000] [--seconds 12] [--pairs 2]',
  ],
  job: [
    'run-job.ts',
    'import files, reconfigure, kill nodes, and read everything back',
    '[--folder DIR] [--mb 50]',
  ],
  found: ['run-found.ts', 'measure how soon a diverged replica is detected', '[--megabytes 100]'],
  incident: ['incidents/run-incident.ts', 'cause an incident, and time its diagnosis'],
  healthy: ['incidents/run-healthy.ts', 'run all examples and report any finding or alert'],
  'observe-cost': [
    'compare/run-observe-cost.ts',
    'what recording, probing, hot keys and the audit cost puts',
  ],
  'observe-check': [
    'run-observe-check.ts',
    'check the alerts against a real Prometheus and Alertmanager',
    '[--minutes 10]',
  ],
  screenshots: ['run-screenshots.ts', 'save every dashboard page, under load and in an incident'],
  load: ['load/run-load.ts', 'generate load on a running cluster'],
  compare: ['compare/run-compare.ts', 'benchmark beside etcd, Redis and bare servers'],
  scaling: ['compare/run-scaling.ts', 'measure how the cost of an operation grows'],
  'scale-out': ['compare/run-scale-out.ts', 'CPU of the busiest process at 1 to 8 groups'],
  work: ['work/run-work.ts', 'count calls, allocation and system calls per put and get'],
  overload: ['load/run-overload.ts', 'responses and elections at five times the capacity'],
  handoff: ['load/run-handoff.ts', 'latency while shards move'],
  members: ['load/run-members.ts', 'latency while replicas are replaced'],
  prefix: ['load/run-prefix.ts', 'import, list, export and delete a large prefix'],
  watchers: [
    'run-watchers.ts',
    'cost, memory and failover time of watches',
    '[--measure cost|memory|failover] [--pairs 3] [--seconds 3] [--watchers 1000]',
  ],
  responses: [
    'run-responses.ts',
    'memory and pauses of a node with many large responses',
    '[CASE…] [--clients 500] [--heap 256] [--groups 1] [--against DIR]',
  ],
  dev: ['run-dev.ts', 'time to the first put and memory of shardglass dev', '[--times 10]'],
  idle: ['run-idle.ts', 'CPU and memory of an idle local cluster', '[--seconds 15] [--after 30]'],
  dashboards: [
    'run-dashboards.ts',
    'throughput with and without open dashboards',
    '[--pairs 8] [--seconds 4] [--open 50]',
  ],
  'archive-bench': [
    'run-archive-bench.ts',
    'ingest and query speed of the trace archive',
    '[--spans N] [--gzip] [--sync full]',
  ],
  'history-bench': [
    'run-history-bench.ts',
    'CPU and bytes per write of key history',
    '[--writes N] [--rate 1000] [--shards 64] [--tokens 1]',
  ],
  'metrics-cost': ['run-metrics-cost.ts', 'CPU to count a request and to serve a scrape', ''],
  'put-path': ['run-put-path.ts', 'list the files that a put runs through', ''],
}
