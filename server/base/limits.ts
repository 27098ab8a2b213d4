// The shared limits and timeouts, each with its reason. Those that affect how a command is applied
// are in rules.ts. Times are in ms unless the name says otherwise.

// Requests (contract of the HTTP API).
/** A key's length in bytes of UTF-8. LMDB takes keys of up to 1,978 bytes. */
export const KEY_BYTES_MAX = 1024
/** A value's length. One value must fit into one slot with room to spare. */
export const VALUE_BYTES_MAX = 1024 * 1024
/** Keys in one transaction. */
export const ATOMIC_KEYS_MAX = 1_000
/** A transaction fails if it waits this long for a lock. */
export const ATOMIC_MS = 5_000
/** The total time limit of a transaction, even if it keeps acquiring further locks. */
export const ATOMIC_TOTAL_MS = 30_000
/** Transactions in flight on one leader. */
export const ATOMICS_MAX = 2_000
/**
 * How long a coordinator waits for a participant on a calm cluster. The other waits of transactions
 * are multiples of this timeout, and grow with it (shardkv/response-timeout.ts).
 */
export const TASK_TIMEOUT_MS = 100
/**
 * Requests that may wait for locked keys on one leader. Further ones are rejected, and their
 * clients retry.
 */
export const LOCK_WAITS_MAX = 4_000
/** The longest TTL. A key that must last longer should have none. */
export const TTL_MS_MAX = 10 * 365 * 24 * 3_600_000
/** Operations in one batch request. */
export const BATCH_REQUEST_OPS_MAX = 1000
/** The size of a batch request's body: enough for many small values, or a few large ones. */
export const BATCH_REQUEST_BYTES_MAX = 8 * 1024 * 1024
/**
 * The total size of the values in the reply to a batch of gets, which must fit into a peer message.
 */
export const GETS_BYTES_MAX = 8 * 1024 * 1024
/** Keys in one page of a list. */
export const LIST_KEYS_MAX = 1_000
/** Keys that one request deletes by prefix. Its response says where the next one goes on. */
export const DELETE_KEYS_MAX = 10_000
/** The longest wait of a bulk request for the pacer: half of what a Clerk's first attempt allows. */
export const PACED_WAIT_MS_MAX = 200
/** Writes in one page of a key's history: by default, and at most. */
export const KEY_HISTORY_LIMIT = 20
export const KEY_HISTORY_LIMIT_MAX = 1_000
/** Bytes that one group returns per page. The last value may exceed it. */
export const LIST_BYTES_MAX = 1024 * 1024
/** The stored bytes that a group reads for one page, even if it returns only their keys. */
export const LIST_READ_BYTES_MAX = 8 * 1024 * 1024
/** A replica starts no further read in a step that has read this much from its store. */
export const STEP_READ_BYTES_MAX = 16 * 1024 * 1024
/** Keys in one snapshot read, which a node assembles in memory. A backup has no such limit. */
export const SNAPSHOT_KEYS_MAX = 10_000
/** The size of a snapshot read's keys, and of the values that it returns. */
export const SNAPSHOT_BYTES_MAX = 8 * 1024 * 1024
/** Snapshot reads in flight in a process or leader. A leader tests each write against all of them. */
export const SNAPSHOT_READS_MAX = 256
/** The keys and values that all snapshot reads of one process may hold. */
export const SNAPSHOT_NODE_BYTES_MAX = 128 * 1024 * 1024
/** How long writers wait for a snapshot read whose node has died, on a fast network. */
export const SNAPSHOT_PAUSE_MS = 100
/** The same on slow disks or links. Participants abort a transaction that stalls for 750 ms. */
export const SNAPSHOT_PAUSE_MS_MAX = 700
/**
 * The values that a transaction may read beside its writes; each get has an equal share. They are
 * stored in the client's session, so that a retry returns them unchanged.
 */
export const ATOMIC_READ_BYTES_MAX = VALUE_BYTES_MAX
/**
 * A group that has polled the shardmasters within this time is taken to have a working majority,
 * even if one of its replicas reports otherwise.
 */
