// Planted bugs of traces and the history of keys, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const EVENTS = 'test/server/paxos/events.test.ts'
const COPIES = 'test/ops/archive/copies.test.ts'
const FLEET = 'test/server/shardmaster/fleet'
const KEY_HISTORY = 'test/ops/archive/key-history.test.ts'

export const HISTORY_MUTANTS: readonly Mutant[] = [
  // Every decided slot is traced.
  {
    name: 'late-answer-untold',
    file: 'server/paxos/proposer.ts',
    find: "    return state.effects.event({ type: 'acceptedLate', slot, ballot, timing })",
    replace: '    return void ballot',
    by: { file: EVENTS, test: 'the quorum, and later' },
  },
  {
    name: 'answer-to-a-former-leader-untold',
    file: 'server/paxos/proposer.ts',
    find: '  reportIfFormer(state, from, message)\n',
    replace: '',
    by: { file: EVENTS, test: 'comes after the step-down' },
  },
  {
    name: 'own-write-of-a-former-leader-untold',
    file: 'server/paxos/proposer.ts',
    find: '  reportFormerOwnVotes(state)\n',
    replace: '',
    by: { file: EVENTS, test: 'comes after the step-down' },
  },
  {
    name: 'learned-slot-untold',
    file: 'server/paxos/proposer.ts',
    find: '  emitDecided(state, leadership.ballot, slot, inFlight)\n  decideInOrder',
    replace: '  decideInOrder',
    by: { file: EVENTS, test: 'learns from another replica' },
  },
  {
    name: 'abandoned-slot-untold',
    file: 'server/paxos/leadership.ts',
    find: '    emitAtStepDown(state, leadership.ballot, slot, inFlight, reason)',
    replace: '    void slot',
    by: { file: EVENTS, test: 'a deposed leader' },
  },
  {
    name: 'dropped-span-uncounted',
    file: 'server/telemetry/traces/span-queue.ts',
    find: '      this.counters[source.name].dropped += 1\n',
    replace: '',
    by: { file: 'test/server/telemetry/export.test.ts', test: 'a full queue' },
  },
  {
    name: 'span-of-a-dead-leader-lost',
    file: 'server/telemetry/traces/event-spans.ts',
    find: '        this.held.release()\n',
    replace: '',
    by: { file: 'test/server/telemetry/handoffs.test.ts', test: 'a follower exports no' },
  },

  // Key history and rare spans outlive a machine.
  {
    name: 'last-complete-copy-removed',
    file: 'server/shardmaster/fleet/controller-services.ts',
    find: 'reportOf(one)?.copiedFrom?.includes(url)',
    replace: 'reportOf(one) !== undefined',
    by: { file: `${FLEET}/services.test.ts`, test: 'the last complete copy' },
  },
  {
    name: 'second-copy-below-version-5',
    file: 'server/shardmaster/fleet/step-effects.ts',
    find: 'hasCopies && keeps',
    replace: 'keeps',
    by: { file: `${FLEET}/registry.test.ts`, test: 'by seniority' },
  },
  {
    name: 'archive-copy-trusts-a-reused-id',
    file: 'ops/archive/copies/page.ts',
    find: ' || crc32(last.data) !== checksum',
    replace: '',
    by: { file: COPIES, test: 'across compactions' },
  },
  {
    name: 'archive-copy-not-awaited',
    file: 'ops/archive/copies/feed.ts',
    find: 'this.confirmed >= version',
    replace: 'this.confirmed >= version - 1',
    by: { file: COPIES, test: 'acknowledged once it is copied' },
  },

  // A key's history lists each change of its value, or a gap.
  {
    name: 'key-history-hides-one-lost-write',
    file: 'ops/archive/history/runs.ts',
    find: 'version === this.last + stepOf(',
    replace: 'version >= this.last + stepOf(',
    by: { file: KEY_HISTORY, test: 'each kind of gap' },
  },
  {
    name: 'key-history-guesses-a-token',
    file: 'server/shardkv/kv/write-feed.ts',
    find: 'known === undefined || known === tokenName ? tokenName : null',
    replace: 'tokenName',
    by: { file: KEY_HISTORY, test: 'two tokens sent' },
  },

  // Only admins see the history of a keyspace, and a revert overwrites nothing unseen.
  {
    name: 'keyspace-history-for-readers',
    file: 'server/telemetry/history/history-route.ts',
    find: "roleProblem(grant, 'admin')",
    replace: "roleProblem(grant, 'reader')",
    by: { file: 'test/cluster/key-history.test.ts', test: 'the writer of each revision' },
  },
  {
    name: 'revert-without-condition',
    file: 'ops/cluster-state/keyspace-keys.ts',
    find: "relation: 'equal'",
    replace: "relation: 'any'",
    by: { file: 'test/dashboard/keyspaces.test.ts', test: 'fails if the key has changed' },
  },
]
