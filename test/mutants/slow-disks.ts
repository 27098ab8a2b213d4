// Planted bugs that only show where disks take longer than an election.

import type { Mutant } from './mutant.ts'

const ELECTION = 'server/paxos/election.ts'
const DUTIES = 'server/paxos/leader-duties.ts'

const slow = (test: string) => ({ file: 'test/server/paxos/slow-disks.test.ts', test })

export const SLOW_DISK_MUTANTS: readonly Mutant[] = [
  {
    name: 'stands-while-promising',
    file: ELECTION,
    find: 'delayElection(state)\n  if (isWritingPromise(state)) return',
    replace: 'delayElection(state)',
    by: slow('no replica campaigns twice'),
  },
  {
    name: 'supports-while-promising',
    file: ELECTION,
    find: 'awaitsAnother || isWritingPromise(state)',
    replace: 'awaitsAnother',
    by: slow('no replica campaigns twice'),
  },
  {
    name: 'late-promise-ignored',
    file: ELECTION,
    find: 'state.candidate?.previousAttempt ?? state.candidate',
    replace: 'state.candidate',
    by: slow('no replica campaigns twice'),
  },
  {
    name: 'late-promise-forgotten',
    file: ELECTION,
    find: '(last?.previousAttempt ?? null)',
    replace: 'null',
    by: slow('no replica campaigns twice'),
  },
  {
    name: 'outdoes-whom-it-has-promised',
    file: 'server/paxos/acceptor.ts',
    find: 'compareBallots(ballot, state.candidate.ballot) !== 0',
    replace: 'compareBallots(ballot, state.candidate.ballot) > 0',
    by: slow('a late promise does not count'),
  },
  {
    name: 'timeout-runs-while-promising',
    file: 'server/paxos/state.ts',
    find: 'if (!isAwaited || !wasWritingPromise || isWritingPromise(state)) return',
    replace: 'return',
    by: slow('a whole timeout to win'),
  },
  {
    name: 'written-promise-not-awaited',
    file: 'server/paxos/peer.ts',
    find: 'withheldReplies.length > 0 || isWritingPromise(state)',
    replace: 'withheldReplies.length > 0 || state.candidate !== null',
    by: slow('a candidate that has lost'),
  },
  {
    name: 'leader-gives-way-to-as-slow-ones',
    file: DUTIES,
    find: 'OWN_DISK_SLOWER * (oldest.followerDurableAt - oldest.at)',
    replace: '0',
    by: slow('all disks get slow at once'),
  },
  {
    name: 'quicker-follower-not-noticed',
    file: 'server/paxos/proposer.ts',
    find: '  noteFollowerDurable(leadership, message.slot, state.now)',
    replace: '',
    by: slow('steps down the sooner'),
  },
  {
    name: 'dead-disk-leads-for-ever',
    file: DUTIES,
    find: 'Math.min(allowed, OWN_DISK_TIMEOUTS_MAX * settings.ownDisk)',
    replace: 'allowed',
    by: slow('steps down the sooner'),
  },
  {
    name: 'answer-counted-for-the-oldest-slot',
    file: 'server/paxos/proposer.ts',
    find: 'ownVotes[slot - first.slot]',
    replace: 'first',
    by: slow('slot by slot'),
  },
  {
    name: 'leader-judged-by-its-slowest-follower',
    file: 'server/paxos/proposer.ts',
    find: 'Math.min(own.followerDurableAt, now)',
    replace: 'now',
    by: slow('slot by slot'),
  },
]
