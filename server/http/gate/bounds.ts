// Limits that concern only the HTTP layer. Shared limits are in base/limits.ts.

/** Calls to other replicas in one round of forwarding, before the gateway backs off. */
export const ROUND_CALLS_MAX = 8
/**
 * How many request numbers may be outstanding in one lane. A lane is a client name under which the
 * node numbers writes that arrive without an id (client/calls/numbering.ts). Each lane costs a session in
 * every shard that it writes to, so fewer lanes are better. A session stores four times this many
 * replies.
 */
export const LANE_OUTSTANDING_MAX = 256
/** The limit on writes in flight whose request numbers the node has assigned. */
export const NUMBERED_MAX = 65_536
/** The largest number in a header. Its successor is still an exact integer. */
export const NUMBER_MAX = Number.MAX_SAFE_INTEGER - 1

/** The size limit for the body of a configuration change, which holds servers and a reason. */
export const CHANGE_BYTES_MAX = 64 * 1024
/** The size limit for an agent's report. */
export const MACHINE_REPORT_BYTES_MAX = 1024 * 1024
/** Nesting depth of a JSON body. The API's own bodies need 4. */
export const JSON_DEPTH_MAX = 32
/** Members and elements of a JSON body, all levels together: parsing them blocks the process. */
export const JSON_MEMBERS_MAX = 10_000
/** Total size of the values in a batch's response. Further values are omitted. */
export const BATCH_RESPONSE_BYTES_MAX = 32 * 1024 * 1024
/** Total size of the bodies of requests in flight, on a machine of 2 GiB or more. */
export const BODIES_BYTES_MAX = 256 * 1024 * 1024
/** The range of the budget for responses (responses/budget.ts), which is a quarter of the heap. */
export const RESPONSES_BYTES_MIN = 64 * 1024 * 1024
export const RESPONSES_BYTES_MAX = 512 * 1024 * 1024
/** The keys and values in one page of a list, from all groups. The last value may exceed it. */
export const PAGE_BYTES_MAX = 8 * 1024 * 1024
/** How much of a rejected body is read and discarded, so that the client sees the response. */
export const DRAIN_BYTES_MAX = 16 * 1024 * 1024
/** How long to wait for a rejected body whose client sent `Expect: 100-continue`. */
export const UNSENT_BODY_MS = 1_000

/** How long an idle connection stays open. Clients close theirs sooner. */
export const KEEP_ALIVE_MS = 65_000
/** The longest request head on the fast path, where each connection caches its last head. */
export const PLAIN_HEAD_BYTES_MAX = 4 * 1024
/** On the fast path, a longer body is written separately instead of being joined to the head. */
export const PLAIN_TEXT_BYTES_MAX = 8 * 1024
/** Requests that one connection may send ahead of their responses. */
export const PIPELINED_MAX = 64
/**
 * Interval of comments on an idle event stream, which proxies and clients would otherwise close.
 */
export const HEARTBEAT_COMMENT_MS = 15_000
/** Open configuration watches. Each holds a connection. */
export const STREAMS_MAX = 500
/** Open streams of key listings. Each holds a page in memory. */
export const LIST_STREAMS_MAX = 100
/** Open key watches. Each holds a connection and a buffer of unread changes. */
export const WATCHERS_MAX = 10_000

/** Invalid tokens per remote address and minute before the response becomes 429. */
export const AUTH_FAILURES_PER_MINUTE = 20
/** Addresses whose invalid tokens are counted. The oldest are forgotten first. */
export const AUTH_FAILURE_ADDRESSES_MAX = 10_000
