// Every bound of the system, by name, with its reason; those that decide what a command does are in
// rules.ts. Times are ms unless the name says otherwise.

// Requests (contract of the HTTP API).
/** A key's length in bytes of UTF-8. LMDB takes keys of up to 1,978 bytes. */
export const KEY_BYTES_MAX = 1024
/** A value's length. One value must fit into one slot with room to spare. */
export const VALUE_BYTES_MAX = 1024 * 1024
/** Keys of one atomic change, … */
export const ATOMIC_KEYS_MAX = 1_000
/** … which is given up where others hold them for so long. */
export const ATOMIC_MS = 5_000
/** One that keeps getting further locks has this long for all of them. */
export const ATOMIC_TOTAL_MS = 30_000
/** Under way on one leader at once. */
export const ATOMICS_MAX = 2_000
/** One attempt waits this long for a transaction's lock: well below the 500 ms after which a Clerk tries another node. */
export const LOCK_WAIT_MS = 200
/** Requests that wait for such locks on one leader; further ones are refused, and retried. */
export const LOCK_WAITS_MAX = 4_000
/** A lock that blocks requests for this long has probably lost its coordinator: batches no longer wait for it. */
export const LOCK_STUCK_MS = 1_000
/** How long a key may live that is to end: whatever is to last longer has no end. */
export const TTL_MS_MAX = 10 * 365 * 24 * 3_600_000
/** Operations in one batch request. */
export const BATCH_REQUEST_OPS_MAX = 1000
/** Body of a batch request: many small values, or a few large ones. */
export const BATCH_REQUEST_BYTES_MAX = 8 * 1024 * 1024
/** Values in the reply to gets that were asked for together: it may be a peer's message. */
export const GETS_BYTES_MAX = 8 * 1024 * 1024
/** Keys in one page of a list, … */
export const LIST_KEYS_MAX = 1_000
/** … and what a group gives of them at once: about a value more at most. */
export const LIST_BYTES_MAX = 1024 * 1024
/** A group that was heard so lately has not lost its majority, whatever one of its replicas says. */
export const GROUP_SILENT_MS = 5_000
/** The newest changes of keys that a replica remembers for watchers, with their values. */
export const RECENT_BYTES = 16 * 1024 * 1024
/** A node that asks for changes is answered after so long without any: within the time of one attempt. … */
export const FEED_WAIT_MS = 600
/** … So many may wait at a group's leader. */
export const FEEDS_MAX = 1_000
/** A watcher's place is a number for each shard, and goes with every request. */
export const WATCH_SHARDS_MAX = 4_096
/** Shards that a group looks into at most for one page before others have their turn. */
export const LIST_SHARDS = 256
export const CLIENT_ID_LENGTH_MAX = 64
/** Requests of one client under way at once: how far its numbers may run apart. */
export const CLIENT_OUTSTANDING_MAX = 64
/** A request whose caller names no deadline. Longer than an election and a shard's pause. */
export const REQUEST_TIMEOUT_MS = 10_000
/** Configurations in one answer, each with all shards and groups. */
export const HISTORY_MAX = 1000

// HTTP server. Node's own defaults (60 s, 300 s, no bound on connections) invite slowloris.
export const HEADERS_TIMEOUT_MS = 10_000
export const BODY_TIMEOUT_MS = 30_000
export const CONNECTIONS_CHECK_MS = 5_000
export const HEADER_BYTES_MAX = 16 * 1024
export const HEADERS_MAX = 100
export const CONNECTIONS_MAX = 5_000

// Sessions.
/** A session without a request for so long gives up its replies; retries are refused from then on. */
export const SESSION_IDLE_MS = 3_600_000
/** A retired session is remembered for so long after its last request. */
export const SESSION_FORGET_MS = 7 * 24 * 3_600_000
/**
 * By how much the log's time may follow a wall clock beyond what was measured: a machine that slept over
 * night is right again at once, and one whose clock leaps by weeks does not have sessions forgotten.
 */
export const LOG_TIME_AHEAD_MS = 24 * 3_600_000
/** Sessions looked at by one logged expiry. */
export const SESSION_EXPIRY_STEP = 1000
export const SESSION_EXPIRY_INTERVAL_MS = 60_000
/** Such commands in the log's queue at once: clients' writes must not wait behind a long round. */
export const SESSION_EXPIRIES_OPEN_MAX = 16
/** Memory of the sessions that a replica holds open between writes; beyond, all are closed. */
export const OPEN_SESSIONS_BYTES_MAX = 16 * 1024 * 1024
/** Open sessions that the store has not as they are: all are written in one turn, which must be short. */
export const OPEN_SESSIONS_CHANGED_MAX = 4096