export const GROUP_SILENT_MS = 5_000
/**
 * The memory for the newest changes of keys, with their values, that a replica keeps for watchers.
 */
export const RECENT_BYTES = 16 * 1024 * 1024
/**
 * A node's long poll for changes returns empty after this time, within the timeout of one attempt.
 */
export const FEED_WAIT_MS = 600
/** Long polls for changes that may wait at a group's leader. */
export const FEEDS_MAX = 1_000
/**
 * Shards that one watch may cover. Its cursor has one number per shard, and is sent with every
 * request.
 */
export const WATCH_SHARDS_MAX = 4_096
/** Shards that a group scans for one page before it yields to other requests. */
export const LIST_SHARDS = 256
export const CLIENT_ID_LENGTH_MAX = 64
/** Requests of one client in flight, and so the largest spread of its request numbers. */
export const CLIENT_OUTSTANDING_MAX = 64
/**
 * The timeout of a request whose caller sets none. It outlasts an election, and a shard's pause
 * during a handoff.
 */
export const REQUEST_TIMEOUT_MS = 10_000
/**
 * The longest deadline that a client may request (`Shardglass-Timeout-Ms`). One that has not read its
 * response for this long has given up, and loses its connection.
 */
export const REQUEST_TIMEOUT_MS_MAX = 60_000
/**
 * How long a client acts on a guess about its routes before it checks again: that a node must
 * forward, that a group still has a shard, that its configuration will do. An election is shorter.
 */
export const ROUTE_RECHECK_MS = 1_000
/** Configurations in one response; each includes all shards and groups. */
export const HISTORY_MAX = 1000

// Keyspaces.
/** A key's length. With the longest prefix of its rows, it has the 1,900 bytes that the store takes. */
export const KEYSPACE_KEY_BYTES_MAX = 1_880
/** The size of one request of etcd's protocol, and so of a value: etcd's default, and the most. */
export const KEYSPACE_REQUEST_BYTES = 1.5 * 1024 * 1024
export const KEYSPACE_REQUEST_BYTES_MAX = 4 * 1024 * 1024
/** The keyspaces of a cluster, with `default`. */
export const KEYSPACES_MAX = 1_000
/**
 * The operations in a branch of a transaction, by etcd's default. A nested one gets what its parent
 * leaves. This also bounds the levels of nesting in a keyspace that allows more operations.
 */
export const TXN_OPS_MAX = 128
/** The most operations that a keyspace can be set to allow. */
export const KEYSPACE_TXN_OPS_MAX = 1_024
export const LEASE_SECONDS_MAX = 9_000_000_000
/** Calls in one batch from the front to a leader. */
export const KEYSPACE_CALLS_MAX = 1_000
/**
 * The size of such a batch, in which a read of one key names it twice. With PIPELINE_BYTES_MAX, it
 * must fit into MESSAGE_BYTES_MAX.
 */
export const KEYSPACE_BATCH_BYTES_MAX = 7 * 1024 * 1024
/** Long polls that may wait at a leader: one for each front and watched keyspace. */
export const KEYSPACE_POLLS_MAX = 10_000
/** The responses that a host holds for one connection of a front which does not read them. */
export const FRONT_UNSENT_BYTES_MAX = 64 * 1024 * 1024

// HTTP server. Node's defaults (60 s for headers, 300 s for a request, unlimited connections) would
// let slow clients exhaust the server.
export const HEADERS_TIMEOUT_MS = 10_000
export const BODY_TIMEOUT_MS = 30_000
/** How often connections are checked against these two timeouts. */
export const CONNECTIONS_CHECK_MS = 5_000
/**
 * After this much silence the kernel probes a client, and drops it if ten probes in 10 s fail. A
 * waiting request writes nothing, so a client that vanished would otherwise keep its place in a
 * lock's queue, and then hold the lock for a TTL.
 */
