// What each error code means for a user. The codes themselves come from the source (errors.ts), and
// generation fails if one is missing here or no longer exists. Links are relative to docs/reference/.

export const HTTP_MEANINGS = {
  'bad-request': '`detail` names what is wrong.',
  unauthorized: 'The token is missing or unknown.',
  forbidden: 'The token lacks the role or the key prefix.',
  'no-such-key': 'The key does not exist.',
  'not-found': 'No such route or group.',
  'method-not-allowed': 'The route has no such method.',
  'request-timeout': 'The request arrived too slowly. Retry.',
  conflict:
    '`add` met a value that is not an integer within ±(2^53 − 1), a change contradicts the configuration, or the operation needs a newer cluster version (see `shardctl upgrade`).',
  'lock-held': 'The `wait` for a [lock](../develop/locks.md#take-a-lock-over-http) ran out.',
  'shard-lost':
    "The key's shard, or a shard that a list covers, lost its data in a disaster. Retrying does not help until an operator [reopens it](../on-call/recovery.md#reopen-lost-shards).",
  'session-expired':
    'The result for this `Idempotency-Key` is no longer stored. Retrying does not help: read the key.',
  'condition-failed': '`version` is the current version. A transaction also names the `key`.',
  'too-large': 'A [size limit](limits.md) is exceeded.',
  'headers-too-large': 'Shorten the URL or the headers.',
  'unsupported-media-type': 'The content type or encoding is not supported.',
  'expectation-failed': 'The `Expect` header is not supported.',
  'wrong-group': 'Only with `Shardglass-Direct: 1`. `gid`, `servers` and `leader` say where to go.',
  'tls-required': 'Plain HTTP was sent to a [TLS](../operate/tls.md) port.',
  'request-mismatch': 'The `Idempotency-Key` was used for a different request.',
  'too-many-requests': 'Too many invalid tokens came from this address. Wait for `Retry-After`.',
  'over-limit':
    'The token has reached a [limit](../operate/tenants.md#set-limits), which `detail` names. Retry after `Retry-After`. In a Clerk it is the `cause` of a `timeout`.',
  'quota-full':
    "The key's prefix has reached its [quota](../operate/tenants.md#give-a-prefix-a-quota). Reads and deletes still work.",
  internal: "See the node's log. The outcome is `unknown`.",
  'no-leader': "The key's shard is unavailable. Retry after `Retry-After`.",
  'no-group': "The key's shard is unavailable. Retry after `Retry-After`.",
  'shard-moving': "The key's shard is unavailable. Retry after `Retry-After`.",
  'not-ready': 'The node is starting, or its group is still adopting the cluster version. Retry.',
  overloaded:
    'The request [could not be served before its deadline](../concepts/overload.md), or a queue is full. Retry after `Retry-After`. In a Clerk it is the `cause` of a `timeout`.',
  'key-locked': 'The key is [still locked](../develop/transactions.md#contention). Retry.',
  restoring: 'A [backup](../operate/backup.md) is being restored into the cluster. Retry.',
  'given-up': 'The transaction was aborted. Retry with a **new** `Idempotency-Key`.',
  'no-room': "The trace archive's disk is full.",
  timeout: 'The deadline passed. Retry.',
  'disk-full':
    'The group has no [disk space](../on-call/disk-space.md) for new data. Reads and deletes still work.',
}

/** The codes that the client library adds. */
export const CLERK_MEANINGS = {
  timeout:
    "The call's deadline passed, or cannot be met under overload. `cause` is the error of the last attempt, at a shardmaster if the Clerk has no configuration yet. `detail` repeats it.",
  aborted: 'The signal was aborted, or the Clerk was closed.',
  tls: 'A [TLS mistake](../operate/tls.md#find-a-mistake), such as a wrong CA. While other nodes remain to be tried, it is the `cause` of a `timeout`. A watch throws it if every node fails like this before the first event.',
  unreachable: 'A connection failed; usually the `cause` of a `timeout`.',
  'bad-answer': 'The response was not one of a Shardglass node.',
}

/** The codes that shardctl adds. */
export const SHARDCTL_MEANINGS = {
  usage: 'The command line is invalid.',
  failed: 'A failure without a code of its own; `detail` names it.',
  unwritten: 'Standard output could not be written.',
  absent: 'The archive has no such trace.',
  'not-arrived': 'The change was made, but `--wait` ran out before its shards had moved.',
  'not-finished': 'The upgrade, or the work of the controller, is still in progress.',
  'not-deleted': '`del --prefix` stopped part-way.',
  'not-imported': '`import` or `keyspace import` stopped; `detail` says how far it got.',
  incomplete: '`export --dir` or `backup --dir` has not saved all data of the directory: keep it.',
  'not-backed-up':
    'No machine makes the scheduled backups. The message says which schedule is set.',
  'not-recorded': 'The backup was made, but the shardmasters did not record it.',
  'not-restored': 'A restore was interrupted, and may have written some keys.',
  'not-empty':
    'A restore of the whole cluster needs a cluster without keys, and `keyspace import` or `restore --as` a keyspace without keys.',
  unavailable: 'A group did not become ready for the restore, or etcd cannot be reached.',
  'no-backup': 'The path has no backup that can be read, or none for this time or cluster.',
  'not-a-backup': 'The file is not a backup.',
  'backup-truncated': 'The file ends before its cut.',
  'backup-damaged': 'The file was changed or renamed.',
  'backup-incomplete': 'A file of the chain is missing.',
  'backup-too-new': 'The file needs a newer `shardctl`.',
  'bucket-refused': 'The S3 server rejected a request, or cannot be trusted with backups.',
  'bucket-unavailable':
    'The S3 server kept failing or did not respond. A last write may be stored.',
  'backup-encrypted':
    'The backup is encrypted, and no `--identity` opens it; or a plain backup would follow it without `--no-encrypt`.',
  warning: 'A warning; the command continues.',
  retrying: 'A command with `--follow` met a failure and retries.',
  'not-reloaded':
    'The token file or CA file cannot be read again; its previous content stays in use.',
}

/** By the names in `CODE` of ops/shardctl/session.ts. */
export const EXIT_MEANINGS = {
  ok: 'Done.',
  notMet:
    'The key is absent, a condition does not hold, there is no such trace, or a node must not stop.',
  usage: 'A usage error.',
  unavailable: 'A timeout, or the outcome of the change is unknown.',
  refused: 'Refused: token, conflict, unknown group, or a value that is too large.',
  unwritten: 'The result could not be written to standard output.',
}

export const CLASS_MEANINGS = {
  expected: 'An answer that a correct application gets from a healthy cluster.',
  refused: 'The token does not allow the request.',
  rejected: 'The request is wrong. Correct the application.',
  failed: 'The cluster did not serve a valid request. Only this class uses the error budget.',
  unserved:
    "A valid call or watch did not complete, as through contention, a recovery or the client's own timeout.",
  dropped: 'The client was too slow to keep a watch, a response or a lock.',
}