// Paxos.
/** Commands in one slot. */
export const BATCH_OPS_MAX = 1024
/** Bytes in one slot, unless a single command is larger. */
export const BATCH_BYTES_MAX = 1024 * 1024
/** A peer's message: a slot with the largest command, and its frame. */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024
/** A batch waits for the clients of the slot under way where slots take no longer than this: more than
 * that would be felt, and is only spent where a group is near together. */
export const GATHER_MS = 5
/** … unless it has so many bytes: what a slot costs beside them does not matter then. */
export const GATHER_BYTES = 256 * 1024
/** The reads of one confirmation wait for more, unless there are so many: it costs each of them little
 * then, and while they are answered the next one is under way. */
export const GATHER_READS = 64
/** Slots proposed and not yet decided. */
export const PIPELINE_SLOTS_MAX = 8
/** Decided slots that a step may leave unapplied so that answers to others leave first. */
export const APPLY_BEHIND_SLOTS = 4
export const PIPELINE_BYTES_MAX = 8 * 1024 * 1024
/** Commands waiting for a slot: beyond, clients are told to come back. */
export const QUEUE_OPS_MAX = 20_000
export const QUEUE_BYTES_MAX = 64 * 1024 * 1024
/** Reads waiting for a confirmation. */
export const READS_MAX = 50_000
/** Most of the cost of an idle cluster: each beat wakes five times in a group of three. A follower's
 * patience (below) holds two, a lease one with its answer; a longer one would not survive a lost beat. */
export const HEARTBEAT_MS = 200
/** A leader that proposed something lately beats this often, where its accepts do not already. */
export const HEARTBEAT_BUSY_MS = 100
export const BUSY_MS = 1_000
/** A follower starts an election after a random time in this range without its leader. */
export const ELECTION_TIMEOUT_MIN_MS = 450
export const ELECTION_TIMEOUT_MAX_MS = 900
/** … sooner if it was used to hear it more often: where a network is parted again and again, a leader
 * is elected while a cut lasts, or never. … */
export const ELECTION_SOON_MIN_MS = 250
export const ELECTION_SOON_MAX_MS = 350
/** … It was if no silence was longer than this, but for those that were worth an election, … */
export const STEADY_GAP_MS = 150
/** … for so long: where processors or networks are short, a leader is often late and seldom gone. */
export const STEADY_MS = 5_000
/** No vote for another while a leader was heard within this time: what leases stand on. No longer than
 * a follower's least patience. */
export const LEASE_MS = 250
/** Clocks run apart by no more than this fraction: a leader uses so much less of its lease. */
export const CLOCK_DRIFT_MAX = 0.1
/** An accept without an answer is sent again after as long as answers usually take, at least … */
export const RESEND_MIN_MS = 20
/** … and at most so long: several times before a client's attempt ends, … */
export const RESEND_MS = 100
/** … and so many bytes of values per follower at once: what is slow is not always lost. */
export const RESEND_ROUND_BYTES = 256 * 1024
/** Of one slot so many are told with its decision; all are counted. Without a quorum they go on. */
export const RESENDS_TOLD_MAX = 32
/** A follower whose vote is not needed is told of new slots together after so long: half the time
 * between a busy leader's heartbeats, and dozens of slots of one busy client, … */
export const SPARE_HOLD_MS = 50
/** … or so many bytes of values. */
export const SPARE_BYTES = 256 * 1024
/** Those whose vote is needed are late after as long as answers usually take, at least this … */
export const VOTERS_PATIENCE_MIN_MS = 2
/** … and at most this. Then everybody is asked at once for so long, … */
export const VOTERS_PATIENCE_MS = 10
export const ASK_ALL_MIN_MS = 10
/** … twice as long when voters are late again soon, up to this, and so long when a leader is new. */
export const ASK_ALL_MS = 100
/** A candidate asks the silent again, at first after this: several times while a network is whole
 * for 100 ms; then ever more rarely, for messages may be slow and not lost. */
