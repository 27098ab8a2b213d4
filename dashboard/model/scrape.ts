// The few families of a node's `/metrics` that the pages draw. Names are those of
// server/telemetry/metrics/metric-catalog.ts.

/** Upper bound in seconds → observations at or below it. */
export type Buckets = ReadonlyMap<number, number>

export type Scrape = {
  /** Client operations answered. */
  readonly requests: number
  readonly latency: Buckets
  readonly sync: Buckets
  /** Replica → how long its answers to this leader took. */
  readonly peers: ReadonlyMap<string, Buckets>
  /** Counters and gauges that tell of trouble; not there where the node has none. */
  readonly signs: ReadonlyMap<SignName, number>
  /** Shard → key operations answered; empty where the nodes do not count them by shard. */
  readonly shards: ReadonlyMap<number, number>
  /** Null where the node keeps nothing on a disk. */
  readonly disk: Disk | null
}

/** In bytes. */
export type Disk = {
  /** By the node's own log and store. */
  readonly used: number
  readonly free: number
  readonly size: number
}

/** Which series make up a sign: its family, and what its labels are to match. */
const SIGNS = {
  asked: ['shardglass_requests_total', /^(?!.*(?:^|,)op="other")/],
  // As in ops/recording.yml.
  failed: [
    'shardglass_requests_total',
    /^(?!.*(?:^|,)op="other").*(?:^|,)code="(?:internal|no-leader|no-group|shard-moving|overloaded|not-ready|timeout|disk-full)"/,
  ],
  overloaded: ['shardglass_requests_total', /(?:^|,)code="overloaded"/],
  refused: ['shardglass_paxos_rejections_total', /^(?!.*phase="heartbeat")/],
  spansLost: ['shardglass_trace_spans_total', /(?:^|,)result="(?:dropped|failed)"/],
  busy: ['shardglass_event_loop_utilization_ratio', /^/],
  logFull: ['shardglass_wal_is_full', /^/],
  storeFull: ['shardglass_store_full_rounds_total', /^/],
  pollAge: ['shardglass_config_poll_age_seconds', /^/],
  backupAge: ['shardglass_backup_age_seconds', /^/],
  backupAlertAfter: ['shardglass_backup_alert_after_seconds', /^/],
  files: ['process_open_fds', /^/],
  filesMax: ['process_max_fds', /^/],
} as const

export type SignName = keyof typeof SIGNS

const SIGN_NAMES = Object.keys(SIGNS) as readonly SignName[]
const SIGNS_OF = new Map<string, readonly SignName[]>(
  SIGN_NAMES.map(name => {
    const [family] = SIGNS[name]
    return [family, SIGN_NAMES.filter(other => SIGNS[other][0] === family)]
  }),
)

const PEERS = 'shardglass_paxos_peer_answer_seconds_bucket'
const REQUESTS = 'shardglass_requests_total'
const LATENCY = 'shardglass_request_duration_seconds_bucket'
const BY_SHARD = 'shardglass_shard_operations_total'
const SYNC = 'shardglass_wal_sync_duration_seconds_bucket'
const DISK = {
  log: 'shardglass_wal_bytes',
  store: 'shardglass_store_bytes',
  free: 'shardglass_disk_free_bytes',
  size: 'shardglass_disk_size_bytes',
} as const
const ON_DISK: ReadonlySet<string> = new Set(Object.values(DISK))

/** Health, status and metrics: asked for by machines, this one too. */
const OTHER = /(?:^|,)op="other"/

/** Reads Prometheus text, and OpenMetrics as well; lines that it does not know are passed over. */
export function scrapeOf(text: string): Scrape {
  let requests = 0
  const latency = new Map<number, number>()
  const sync = new Map<number, number>()
  const shards = new Map<number, number>()
  const onDisk = new Map<string, number>()
  const peers = new Map<string, Map<number, number>>()
  const signs = new Map<SignName, number>()
  for (const line of text.split('\n')) {
    if (!line.startsWith('shardglass_') && !line.startsWith('process_')) continue
    const match = /^(\w+)(?:\{([^}]*)\})? (\S+)/.exec(line)
    const value = Number(match?.[3])
    if (match === null || !Number.isFinite(value)) continue
    const [, name = '', labels = ''] = match
    for (const sign of SIGNS_OF.get(name) ?? []) {
      if (SIGNS[sign][1].test(labels)) signs.set(sign, (signs.get(sign) ?? 0) + value)
    }
    if (name === REQUESTS) requests += OTHER.test(labels) ? 0 : value
    else if (name === LATENCY) addTo(latency, labels, value)
    else if (name === SYNC) addTo(sync, labels, value)
    else if (name === PEERS) addToPeer(peers, labels, value)
    else if (name === BY_SHARD) addToShard(shards, labels, value)
    else if (ON_DISK.has(name)) onDisk.set(name, value)
  }
  return { requests, latency, sync, peers, signs, shards, disk: diskOf(onDisk) }
}

function diskOf(values: ReadonlyMap<string, number>): Disk | null {
  const [free, size] = [values.get(DISK.free), values.get(DISK.size)]
  if (free === undefined || size === undefined) return null
  return { used: (values.get(DISK.log) ?? 0) + (values.get(DISK.store) ?? 0), free, size }
}

function addTo(buckets: Map<number, number>, labels: string, value: number): void {
  const text = /(?:^|,)le="([^"]+)"/.exec(labels)?.[1]
  if (text === undefined) return
  const bound = text === '+Inf' ? Number.POSITIVE_INFINITY : Number(text)
  buckets.set(bound, (buckets.get(bound) ?? 0) + value)
}

function addToPeer(peers: Map<string, Map<number, number>>, labels: string, value: number): void {
  const peer = /(?:^|,)peer="([^"]*)"/.exec(labels)?.[1] ?? ''
  const buckets = peers.get(peer) ?? new Map<number, number>()
  peers.set(peer, buckets)
  addTo(buckets, labels, value)
}

function addToShard(shards: Map<number, number>, labels: string, value: number): void {
  const text = /(?:^|,)shard="(\d+)"/.exec(labels)?.[1]
  if (text === undefined) return
  const shard = Number(text)
  shards.set(shard, (shards.get(shard) ?? 0) + value)
}

/** Of what came in between, over all nodes; within a bucket as if spread evenly. */
export function quantile(
  share: number,
  pairs: readonly (readonly [Buckets, Buckets])[],
): number | null {
  const counts = new Map<number, number>()
  for (const [before, after] of pairs) {
    for (const [bound, count] of after) {
      const since = Math.max(0, count - (before.get(bound) ?? 0))
      counts.set(bound, (counts.get(bound) ?? 0) + since)
    }
  }
  const bounds = [...counts.keys()].sort((one, other) => one - other)
  const total = counts.get(Number.POSITIVE_INFINITY) ?? 0
  if (total === 0) return null
  let [low, below] = [0, 0]
  for (const bound of bounds) {
    const count = counts.get(bound) ?? 0
    if (count >= share * total) {
      if (bound === Number.POSITIVE_INFINITY) return low
      const inside = count - below
      return inside === 0 ? bound : low + ((bound - low) * (share * total - below)) / inside
    }
    low = bound
    below = count
  }
  return low
}