export const TCP_IDLE_MS = 5_000
export const HEADER_BYTES_MAX = 16 * 1024
export const HEADERS_MAX = 100
export const CONNECTIONS_MAX = 5_000

// Admission (node/admission/).
/** The cost that may wait in one queue: about a million keys, or 1 GiB. One token gets half. */
export const ADMISSION_COST_MAX = 1024 * 1024
/** A key is hot while this many requests wait for it. Its requests then queue apart from others. */
export const HOT_KEY_REQUESTS = 8
/** The range of the pause that a refusal suggests. The `Retry-After` header has the maximum. */
export const RETRY_AFTER_MS_MIN = 150
export const RETRY_AFTER_MS_MAX = 1_000

// Sessions.
/** A session that is idle this long drops its replies, and rejects retries from then on. */
export const SESSION_IDLE_MS = 3_600_000
/** A session that has dropped its replies is deleted this long after its last request. */
export const SESSION_FORGET_MS = 7 * 24 * 3_600_000
/**
 * How far the log's timestamps may follow a jump of the wall clock (replica/log-time.ts). A machine
 * that was suspended overnight catches up at once, but a clock that is weeks ahead does not expire
 * sessions.
 */
export const LOG_TIME_AHEAD_MS = 24 * 3_600_000
/** Sessions that one expiry command examines. */
export const SESSION_EXPIRY_STEP = 1000
export const SESSION_EXPIRY_INTERVAL_MS = 60_000
/** Expiry commands in the queue at once, so that clients' writes do not wait behind many. */
export const SESSION_EXPIRIES_OPEN_MAX = 16
/** Memory of the sessions that a replica caches between writes. Beyond it, the cache is emptied. */
export const OPEN_SESSIONS_BYTES_MAX = 16 * 1024 * 1024
/**
 * Cached sessions with unwritten changes. All are written in one event-loop turn, which must be
 * short.
 */
export const OPEN_SESSIONS_CHANGED_MAX = 4096

// Paxos.
/** Commands in one slot. */
export const BATCH_OPS_MAX = 1024
/** Bytes in one slot, unless a single command is larger. */
export const BATCH_BYTES_MAX = 1024 * 1024
/** The size of a peer message: enough for a slot with the largest command, and its framing. */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024
/**
 * If a slot's round trip takes at most this long, the next batch waits until the clients of the
 * slot in flight have sent their next requests. With longer round trips, clients would notice the
 * wait. The shortest recent round trip counts: a lack of CPU makes most of them long, and is when
 * large batches gain most.
 */
export const GATHER_MS = 5
/** A batch of this size does not wait, since the overhead per slot no longer matters. */
export const GATHER_BYTES = 256 * 1024
/** The longest interval at which a busy leader proposes small batches (paxos/batching.ts). */
export const GATHER_INTERVAL_MS_MAX = 33
/** A batch of this many commands does not wait for that interval, since its slot adds little. */
export const GATHER_COMMANDS = 32
/** Reads wait for more to share their confirmation, until there are this many. */
export const GATHER_READS = 64
/** Slots proposed and not yet decided. */
export const PIPELINE_SLOTS_MAX = 8
/** Decided slots that a step may leave unapplied, so that messages to peers leave first. */
export const APPLY_BEHIND_SLOTS = 4
/** Steps in a row that may do so. On a slow process, every step has a message that is due. */
export const APPLY_BEHIND_STEPS = 8
/**
 * A step stops applying after the slot that reaches either limit, so that the other replicas of its
 * process get their turn well within an election timeout.
 */
export const APPLY_SLICE_COMMANDS = 2048
export const APPLY_SLICE_BYTES = 1024 * 1024
/** How often a replica checks whether its backlogged store takes changes again. */
export const STORE_POLL_MS = 5
export const PIPELINE_BYTES_MAX = 8 * 1024 * 1024
/** Commands that wait for a slot. Beyond this, clients get `overloaded`. */
export const QUEUE_OPS_MAX = 20_000
export const QUEUE_BYTES_MAX = 64 * 1024 * 1024
/** Reads waiting for a confirmation. */
export const READS_MAX = 50_000
/**
 * The heartbeat interval. Heartbeats cause most of an idle cluster's load, but an election timeout
 * must span two of them, and a lease one with its reply. With a longer interval, one lost heartbeat
 * would cause an election.
 */