export const ELECTION_ASK_MS = 25
/** Own records without a durable write for so long: the leader's disk is sick, it steps down. … */
export const OWN_DISK_TIMEOUT_MS = 1_000
/** … To that come so many times what the quickest follower took: a write may wait behind another, … */
export const OWN_DISK_SLOWER = 3
/** … up to so many timeouts in all. */
export const OWN_DISK_TIMEOUTS_MAX = 10
/** A gap in the log is fetched only when it has lasted: accepts may overtake each other. */
export const FETCH_DELAY_MS = 30
/** A catch-up request without an answer is repeated, at another replica: soon at first, then … */
export const FETCH_TIMEOUT_MIN_MS = 80
/** … after twice as long each time, up to this. */
export const FETCH_TIMEOUT_MS = 500
export const FETCH_BYTES_MAX = 1024 * 1024
/** Slots between a change of members and the first in which it holds. Never changes: logs are read by it. */
export const MEMBERS_WINDOW_SLOTS = 32
/** A new replica has kept up for so long when it gets a vote: until then its group may lack one. */
export const LEARNER_LEVEL_MS = 1_000
/** A former life has been silent for so long when it loses its vote to the next: longer than a restart takes. */
export const FORMER_SILENCE_MS = 10_000
/** How far a candidate may lag: it must be given all that its voters know in one promise. */
export const CANDIDATE_LAG_SLOTS_MAX = 256
export const HELLO_MS = 200
/** A follower calls its leader unasked this often, … */
export const LEADER_CALL_MS = 500
/** … and a leader that no quorum could call for so long steps down: three calls in a row may be lost. */
export const LEADER_UNCALLED_MS = 2_000
/** Decided slots kept for lagging peers; further behind, a snapshot is cheaper. */
export const LOG_RETAINED_SLOTS = 10_000
export const LOG_RETAINED_BYTES = 16 * 1024 * 1024
/** … and behind a snapshot that somebody fetches, which is of no use without all that was decided meanwhile. */
export const SNAPSHOT_LOG_SLOTS = 1_000_000
/** Who fetches it accepts no more than this meanwhile, either. */
export const SNAPSHOT_LOG_BYTES = 512 * 1024 * 1024
/** Read and sent at one go, between requests. Four times as much doubles the time that clients wait meanwhile. */
export const SNAPSHOT_CHUNK_BYTES = 64 * 1024
/** Replicas compare 128 KB of what they hold this often: a GB in 80 minutes, for less than 1 % of a core. */
export const COMPARE_MS = 600
/** … more often while nothing is written: a GB in a quarter of an hour, … */
export const COMPARE_QUIET_MS = 120
/** … but rest when they had compared all: what is small would be summed up without end. */
export const COMPARE_REST_MS = 10_000
/** … and seldom where nothing has changed since they had compared all. */
export const COMPARE_IDLE_MS = 10_000
/** A leader asks its members this often which rules they know, and tells the shardmasters. */
export const RULES_ASK_MS = 10_000
/** A new group has adopted the cluster version by then, counted from its first configuration. */
export const VERSION_CATCH_UP_MS = 5_000
/** Newer rules begin by themselves when all replicas have known them for so long. */
export const UPGRADE_WAIT_MS = 3_600_000
/** A snapshot that nobody reads from any more is let go: it holds pages of the store. */
export const SNAPSHOT_IDLE_MS = 10_000
/** A new replica copies a store as a file from this size on; a smaller one is a snapshot of a second. */
export const COPY_BYTES_MIN = 32 * 1024 * 1024
/** … unless less of the file is in use: its free pages are copied too, and stay. */
export const COPY_USED_SHARE_MIN = 0.25
/** Asked for, written and synced at one go. */
export const COPY_PIECE_BYTES = 1024 * 1024
/** While the giver has clients, the copy rests for so many times as long as it worked. */
export const COPY_REST = 0.1
/** A file that nobody asks for any more is let go: it holds pages of the store. */
export const COPY_IDLE_MS = 60_000
/** Beginnings, until a snapshot is fetched instead. */
export const COPY_TRIES = 3

// Shards.
/** Shards of a cluster (fixed when it is created); 4 bytes in store keys. */
export const SHARDS_MAX = 1_000_000
/** A group's question for new configurations is kept open for so long: also the time for which a
 * group may miss a change when the shardmaster that it asked dies. */
