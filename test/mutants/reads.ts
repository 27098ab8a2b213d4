// Planted bugs of reads, watches and backups, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const STALE_READS = 'test/server/paxos/stale-reads.test.ts'
const VOUCHER = 'test/server/paxos/voucher.test.ts'
const APPLY_LAG = 'test/server/paxos/apply-lag.test.ts'
const READER = 'test/server/shardkv/snapshot/reader.test.ts'
const CAPTURE = 'test/ops/procedures/backup/capture.test.ts'
const RECENT_CHANGES = 'test/server/shardkv/recent-changes.test.ts'
const KEY_EVENTS = 'test/server/http/watch/key-events.test.ts'

export const READS_MUTANTS: readonly Mutant[] = [
  // No linearizable read is stale.
  {
    name: 'read-without-confirmation',
    file: 'server/paxos/reads.ts',
    find: "if (!isQuorumAt(state, leadership, 'confirmed', reads.round)) return 0",
    replace: '',
    by: { file: STALE_READS, test: 'no read' },
  },
  {
    name: 'slot-without-commands-not-counted',
    file: 'server/shardkv/machine.ts',
    find: '    this.state.slot = slot\n',
    replace: '',
    by: { file: 'test/server/shardkv/simulation-findings.test.ts', test: 'a read names' },
  },
  {
    name: 'read-on-an-older-confirmation',
    file: 'server/paxos/reads.ts',
    find: 'leadership.confirm += 1',
    replace: 'leadership.confirm = Math.max(1, leadership.confirm)',
    by: { file: 'test/server/paxos/reads.test.ts', test: 'a read waits' },
  },
  {
    name: 'deposed-leader-confirmed',
    file: 'server/paxos/leader-duties.ts',
    find: 'if (compareBallots(message.ballot, state.promised) < 0) {',
    replace: 'if (message.ballot.round < 0) {',
    by: { file: STALE_READS, test: 'no read' },
  },
  {
    name: 'read-before-the-barrier',
    file: 'server/paxos/reads.ts',
    find: 'if (state.applied < leadership.barrier) return []',
    replace: '',
    by: { file: STALE_READS, test: 'no read' },
  },
  {
    name: 'read-before-its-slots-are-applied',
    file: 'server/paxos/reads.ts',
    find: 'read.slot <= state.applied',
    replace: 'true',
    by: { file: APPLY_LAG, test: 'a read waits' },
  },
  {
    name: 'read-ahead-of-its-slots',
    file: 'server/paxos/reads.ts',
    find: 'each.slot <= applied',
    replace: 'true',
    by: { file: APPLY_LAG, test: 'a read waits' },
  },
  {
    name: 'voucher-for-another-ballot',
    file: 'server/paxos/voucher.ts',
    find: 'if (compareBallots(promised, leadership.ballot) !== 0) return false',
    replace: '',
    by: { file: 'test/simulation/forwarded-reads.test.ts', test: 'linearizable' },
  },
  {
    name: 'voucher-confirms-waiting-reads',
    file: 'server/paxos/reads.ts',
    find: 'reads.vouched += read.count',
    replace: 'reads.confirmed.push(...reads.waiting.splice(0))',
    by: { file: VOUCHER, test: 'a late voucher' },
  },
  {
    name: 'voucher-of-a-learner',
    file: 'server/paxos/voucher.ts',
    find: ' || !isMember(state, voter)',
    replace: '',
    by: { file: VOUCHER, test: 'only another voter' },
  },
  {
    name: 'voucher-without-a-quorum',
    file: 'server/paxos/voucher.ts',
    find: 'quorumOf(state) <= VOTES && ',
    replace: '',
    by: { file: VOUCHER, test: 'two of five' },
  },
  {
    name: 'voucher-while-members-change',
    file: 'server/paxos/voucher.ts',
    find: ' && isMembershipSettled(state, leadership)',
    replace: '',
    by: { file: VOUCHER, test: 'while the members change' },
  },
  {
    name: 'lease-checked-at-no-time',
    file: 'server/paxos/reads.ts',
    find: "state.settings.readPath === 'lease' && state.now < leaseUntil(state, leadership)",
    replace: "state.settings.readPath === 'lease'",
    by: { file: STALE_READS, test: 'a process that stood' },
  },
  {
    name: 'lease-without-drift',
    file: 'server/paxos/settings.ts',
    find: '(1 - limits.CLOCK_DRIFT_MAX)',
    replace: '1',
    by: { file: STALE_READS, test: 'a leader whose clock' },
  },
  {
    name: 'lease-from-the-answer',
    file: 'server/paxos/leadership.ts',
    find: 'Math.max(follower.ackedSentAt, message.sentAt)',
    replace: 'state.now',
    by: { file: STALE_READS, test: 'a lease counts from' },
  },
  {
    name: 'lease-vote-given-away',
    file: 'server/paxos/acceptor.ts',
    find: 'state.now < state.leaseHeldUntil && !isOwnLeader',
    replace: 'state.now < 0',
    by: { file: 'test/server/paxos/acceptor.test.ts', test: 'a vote reserved by' },
  },
  {
    name: 'lease-vote-forgotten-by-restart',
    file: 'server/paxos/peer.ts',
    find: 'promised.round === 0 ? 0 : nowMicros + settings.leaseHold',
    replace: '0',
    by: { file: STALE_READS, test: 'stays reserved across a restart' },
  },
  {
    name: 'late-hand-over-breaks-a-lease',
    file: 'server/paxos/hand-over.ts',
    find: 'if (leader === null || compareBallots(leader, ballot) !== 0) return',
    replace: '',
    by: { file: STALE_READS, test: 'a late message from a leader' },
  },
  {
    name: 'read-after-the-shard-left',
    file: 'server/shardkv/kv/reads.ts',
    find: "if (refusal !== null || shard === null) return refusal ?? { type: 'noGroup', config: 0 }",
    replace: "if (shard === null) return refusal ?? { type: 'noGroup', config: 0 }",
    by: { file: 'test/server/shardkv/handoff/ownership.test.ts', test: 'a read that was' },
  },
  {
    name: 'latest-without-confirmation',
    file: 'server/shardmaster/machine.ts',
    find: 'if (config === null) this.onRead(id, request, context)',
    replace:
      "if (config === null && this.state.history.latest !== null) context.reply(id, { type: 'config', config: this.state.history.latest, isNew: false })\n    else if (config === null) this.onRead(id, request, context)",
    by: { file: 'test/server/shardmaster/machine.test.ts', test: 'read only with a confirmation' },
  },

  // A snapshot read is one instant.
  {
    name: 'snapshot-read-torn',
    file: 'server/shardkv/snapshot/reader.ts',
    find: 'copies.length === 1 ||',
    replace: 'true ||',
    by: { file: READER, test: 'between the reports' },
  },
  {
    name: 'snapshot-read-ignores-coordinators',
    file: 'server/shardkv/snapshot/reader.ts',
    find: '[...this.query.shards, ...coordinators]',
    replace: 'this.query.shards',
    by: { file: READER, test: 'an unfinished commit' },
  },
  {
    name: 'snapshot-read-ignores-stored-commits',
    file: 'server/shardkv/snapshot/views.ts',
    find: ': this.unfinishedCommits(context)',
    replace: ': []',
    by: { file: READER, test: 'an unfinished commit' },
  },
  {
    name: 'snapshot-read-ignores-new-commits',
    file: 'server/shardkv/machine.ts',
    find: 'this.views.onTask(task, result)',
    replace: '',
    by: { file: READER, test: 'a commit during' },
  },
  {
    name: 'snapshot-read-ignores-expiry',
    file: 'server/shardkv/snapshot/views.ts',
    find: 'if (!view.keys.has(key))',
    replace: 'if (isExpired || !view.keys.has(key))',
    by: { file: READER, test: 'creation, deletion or expiry' },
  },
  {
    name: 'snapshot-read-ignores-moves',
    file: 'server/shardkv/state.ts',
    find: 'this.servedChanges += 1',
    replace: 'this.servedChanges += 0',
    by: { file: READER, test: 'a shard that moves' },
  },
  {
    name: 'snapshot-read-continues-lost-view',
    file: 'server/shardkv/snapshot/views.ts',
    find: ' && after.slot >= view.slot',
    replace: '',
    by: { file: READER, test: 'a new leader' },
  },
  {
    name: 'snapshot-read-unconfirmed',
    file: 'server/shardkv/snapshot/views.ts',
    find: "if (request.step.op === 'close')",
    replace: 'if (request.step.op)',
    by: { file: READER, test: 'a new leader' },
  },

  // A backup is one instant.
  {
    name: 'capture-groups-one-by-one',
    file: 'ops/procedures/backup/capture/cut.ts',
    find: 'const fences = await Promise.all(groups.map(fence))\n  const at = port.wallMs()\n  const localAt = port.localWallMs?.() ?? at\n  const releases = await Promise.all(fences.map(release))',
    replace:
      'const releases = []\n  let at = 0\n  const localAt = 0\n  for (const group of groups) {\n    const fenced = await fence(group)\n    at = port.wallMs()\n    releases.push(await release(fenced))\n  }',
    by: { file: CAPTURE, test: 'each cut beside writes' },
  },
  {
    name: 'capture-expired-fence-unnoticed',
    file: 'server/shardkv/backup/backups.ts',
    find: 'this.changedAt > fenceSlot',
    replace: 'false',
    by: { file: CAPTURE, test: 'whose fence has expired' },
  },
  {
    name: 'capture-committed-transaction-left-out',
    file: 'ops/procedures/backup/capture/cut.ts',
    find: '!committed.has(transaction)',
    replace: 'true',
    by: { file: CAPTURE, test: 'each cut beside writes' },
  },
  {
    name: 'capture-undecided-transaction-included',
    file: 'ops/procedures/backup/capture/cut.ts',
    find: '!committed.has(transaction)',
    replace: 'false',
    by: { file: CAPTURE, test: 'each cut beside writes' },
  },
  {
    name: 'capture-touch-left-out',
    file: 'server/shardkv/kv/value.ts',
    find: 'target.recent?.journal?.onTouch(target.shard, key, next)',
    replace: '',
    by: { file: CAPTURE, test: 'later cuts have touches' },
  },
  {
    name: 'capture-gap-unnoticed',
    file: 'server/shardkv/backup/journal.ts',
    find: 'this.start = oldest.end',
    replace: '',
    by: { file: CAPTURE, test: 'the journal has discarded' },
  },
  {
    name: 'capture-destination-read-before-source',
    file: 'ops/procedures/backup/capture/shard-copies.ts',
    find: 'copy.gid !== source || copy.frozenFor !== config || ',
    replace: '',
    by: { file: CAPTURE, test: 'moves back and forth' },
  },
  {
    name: 'capture-frozen-shard-trusted',
    file: 'ops/procedures/backup/capture/holders.ts',
    find: 'reports.has(row.peer)',
    replace: 'true',
    by: { file: CAPTURE, test: 'a frozen shard counts only' },
  },

  // A watcher sees each change once, in order.
  {
    name: 'recent-change-in-reused-memory',
    file: 'server/shardkv/watch/recent.ts',
    find: 'Buffer.from(chunk.subarray(valueAt, valueAt + size))',
    replace: 'chunk.subarray(valueAt, valueAt + size)',
    by: { file: RECENT_CHANGES, test: 'as recorded, and stays' },
  },
  {
    name: 'recent-changes-with-a-gap',
    file: 'server/shardkv/watch/recent.ts',
    find: '(versions[last] ?? 0) + 1',
    replace: 'versions[last] ?? 0',
    by: { file: RECENT_CHANGES, test: 'rows do not hide an evicted change' },
  },
  {
    name: 'recent-changes-store-rows',
    file: 'server/shardkv/watch/recent.ts',
    find: 'if (isRow(key)) return\n',
    replace: '',
    by: { file: RECENT_CHANGES, test: 'rows take no memory' },
  },
  {
    name: 'watch-told-from-a-forgotten-piece',
    file: 'server/shardkv/watch/recent.ts',
    find: 'isForgotten ? null : ',
    replace: '',
    by: { file: RECENT_CHANGES, test: 'no change is returned' },
  },
  {
    name: 'watch-passes-over-a-gap',
    file: 'server/http/watch/positions.ts',
    find: 'version - 1 !== this.versions.get(shard)',
    replace: 'version <= (this.versions.get(shard) ?? 0)',
    by: { file: KEY_EVENTS, test: 'a shard that moves' },
  },
  {
    name: 'watch-takes-a-reply-of-an-earlier-run',
    file: 'server/http/watch/cluster-feed.ts',
    find: 'if (run !== this.run) return',
    replace: '',
    by: { file: KEY_EVENTS, test: 'a late reply' },
  },
  {
    name: 'watch-repeats-what-a-quicker-node-sent',
    file: 'server/http/watch/subscription.ts',
    find: 'this.ahead.set(shard, version)',
    replace: 'this.ahead.delete(shard)',
    by: { file: KEY_EVENTS, test: 'a quicker node' },
  },
  {
    name: 'watch-skips-expired-changes',
    file: 'server/http/watch/catch-up.ts',
    find: 'if (lost[0] !== undefined) return this.client.onLost(lost[0].reason)',
    replace: '',
    by: { file: KEY_EVENTS, test: 'once that has expired' },
  },
  {
    name: 'watch-lists-a-deleted-key',
    file: 'server/http/watch/subscription.ts',
    find: '.filter(({ key }) => key <= lastKey)',
    replace: '',
    by: { file: 'test/server/http/watch/listing.test.ts', test: 'gives its page up' },
  },
  {
    name: 'watch-forgets-an-earlier-stay',
    file: 'server/shardkv/watch/recent.ts',
    find: '[...earlier, ',
    replace: '[',
    by: { file: RECENT_CHANGES, test: 'its earlier stay' },
  },
  {
    name: 'touch-that-changes-the-version',
    file: 'server/shardkv/kv/value.ts',
    find: 'new Versioned(version, source, start, end, dueAt)',
    replace: 'new Versioned(version + 1, source, start, end, dueAt)',
    by: { file: 'test/server/shardkv/kv/expiry.test.ts', test: 'touch keeps value and version' },
  },
]