export const HEARTBEAT_MS = 200
/**
 * The heartbeat interval of a leader that has proposed within BUSY_MS. Accepts count as heartbeats.
 */
export const HEARTBEAT_BUSY_MS = 100
export const BUSY_MS = 1_000
/**
 * A follower starts an election after twice the longest recent gap between its leader's messages
 * (paxos/timeouts.ts), but no sooner than this. Under repeated partitions, an election must complete
 * before the network changes again.
 */
export const ELECTION_TIMEOUT_MIN_MS = 250
/** The most that the election timeout learns, and so the longest stall that costs no election. */
export const ELECTION_TIMEOUT_LONGEST_MS = 2_000
/** The range of the random time that is added to the shortest election timeout. */
export const ELECTION_SPREAD_MS = 100
/** A calm group has replaced a leader that is silent for this long. */
export const ELECTION_TIMEOUT_MAX_MS = 900
/**
 * A follower promises no other candidate within this time of hearing its leader; leases rely on
 * that. It must not exceed the shortest election timeout.
 */
export const LEASE_MS = 250
/** The largest assumed drift between clocks. A leader shortens its lease by this fraction. */
export const CLOCK_DRIFT_MAX = 0.1
/** An unanswered accept is resent after the usual response time, but no sooner than this. */
export const RESEND_MIN_MS = 20
/** The interval at which a calm group repeats a message. It grows with the election timeout. */
export const RESEND_MS = 100
/**
 * Bytes of values resent to one follower at once. The limit is low, since the originals may be
 * delayed rather than lost.
 */
export const RESEND_ROUND_BYTES = 256 * 1024
/** Resends of one slot that its trace lists. All are counted; without a quorum they never end. */
export const RESENDS_TRACED_MAX = 32
/**
 * Followers that the leader does not need for a quorum get new slots in one batch after this time
 * (paxos/thrifty.ts). It is half of a busy leader's heartbeat interval.
 */
export const SPARE_HOLD_MS = 50
/** The batch for those followers is sent early once its values exceed this size. */
export const SPARE_BYTES = 256 * 1024
/**
 * The followers chosen for the quorum count as late after their usual response time, but no sooner
 * than this.
 */
export const VOTERS_PATIENCE_MIN_MS = 2
/** A gap in the log is fetched only after this time, since accepts may arrive out of order. */
export const FETCH_DELAY_MS = 30
export const FETCH_BYTES_MAX = 1024 * 1024
/** Chunks of the retained log in flight to one peer, so that disk, network and peer all work. */
export const FETCH_WINDOW_CHUNKS = 4
/** The approximate memory that a log entry takes in addition to its value. */
export const ENTRY_OVERHEAD_BYTES = 100
/**
 * Slots between a membership change and the first slot that it governs. Existing logs depend on it,
 * so it never changes.
 */
export const MEMBERS_WINDOW_SLOTS = 32
/**
 * A learner is promoted once it has stayed caught up for this long. The time is short, since its
 * group may lack a voter until then.
 */
export const LEARNER_LEVEL_MS = 1_000
/**
 * A voter must be silent this long before a new incarnation replaces it: longer than a restart
 * takes.
 */
export const FORMER_SILENCE_MS = 10_000
/**
 * How far a candidate may lag behind a voter. All the slots that it lacks must fit into one
 * promise.
 */