export const CONFIG_POLL_MS = 1_000
/** … and repeated, at another shardmaster, when it was not answered; … */
export const CONFIG_POLL_TIMEOUT_MS = CONFIG_POLL_MS + 500
/** … much sooner where groups are few: the question, its answer or its receiver may be lost. */
export const CONFIG_POLL_REPEAT_MS = 250
/** Configurations in one answer to a poll. */
export const CONFIGS_PER_POLL = 16
/** A part of a shard on its way: small enough to keep other requests' latency. */
export const HANDOFF_CHUNK_BYTES = 256 * 1024
/** … and of one that is served meanwhile: its writes wait behind each part. So it begins small, … */
export const COPY_PART_BYTES = 64 * 1024
/** … and parts grow as long as each is in the next owner's log within this time: about that of a put, … */
export const COPY_PART_MICROS = 2_500
/** … or more where neither of the two has clients: the first one that comes waits for so long, once. */
export const COPY_PART_IDLE_MICROS = 50_000
/** Copies, and the deleting of what was given away, leave clients their latency: after each step they rest for so many
 * times as long as it took, … */
export const REST_SHARE = 6
/** … but not long after one that took long because it waited for a core, or its group had no leader, … */
export const REST_MS_MAX = 120
/** … and not at all where no client has asked giver or taker for so long. */
export const IDLE_MS = 1_000
/** They rest for a follower that is far behind, too, until it has been silent for so long: its store may hold it up. */
export const STRAGGLER_SILENT_MS = 10_000
/** Without either, each step is so many times as large: a slot costs as much as a hundred keys in it. */
export const IDLE_STRIDE = 4
/** What is forecast where nothing was measured yet: as it goes on two cores, beside 1,000 puts a second. */
export const USUAL_PACES = {
  idle: { bytesPerSecond: 15_000_000, pauseMicros: 30_000 },
  busy: { bytesPerSecond: 1_000_000, pauseMicros: 30_000 },
} as const
/** Parts under way from one group to another: bounds memory on both sides. */
export const HANDOFFS_PARALLEL = 8
/** A smaller shard is frozen and sent as a whole: nobody waits longer for it than for the rest of a copy. */
export const WHOLE_SHARD_BYTES = 64 * 1024
/** Shards that a group copies to another at the same time, while it serves them. */
export const COPIES_PARALLEL = 1
/** A shard is given away when its copy lacks no more changes than these, … */
export const GIVE_CHANGES_MAX = 64
/** … or after so many parts behind the last key: then its clients write faster than it is copied. */
export const GIVE_PARTS_MAX = 8
/** Requests that wait on a leader while their shard goes over, and for how long. */
export const HELD_REQUESTS_MAX = 4_000
export const HELD_REQUESTS_MS = 1_000
/** The receiver was not there yet, or has no leader at the moment. */
export const HANDOFF_RETRY_MS = 30
/** A part without an answer is sent again, to another replica of the receiving group: first after
 * this time, for most often a message was lost, … */
export const HANDOFF_TIMEOUT_MIN_MS = 200
/** … each time after twice as long, up to this: a slow network or disk is not helped by more. */
export const HANDOFF_TIMEOUT_MS = 1_000
/** A move that was superseded is cancelled after this long without progress: more than an election. */
export const HANDOFF_STALL_MS = 3_000
/** Cancelled moves that one configuration records; the rest follow in the next. */
export const CANCEL_SHARDS_MAX = 4_096
/** A shard of more keys counts one in sixty-four of them: estimates are off by 9 % at first. */
export const SHARD_EXACT_KEYS = 8_192

// Shardmaster.

/** For so long a group has to know later configurations than a leader of the shardmasters. */
export const HISTORY_MISSING_MS = 3_000
/** Signed 32 bits, so that a gid is the same number in every client's language. 0 is no group. */
export const GID_MAX = 2 ** 31 - 1
/** The scale to which rebalancing and distribution were measured. */
export const GROUPS_MAX = 10_000
/** Replicas of one group: more do not make it safer, only slower. */
export const GROUP_SERVERS_MAX = 9
/** A configuration holds up to GROUPS_MAX × GROUP_SERVERS_MAX of them. */
export const BASE_URL_LENGTH_MAX = 256
/** Who made a change and why: kept in the configuration for ever. */
export const ACTOR_LENGTH_MAX = 200
export const REASON_LENGTH_MAX = 1000
/** Clients that wait for the next configuration at one replica. */
export const WATCHES_MAX = 10_000
/** Open polls at one shardmaster: each group's, with room for former leaders'. */
export const CONFIG_POLLS_MAX = 2 * GROUPS_MAX
/** Stored bytes of configurations in one poll's answer, at least one: a message must hold it. */
export const CONFIGS_REPLY_BYTES_MAX = 2 * 1024 * 1024
/** Stored bytes of configurations in one history, at least one: it is all in memory at once. */
export const HISTORY_BYTES_MAX = 16 * 1024 * 1024
/** Configurations kept decoded, and their stored bytes: the few newest are those asked for. */
export const CONFIG_CACHE_MAX = 4 * CONFIGS_PER_POLL
export const CONFIG_CACHE_BYTES_MAX = 16 * 1024 * 1024
/** A new leader's proposal of configuration 0 that was not seen applied is repeated. */
export const INIT_RETRY_MS = 1_000
/** A new cluster's first leader waits so long for all shardmasters to know the newest rules. */
export const INIT_RULES_MS = 1_000
/** Between two steps of one round of session expiry, so that other commands get their turn. */
export const SESSION_EXPIRY_PAUSE_MS = 100

