// The tools of `npm run lab`, by name.

/** The program below `test/lab`, a summary, and its arguments unless it prints its own `--help`. */
type Tool = readonly [file: string, summary: string, usage?: string]

export const TOOLS: Readonly<Record<string, Tool>> = {
  promises: ['promises/run-promises.ts', "measure the manual's promises of time and idle CPU"],
  chaos: ['chaos/run-chaos.ts', 'inject faults into real processes and check the history'],
  'cluster-cost': ['run-cluster-cost.ts', 'messages and bytes at up to 300 groups, simulated'],
  size: ['size/run-size.ts', 'load, heal, move, back up and delete gigabytes on four machines'],
  'many-keyspaces': [
    'keyspaces/run-many-keyspaces.ts',
    'connections, idle CPU and failover with every keyspace watched at three fronts',
    '[--keyspaces 1000] [--seconds 50] [--empty-seconds 15] [--settle-seconds 30] [--failovers 1] [--root CHECKOUT]',
  ],
  noise: [
    'noise/run-noise.ts',
    'a quiet tenant beside noisy ones, on machines of 2 GiB; native-disks needs root',
    '[--only NOISE,…] [--groups same,other] [--seconds 10] [--root CHECKOUT]',
  ],
  'keyspace-size': [
    'keyspaces/run-keyspace-size.ts',
    'calls and a paged list as a keyspace grows tenfold',
    '[--keys 500000]',
  ],
  'keyspace-soak': [
    'keyspaces/run-keyspace-soak.ts',
    "overwrite ten times a keyspace's quota; memory and disk must level off",
  ],
  powercut: [
    'chaos/run-powercut.ts',
    'cut the power under load; no acknowledged write may be lost',
    '[--cycles 200] [--control-cycles 10] [--load-ms 300] [--groups 1]',
  ],
  crashpoints: [
    'chaos/run-crashpoints.ts',
    'crash a replica at each of its file operations',
    '[--every 1] [--only log|store|identity]',
  ],
  recovery: [
    'chaos/run-recovery.ts',
    'measure failover time',
    '[--fault kill,stop,pause,partition,slow-disk,repartition] [--times 20] [--groups 1] [--results FILE]',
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
  transfers: ['compare/run-transfers.ts', 'contended and uncontended transact, beside etcd'],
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
  kubernetes: [
    'kubernetes/run-kubernetes.ts',
    'drill the chart on a real Kubernetes, or replace its etcd',
  ],
  incident: ['incidents/run-incident.ts', 'cause an incident, and time its diagnosis'],
  screenshots: ['run-screenshots.ts', 'save every dashboard page, under load and in an incident'],
  load: ['load/run-load.ts', 'generate load on a running cluster'],
  compare: ['compare/run-compare.ts', 'benchmark beside etcd, Redis and bare servers'],
  'scale-out': ['compare/run-scale-out.ts', 'what further groups cost, under load or at rest'],
  slow: ['slow/run-slow.ts', 'calls under a CPU quota beside etcd, in a crowd, or in a rollout'],
  work: ['work/run-work.ts', 'count calls, allocation and system calls per put and get'],
  handoff: ['load/run-handoff.ts', 'latency while shards move'],
  watchers: [
    'run-watchers.ts',
    'cost, memory and failover time of watches',
    '[--measure cost|memory|failover] [--pairs 3] [--seconds 3] [--watchers 1000]',
  ],
}