export const CANDIDATE_LAG_SLOTS_MAX = 256
/** The interval between `hello` messages while a group bootstraps. */
export const HELLO_MS = 200
/** A follower contacts its leader this often, to prove that the leader is reachable. */
export const LEADER_CALL_MS = 500
/** Decided slots kept in memory for lagging peers. The retained log on disk has older ones. */
export const LOG_RETAINED_SLOTS = 10_000
export const LOG_RETAINED_BYTES = 16 * 1024 * 1024
/** Slots kept for a peer that is fetching a snapshot, which needs everything decided meanwhile. */
export const SNAPSHOT_LOG_SLOTS = 1_000_000
/**
 * Bytes kept for a peer that is fetching a snapshot. This also limits what that peer accepts
 * meanwhile.
 */
export const SNAPSHOT_LOG_BYTES = 512 * 1024 * 1024
/**
 * The size of a snapshot chunk, which is read and sent between requests. Chunks of four times this
 * size double clients' latency during a transfer.
 */
export const SNAPSHOT_CHUNK_BYTES = 64 * 1024
/**
 * The replicas of a group compare the next 128 KB of their state this often. That covers a GB in 80
 * minutes, and costs under 1 % of a core.
 */
export const COMPARE_MS = 600
/**
 * The interval between comparisons once nothing was written for COMPARE_REST_MS, which covers a GB in
 * 15 minutes. Between the writes of a light load, this rate would cost more than they do.
 */
export const COMPARE_QUIET_MS = 120
/**
 * The pause after the whole state was compared, so that a small state is not compared continuously.
 */
export const COMPARE_REST_MS = 10_000
/**
 * The interval between comparisons if nothing has changed since the whole state was last compared.
 */
export const COMPARE_IDLE_MS = 10_000
/** How often a leader polls its members' cluster versions and reports them to the shardmasters. */
export const RULES_ASK_MS = 10_000
/**
 * A newer cluster version starts automatically once all replicas have supported it for this long.
 */
export const UPGRADE_WAIT_MS = 3_600_000
/** An unused snapshot is closed after this time, since it keeps the store from reusing pages. */
export const SNAPSHOT_IDLE_MS = 10_000
/**
 * From this size on, a new replica copies the store as a file. A smaller snapshot takes about a
 * second.
 */
export const COPY_BYTES_MIN = 32 * 1024 * 1024
/**
 * The store is copied as a file only if at least this share of it is in use, since free pages are
 * copied too.
 */
export const COPY_USED_SHARE_MIN = 0.25
/** The piece of the file that is requested, written and synced at once. */
export const COPY_PIECE_BYTES = 1024 * 1024
/**
 * An abandoned file copy is closed after this time, since it keeps the store from reusing pages.
 */
export const COPY_IDLE_MS = 60_000
/** Attempts to copy the file before falling back to a snapshot. */
export const COPY_TRIES = 3

// Shards.
/**
 * The number of shards, which is fixed when a cluster is created. It takes 4 bytes in store keys.
 */
export const SHARDS_MAX = 1_000_000
/**
 * How long a group's poll for new configurations stays open, and so how late it may learn of a
 * change if the polled shardmaster dies.
 */
export const CONFIG_POLL_MS = 1_000
/**
 * An unanswered poll is repeated at another shardmaster after this time, however slow the cluster
 * is: polls also show that the group runs, and several must fit into GROUP_SILENT_MS.
 */
export const CONFIG_POLL_TIMEOUT_MS = CONFIG_POLL_MS + 500
/**
 * The base interval at which an open poll is repeated in case it was lost. The interval grows with
 * the number of groups.
 */
export const CONFIG_POLL_REPEAT_MS = 250
/** Configurations in one answer to a poll. */
export const CONFIGS_PER_POLL = 16
/** The largest chunk of a handoff: small enough not to delay other requests. */
export const HANDOFF_CHUNK_BYTES = 256 * 1024
/**
 * The unacknowledged chunks of live copies, for all that one group sends or receives. Each copy may
 * have one chunk beyond it. It is half the lag at which a follower counts as a straggler.
 */
export const COPY_WINDOW_BYTES = 4 * 1024 * 1024
/** The unacknowledged chunks of one live copy. */
export const COPY_WINDOW_CHUNKS = 16
/**
 * Copying and deleting slow down while a follower lags far behind, since its store may be
 * overloaded. A follower that has been silent for this long is ignored.
 */