// Host.
/** Requests of this process's own clients without an answer: all that the core may hold at once. */
export const WAITERS_MAX = QUEUE_OPS_MAX + READS_MAX
/** The store is made durable so long after the first change that is not: a round of the disk is felt by
 * all that wait for the log meanwhile, … */
export const STORE_FLUSH_MS = 5_000
/** … or when the log has grown by so much: what a restart has to read again. */
export const STORE_FLUSH_LOG_BYTES = 8 * 1024 * 1024
/** How long a stopping process waits for its requests, once the leadership is gone. */
export const STOP_FINISH_MS = 500
/** How long requests wait for the successor of a leader that went of its own accord: half of a Clerk's patience. */
export const SUCCESSION_MS = 250

// Peers.
/** Frames waiting for one peer: two of the largest, or a pipeline's worth of slots for catch-up. */
export const PEER_QUEUE_BYTES_MAX = 2 * MESSAGE_BYTES_MAX
export const PEER_QUEUE_FRAMES_MAX = 10_000
/** Given to a socket and not yet taken by the kernel; the rest waits where it can be dropped. */
export const PEER_WINDOW_BYTES = 1024 * 1024
/** A dead peer's answer to a dial; also the deadline of a message sent by POST. */
export const PEER_CONNECT_MS = 1_000
/** Until a dial is answered, another is begun this often: TCP itself tries again after a second,
 * and a network that was whole for half of that would not be used. */
export const PEER_CONNECT_AGAIN_MS = 150
export const PEER_RETRY_MIN_MS = 20
export const PEER_RETRY_MAX_MS = 1_000
/** A peer that was written to and says nothing for so long is asked for a sign of life, … */
export const PEER_SILENT_MS = 300
/** … and dialled anew after this, or two round trips. In all longer than TCP's first two tries. */
export const PEER_DOUBT_MS = 150
/** … unless so much was written to it meanwhile: that takes its time where the network is slow. */
export const PEER_DOUBT_BYTES = 64 * 1024
/** A peer that this process has not met yet may still be starting: its machine may boot just now. */
export const PEER_START_MS = 30_000
/** A channel in use is pinged this often; it is given up after so many pings without an answer. */
export const PEER_PING_MS = 750
export const PEER_PINGS_MAX = 2
/** … and one more for each so many bytes on their way: a slow network is not a dead peer. */
export const PEER_PATIENCE_BYTES = 256 * 1024
/** A process that was heard within this time keeps its place against another with its name and life:
 * longer than a follower and its leader are silent to each other. */
export const PEER_TWIN_MS = 2_000
/** … and is asked whether it is still there; the other's dial waits longer than this. */
export const PEER_ASK_MS = 500
/** A channel without use is closed. Longer than any poll. */
export const PEER_IDLE_MS = 60_000
/** Channels that one peer may have open to us: by address, by URL, and each one's successor. */
export const PEER_CHANNELS_PER_PEER_MAX = 4
/** Posts under way to one peer. */
export const PEER_POSTS_MAX = 64
/** A POST's receiver answers "no content" after this time: before its sender gives up. */
export const PEER_POST_ANSWER_MS = 900
/** Calls to peers without an answer; beyond, they are refused at once. */
export const PEER_CALLS_MAX = WAITERS_MAX
/** Attachments of frames up to this length are copied out of the chunk that they came in, which all
 * sockets share (sockets/direct.ts); longer ones never come in one chunk. */
export const FRAME_COPIED_BYTES_MAX = 64 * 1024
/** A text in a message (a reason, a warning, a URL), in UTF-16 units. */
export const MESSAGE_TEXT_MAX = 64 * 1024
/** A key of the store. LMDB takes no longer ones. */
export const STORE_KEY_BYTES_MAX = 1978
