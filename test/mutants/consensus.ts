// Planted bugs of agreement in one group, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const ELECTION = 'test/server/paxos/election.test.ts'
const AGREEMENT = 'test/server/paxos/agreement.test.ts'
const ACCEPTOR = 'test/server/paxos/acceptor.test.ts'
const RECORD = 'test/server/paxos/record.test.ts'
const PROPOSER = 'test/server/paxos/proposer.test.ts'
const DURABILITY = 'test/server/replica/durability.test.ts'
const RECOVERY = 'test/server/paxos/recovery.test.ts'
const MEMBERS = 'test/server/paxos/members.test.ts'
const FORCED_RECOVERY = 'test/server/paxos/forced-recovery.test.ts'
const SEATS = 'test/server/paxos/seats.test.ts'
const DISK = 'test/server/runtime/disk.test.ts'
const ROLLBACK_DETECTION = 'test/server/network/rollback-detection.test.ts'
const HOST_ORDER = 'test/server/node/host-order.test.ts'

export const CONSENSUS_MUTANTS: readonly Mutant[] = [
  // One value per slot.
  {
    name: 'promise-of-another-ballot',
    file: 'server/paxos/election.ts',
    find: '!== 0) return\n  if (message.from !== candidate.from) return',
    replace: '> 0) return\n  if (message.from !== candidate.from) return',
    by: { file: ELECTION, test: 'a promise for an' },
  },
  {
    name: 'vote-for-another-ballot',
    file: 'server/paxos/proposer.ts',
    find: 'leadership === null || compareBallots(message.ballot, leadership.ballot) !== 0) return',
    replace: 'leadership === null) return',
    by: { file: AGREEMENT, test: 'a vote for an' },
  },
  {
    name: 'accept-keeps-promise',
    file: 'server/paxos/acceptor.ts',
    find: 'if (compareBallots(ballot, state.promised) > 0) setPromised(state, ballot)',
    replace: '',
    by: { file: ACCEPTOR, test: 'accept raises the promise' },
  },
  {
    name: 'lower-ballot-accepted',
    file: 'server/paxos/acceptor.ts',
    find: "return reject(state, from, { phase: 'accept', ballot, slot, reason: 'ballot' })",
    replace: '',
    by: { file: ACCEPTOR, test: 'accept raises the promise' },
  },
  {
    name: 'lower-ballot-promised',
    file: 'server/paxos/acceptor.ts',
    find: "return reject(state, from, { ...request, reason: 'ballot' })",
    replace: 'state.promised = message.ballot',
    by: { file: AGREEMENT, test: 'a prepare below the promise' },
  },
  {
    name: 'accept-forgotten-as-promise',
    file: 'server/paxos/recovery.ts',
    find: "if (record.type === 'promise' || record.type === 'accept') {",
    replace: "if (record.type === 'promise') {",
    by: { file: RECORD, test: 'highest promise' },
  },
  {
    name: 'vote-counted-twice',
    file: 'server/paxos/proposer.ts',
    find: 'if (inFlight.votes.includes(timing.replica)) return',
    replace: '',
    by: { file: PROPOSER, test: 'a duplicate accepted message' },
  },
  {
    name: 'quorum-of-less-than-half',
    file: 'server/paxos/state.ts',
    find: 'Math.floor(members / 2) + 1',
    replace: 'Math.floor(members / 2)',
    by: { file: PROPOSER, test: 'a duplicate accepted message' },
  },
  {
    name: 'quorum-of-half',
    file: 'server/paxos/state.ts',
    find: 'Math.floor(members / 2) + 1',
    replace: 'Math.ceil(members / 2)',
    by: { file: AGREEMENT, test: 'half of the members' },
  },
  {
    name: 'lowest-ballot-adopted',
    file: 'server/paxos/election.ts',
    find: 'compareBallots(entry.ballot, known.ballot) > 0',
    replace: 'compareBallots(entry.ballot, known.ballot) < 0',
    by: { file: ELECTION, test: 'ballot is proposed again' },
  },
  {
    name: 'first-seen-adopted',
    file: 'server/paxos/election.ts',
    find: 'known === undefined || compareBallots(entry.ballot, known.ballot) > 0',
    replace: 'known === undefined',
    by: { file: ELECTION, test: 'ballot is proposed again' },
  },
  {
    name: 'noop-over-a-value',
    file: 'server/paxos/proposer.ts',
    find: 'value: value ?? NOOP.value, origin',
    replace: 'value: NOOP.value, origin',
    by: { file: ELECTION, test: 'a hole is filled' },
  },
  {
    name: 'decided-past-a-gap',
    file: 'server/paxos/proposer.ts',
    find: 'inFlight === undefined || inFlight.decidedAt === 0) return\n    if (leadership.announced',
    replace: 'inFlight === undefined) return\n    if (leadership.announced',
    by: { file: AGREEMENT, test: 'nothing is applied past a slot' },
  },
  {
    name: 'watermark-over-another-value',
    file: 'server/paxos/learner.ts',
    find: 'existing === undefined || compareBallots(existing.ballot, ballot) !== 0) break',
    replace: 'existing === undefined) break',
    by: { file: AGREEMENT, test: 'value' },
  },
  {
    name: 'inherited-value-not-proposed-again',
    file: 'server/paxos/election.ts',
    find: 'entry.slot > promise.decided || entry.slot',
    replace: 'entry.slot',
    by: { file: AGREEMENT, test: 'value' },
  },
  {
    name: 'leader-below-its-promise',
    file: 'server/paxos/acceptor.ts',
    find: "    stepDown(state, 'ballot')",
    replace: '',
    by: { file: AGREEMENT, test: 'a leader that promises' },
  },
  {
    name: 'candidate-below-its-promise',
    file: 'server/paxos/acceptor.ts',
    find: "    loseElection(state, 'ballot')",
    replace: '',
    by: { file: AGREEMENT, test: 'a candidate that promises' },
  },
  {
    name: 'promise-without-forgotten-slots',
    file: 'server/paxos/acceptor.ts',
    find: "return reject(state, from, { ...request, reason: 'behind' })",
    replace: '',
    by: { file: DURABILITY, test: 'a voter does not' },
  },
  {
    name: 'snapshot-steps-back',
    file: 'server/paxos/snapshot.ts',
    find: 'if (state.log.decided >= chunk.slot) {',
    replace: 'if (chunk.slot === 0) {',
    by: { file: DURABILITY, test: 'snapshot' },
  },
  {
    name: 'snapshot-goes-on-whatever-is-asked',
    file: 'server/paxos/snapshot.ts',
    find: 'known !== undefined && known.cursor === after',
    replace: 'known !== undefined',
    by: { file: DURABILITY, test: 'a repeated request for' },
  },
  {
    name: 'snapshot-with-a-gap',
    file: 'server/paxos/snapshot.ts',
    find: 'else if (chunk.after !== target.cursor) return false',
    replace: '',
    by: { file: DURABILITY, test: 'damaged or out of order' },
  },
  {
    name: 'snapshot-without-a-mark',
    file: 'server/paxos/snapshot.ts',
    find: "state.effects.record({ type: 'installed', slot: target.slot })",
    replace: '',
    by: { file: 'test/server/paxos/snapshot.test.ts', test: 'marker in the log' },
  },
  {
    name: 'lost-value-taken-for-decided',
    file: 'server/paxos/recovery.ts',
    find: 'isDoubtful: slot <= watermark',
    replace: 'isDoubtful: false',
    by: { file: RECOVERY, test: 'watermark from before a restart' },
  },
  {
    name: 'snapshot-doubts-nothing',
    file: 'server/paxos/recovery.ts',
    find: "if (record.type === 'installed') markDoubtful(entries, watermark + 1, record.slot)",
    replace: '',
    by: { file: RECOVERY, test: 'under a snapshot' },
  },
  {
    name: 'learned-value-not-recorded',
    file: 'server/paxos/learner.ts',
    find: "recordValue(state, { type: 'learn', slot, value })",
    replace: '',
    by: { file: DURABILITY, test: 'a learned value survives' },
  },
  {
    name: 'members-hold-at-once',
    file: 'server/paxos/members.ts',
    find: 'return { ...next, from: slot + window }',
    replace: 'return { ...next, from: slot + 1 }',
    by: { file: MEMBERS, test: 'effect some slots later' },
  },
  {
    name: 'members-deposed-and-removed-votes',
    file: 'server/paxos/leadership.ts',
    find: "isMember(state, state.self) ? 'follower' : 'stranger'",
    replace: "'follower'",
    by: { file: MEMBERS, test: 'that is elected late' },
  },
  {
    name: 'members-proposed-beyond-the-window',
    file: 'server/paxos/members.ts',
    find: 'return slot <= state.log.decided + state.settings.membersWindow && slot < pendingChangeSlot(state)',
    replace: 'return slot < pendingChangeSlot(state)',
    by: { file: MEMBERS, test: 'no slot is proposed' },
  },
  {
    name: 'members-two-changes-at-once',
    file: 'server/paxos/members.ts',
    find: 'if (!isNext || (last !== null && last.from > slot)) return null',
    replace: 'if (!isNext) return null',
    by: { file: MEMBERS, test: 'effect some slots later' },
  },
  {
    name: 'members-known-in-memory-alone',
    file: 'server/paxos/members.ts',
    find: "if (state.membership !== membership) recordValue(state, { type: 'learn', slot, value })",
    replace: '',
    by: { file: MEMBERS, test: 'sole voter stays so' },
  },
  {
    name: 'members-lost-with-a-snapshot',
    file: 'server/paxos/snapshot.ts',
    find: 'state.change = readChange(state.store) ?? state.change',
    replace: '',
    by: { file: MEMBERS, test: 'a replica that lost its disk' },
  },
  {
    name: 'removed-before-others-have-its-past',
    file: 'ops/shardctl/members/members.ts',
    find: '?.slots.durable',
    replace: '?.slots.decided',
    by: { file: 'test/ops/shardctl/members.test.ts', test: 'is needed until' },
  },
  {
    name: 'alone-without-what-it-accepted',
    file: 'server/paxos/undecided-tail.ts',
    find: 'const last = lastUsable(log)',
    replace: 'const last = decided',
    by: { file: FORCED_RECOVERY, test: 'has all that it accepted' },
  },
  {
    name: 'alone-under-the-former-name',
    file: 'server/paxos/forced-recovery.ts',
    find: 'const id = ticket?.formation ?? nextLogId(initialMembership.id, self.incarnation)',
    replace: 'const { id } = initialMembership',
    by: { file: FORCED_RECOVERY, test: 'with the old log' },
  },
  {
    name: 'tail-applied-across-a-gap',
    file: 'server/paxos/undecided-tail.ts',
    find: 'const last = lastUsable(log)',
    replace: 'const last = highest',
    by: { file: 'test/server/paxos/undecided-tail.test.ts', test: 'nothing after a gap' },
  },

  // No ballot is issued twice.
  {
    name: 'ballot-not-written',
    file: 'server/paxos/record.ts',
    find: 'return writer.uint(ballot.round).uint(ballot.replica).byteString(ballot.incarnation)',
    replace: "return writer.uint(ballot.round).uint(ballot.replica).byteString('')",
    by: { file: RECORD, test: 'every record is decoded' },
  },
  {
    name: 'ballot-reused',
    file: 'server/paxos/election.ts',
    find: 'raisePromise(state, ballot)',
    replace: 'state.promised = ballot',
    by: { file: ELECTION, test: 'a prepare leaves only' },
  },
  {
    name: 'prepare-before-durable',
    file: 'server/paxos/election.ts',
    find: "'persisting') return\n  if (isWritingPromise(state)) return",
    replace: "'persisting') return",
    by: { file: AGREEMENT, test: 'releases no prepare' },
  },
  {
    name: 'ballots-of-two-lives-equal',
    file: 'server/paxos/ballot.ts',
    find: 'return a.incarnation < b.incarnation ? -1 : 1',
    replace: 'return 0',
    by: { file: AGREEMENT, test: 'one total order' },
  },

  // An emptied replica does not vote until it has learned all it may have voted for.
  {
    name: 'former-life-votes',
    file: 'server/paxos/state.ts',
    find: 'return member.incarnation === sender.incarnation',
    replace: 'return true',
    by: { file: MEMBERS, test: 'former incarnation votes no' },
  },
  {
    name: 'emptied-disk-votes',
    file: 'server/paxos/state.ts',
    find: 'member.incarnation === state.self.incarnation,',
    replace: 'true,',
    by: { file: AGREEMENT, test: 'promises and accepts nothing' },
  },
  {
    name: 'formed-before-all-met',
    file: 'server/paxos/bootstrap.ts',
    find: 'if (incarnation === undefined) return\n',
    replace: 'if (incarnation === undefined) continue\n',
    by: { file: AGREEMENT, test: 'a group is not formed' },
  },
  {
    name: 'members-before-they-caught-up',
    file: 'server/paxos/promotion.ts',
    find: 'decided >= learner.mustReach && log.decided - decided <= CAUGHT_UP_SLOTS',
    replace: 'decided >= 0 && learner.mustReach >= 0',
    by: { file: MEMBERS, test: 'gets no vote before it' },
  },
  {
    name: 'members-with-a-state-that-a-power-cut-takes',
    file: 'server/paxos/leader-duties.ts',
    find: "state.role !== 'stranger' || state.flushed >= state.installed",
    replace: 'state.flushed >= 0',
    by: { file: MEMBERS, test: 'no vote before the snapshot' },
  },
  {
    name: 'emptied-folder-keeps-its-name',
    file: 'server/node/identity.ts',
    find: "randomBytes(8).toString('hex')",
    replace: 'randomBytes(8).fill(1).toString("hex")',
    by: { file: 'test/server/node/identity.test.ts', test: 'another incarnation' },
  },
  {
    name: 'seat-learner-bootstraps',
    file: 'server/paxos/bootstrap.ts',
    find: 'state.isLearner || ',
    replace: '',
    by: { file: SEATS, test: 'bootstrap no second group' },
  },
  {
    name: 'seat-learner-counts-for-bootstrap',
    file: 'server/paxos/bootstrap.ts',
    find: 'if (message.isLearner === true) return',
    replace: '',
    by: { file: SEATS, test: 'bootstrap no second group' },
  },
  {
    name: 'lives-any-group-with-the-gid',
    file: 'server/shardmaster/recovery/incarnations.ts',
    find: "return before !== '' && !isSurvivor",
    replace: 'return false',
    by: {
      file: 'test/server/shardmaster/incarnations.test.ts',
      test: 'a group that comes back without its data',
    },
  },
  {
    name: 'lives-empty-by-mistake',
    file: 'server/shardkv/config/tracker.ts',
    find: "message.data === 'lost' || !isPresent(config, this.state.gid)",
    replace: 'isPresent(config, this.state.gid) || this.known < 0',
    by: { file: 'test/server/shardkv/config/missing-data.test.ts', test: 'lost serves its first' },
  },
  {
    name: 'copy-let-in',
    file: 'server/network/starts.ts',
    find: 'if (heardAt - known.heardAt < PEER_DUPLICATE_MS) return null',
    replace: '',
    by: {
      file: 'test/server/network/duplicate-processes.test.ts',
      test: 'starts later is rejected',
    },
  },

  // Nor does a rolled-back directory.
  {
    name: 'disk-rollback-unnoticed',
    file: 'server/network/vote-history.ts',
    find: '? records < known.records',
    replace: '? false',
    by: { file: DISK, test: 'a snapshot of a running replica' },
  },
  {
    name: 'disk-restart-taken-for-rollback',
    file: 'server/network/vote-history.ts',
    find: '? records < known.records',
    replace: '? records <= known.records',
    by: { file: DISK, test: 'raise no alarm' },
  },
  {
    name: 'old-copy-votes',
    file: 'server/network/rollback-detection.ts',
    find: 'if (isSameIncarnation && count <= known.count) return false',
    replace: '',
    by: { file: ROLLBACK_DETECTION, test: 'that a peer already knows' },
  },
  {
    name: 'old-copy-by-its-own-word',
    file: 'server/network/channel.ts',
    find: 'if (dialled.refused?.status === ROLLED_BACK_STATUS) context.onRolledBack()',
    replace: '',
    by: { file: ROLLBACK_DETECTION, test: 'is rejected, and told why' },
  },

  // Awaited messages go first, and applying is never starved.
  {
    name: 'applying-put-off-for-ever',
    file: 'server/paxos/peer.ts',
    find: ' || behind > APPLY_BEHIND_SLOTS',
    replace: '',
    by: { file: 'test/server/replica/replica.test.ts', test: 'unless it is too far behind' },
  },
  {
    name: 'awaited-record-written-last',
    file: 'server/node/host.ts',
    find: 'if (output.isAwaited) this.writeLog(true)',
    replace: '',
    by: { file: HOST_ORDER, test: 'first when others wait for it' },
  },
  {
    name: 'sent-before-appended',
    file: 'server/node/host.ts',
    find: 'this.append(output.records)\n    for (const { to, message } of output.sends) transport.send(to, message)',
    replace:
      'for (const { to, message } of output.sends) transport.send(to, message)\n    this.append(output.records)',
    by: { file: HOST_ORDER, test: 'in the documented order' },
  },
  {
    name: 'accepts-behind-shared-sync',
    file: 'server/node/host.ts',
    find: 'this.options.transport.flush()',
    replace: '',
    by: { file: 'test/server/node/turns.test.ts', test: 'their logs come last' },
  },
  {
    name: 'votes-behind-copies',
    file: 'server/network/bulk.ts',
    find: 'channel.hasFailed ? main : channel',
    replace: 'main',
    by: { file: 'test/server/network/shared-connections.test.ts', test: 'behind the copies' },
  },
  {
    name: 'own-records-as-if-awaited',
    file: 'server/node/host.ts',
    find: 'this.writeLog(false)',
    replace: 'this.writeLog(true)',
    by: { file: HOST_ORDER, test: 'last when nobody does' },
  },
]