export const STRAGGLER_SILENT_MS = 10_000
/**
 * The handoff speeds that forecasts assume until a handoff has been measured. The idle one was
 * taken on two cores; the busy one is estimated from the pacer's floor.
 */
export const USUAL_PACES = {
  idle: { bytesPerSecond: 15_000_000, pauseMicros: 30_000 },
  busy: { bytesPerSecond: 2_500_000, pauseMicros: 30_000 },
} as const
/** Chunks in flight from one group to another, which bounds memory on both sides. */
export const HANDOFFS_PARALLEL = 8
/**
 * A shard below this size is frozen and sent whole, which pauses it no longer than the end of a
 * live copy would.
 */
export const WHOLE_SHARD_BYTES = 64 * 1024
/** Shards that a group copies to another at the same time, while it serves them. */
export const COPIES_PARALLEL = 1
/** The source freezes a shard once its copy lacks at most this many changes. */
export const GIVE_CHANGES_MAX = 64
/**
 * The source also freezes a shard after this many catch-up chunks that gain nothing, since clients
 * then write as fast as the copy runs.
 */
export const GIVE_PARTS_MAX = 8
/** Requests that a leader may hold back while their shard changes owner. */
export const HELD_REQUESTS_MAX = 4_000
/** The retry delay if the destination is not ready or has no leader. */
export const HANDOFF_RETRY_MS = 30
/**
 * How long a source waits for its destination on a calm cluster. The other waits of handoffs are
 * multiples of this timeout, and grow with it (shardkv/response-timeout.ts).
 */
export const HANDOFF_TIMEOUT_MS = 200
/** Cancelled moves that one configuration records; the rest follow in the next. */
export const CANCEL_SHARDS_MAX = 4_096
/**
 * From this many keys on, a shard's size is estimated from a sample of one key in 64. At this
 * threshold the estimate is off by about 9 %.
 */
export const SHARD_EXACT_KEYS = 8_192

// Shardmaster.

/**
 * How long a group must report later configurations than the shardmasters have before their history
 * counts as lost.
 */
export const HISTORY_MISSING_MS = 3_000
/**
 * The largest group id. It fits into 32 signed bits, so every client's language can represent it.
 * Id 0 means no group.
 */
export const GID_MAX = 2 ** 31 - 1
/** The largest scale at which rebalancing and distribution were measured. */
export const GROUPS_MAX = 10_000
/** The number of replicas in one group. More would only make the group slower. */
export const GROUP_SERVERS_MAX = 9
/**
 * The length of a replica's URL. A configuration holds up to GROUPS_MAX × GROUP_SERVERS_MAX URLs.
 */
export const BASE_URL_LENGTH_MAX = 256
/** The lengths of a change's author and reason, which stay in its configuration permanently. */
export const ACTOR_LENGTH_MAX = 200
export const REASON_LENGTH_MAX = 1000
/** Clients that wait for the next configuration at one replica. */
export const WATCHES_MAX = 10_000
/**
 * Open configuration polls at one shardmaster: one per group, and as many again for former leaders.
 */
export const CONFIG_POLLS_MAX = 2 * GROUPS_MAX
/**
 * The stored size of the configurations in the response to a poll, which must fit into a message.
 * At least one configuration is always sent.
 */
export const CONFIGS_REPLY_BYTES_MAX = 2 * 1024 * 1024
/**
 * The stored size of the configurations in a history response, which is built in memory. At least
 * one configuration is always returned.
 */
export const HISTORY_BYTES_MAX = 16 * 1024 * 1024
/**
 * The cache of decoded configurations, in entries and stored bytes. Nearly all queries are for the
 * newest.
 */
export const CONFIG_CACHE_MAX = 4 * CONFIGS_PER_POLL
export const CONFIG_CACHE_BYTES_MAX = 16 * 1024 * 1024
/** The first leader proposes configuration 0 again if it has not been applied after this time. */
export const INIT_RETRY_MS = 1_000
/**
 * How long a new cluster's first leader waits for all shardmasters to support the newest cluster
 * version.
 */
export const INIT_RULES_MS = 1_000
/** The pause between two commands of session expiry, so that other commands get their turn. */
export const SESSION_EXPIRY_PAUSE_MS = 100

// Driver.
/** Pending requests of this process's clients: as many as the core can queue. */
export const WAITERS_MAX = QUEUE_OPS_MAX + READS_MAX
/**
 * The store is flushed this long after its first unflushed change. Flushes are rare, because each
 * delays the log's syncs.
 */
export const STORE_FLUSH_MS = 5_000
/**
 * It is also flushed once the log has grown by this much, which bounds the replay after a restart.
 */
export const STORE_FLUSH_LOG_BYTES = 8 * 1024 * 1024
/** How long a stopping process waits for its pending requests, once it no longer leads. */
export const STOP_FINISH_MS = 500

// Peers.
/**
 * Bytes queued for one peer: two of the largest messages, or a full pipeline of slots for catch-up.
 */
export const PEER_QUEUE_BYTES_MAX = 2 * MESSAGE_BYTES_MAX
export const PEER_QUEUE_FRAMES_MAX = 10_000
/** Bytes buffered in a socket. The rest waits in a queue, from which it can be dropped. */
export const PEER_WINDOW_BYTES = 1024 * 1024
/** The first backoff after a failed dial. It doubles up to the timeout of a dial. */
export const PEER_RETRY_MIN_MS = 20
/**
 * The range of the time that a peer gets to answer a ping (network/failure-monitor.ts). With the
 * silence before the ping, the least outlasts TCP's first two retransmissions. With the most, a dead
 * peer is still noticed within a request's default deadline.
 */
export const PEER_RESPONSE_MS_MIN = 150
export const PEER_RESPONSE_MS_MAX = 3_000
/**
 * A silent peer is not suspected while more than this many bytes are unanswered, since they take
 * time on a slow network.
 */
export const PEER_SUSPECT_BYTES = 64 * 1024
/**
 * A peer that was never reached is not reported for this long, since its machine may still be
 * booting.
 */
export const PEER_START_MS = 30_000
/** A channel in use is pinged this often. */
export const PEER_PING_MS = 750
/**
 * One more unanswered ping is allowed per this many bytes in flight, since a slow network is not a
 * dead peer.
 */
export const PEER_BYTES_PER_EXTRA_PING = 256 * 1024
/**
 * If two processes claim the same incarnation, the second does not replace the first while that was
 * heard within this time. It is longer than any normal silence between leader and follower.
 */
export const PEER_DUPLICATE_MS = 2_000
/**
 * The timeout of the ping that checks whether the first of two such processes still runs. It is
 * shorter than the second process's dial timeout.
 */
export const PEER_DUPLICATE_PING_MS = 500
/** An unused channel is closed after this time, which is longer than any poll. */
export const PEER_IDLE_MS = 60_000
/**
 * Channels that one peer may have open to this process: by address, by URL, and a replacement of
 * each.
 */
export const PEER_CHANNELS_PER_PEER_MAX = 4
/** POSTs in flight to one peer. */
export const PEER_POSTS_MAX = 64
/** The receiver of a POST responds 204 after this time, before the sender gives up. */
export const PEER_POST_ANSWER_MS = 900
/** Pending calls to peers. Further ones fail at once. */
export const PEER_CALLS_MAX = WAITERS_MAX
/**
 * A frame's byte strings up to this length are copied out of the read buffer, so that a small
 * value does not keep a large buffer alive. Longer ones never arrive in one read.
 */
export const FRAME_COPIED_BYTES_MAX = 64 * 1024
/** The length of a text in a message (a reason, a warning, a URL), in UTF-16 units. */
export const MESSAGE_TEXT_MAX = 64 * 1024
/** The length of a key in the store. LMDB accepts no longer keys. */
export const STORE_KEY_BYTES_MAX = 1978
