// Planted bugs of thrifty sending: waiting for an unresponsive follower, or forgetting the
// followers that were not asked.

import type { Mutant } from './mutant.ts'

const SPREAD = 'test/server/paxos/thrifty.test.ts'

export const SPREAD_MUTANTS: readonly Mutant[] = [
  {
    name: 'spare-never-told',
    file: 'server/paxos/thrifty.ts',
    find: 'if (entry === undefined) continue',
    replace: 'if (entry !== undefined) continue',
    by: { file: SPREAD, test: 'followers get the slots' },
  },
  {
    name: 'spare-told-after-a-heartbeat',
    file: 'server/paxos/leader-duties.ts',
    find: 'sendHeldAccepts(state, leadership)\n  leadership.lastBroadcastAt',
    replace: 'leadership.lastBroadcastAt',
    by: { file: SPREAD, test: 'before any heartbeat' },
  },
  {
    name: 'too-few-asked',
    file: 'server/paxos/thrifty.ts',
    find: '.slice(0, quorumOf(state) - 1)',
    replace: '.slice(0, 1)',
    by: { file: SPREAD, test: 'only the followers needed' },
  },
  {
    name: 'late-voters-waited-for',
    file: 'server/paxos/thrifty.ts',
    find: 'since = Math.min(since, proposedAt)',
    replace: '',
    by: { file: SPREAD, test: 'all for a while' },
  },
  {
    name: 'late-voter-asked-again',
    file: 'server/paxos/thrifty.ts',
    find: '.sort(([, one], [, other]) => other.lastContactAt - one.lastContactAt)',
    replace: '.sort(([, one], [, other]) => one.lastContactAt - other.lastContactAt)',
    by: { file: SPREAD, test: 'all for a while' },
  },
  {
    name: 'reads-wait-for-a-late-voter',
    file: 'server/paxos/leader-duties.ts',
    find: 'leadership.thrifty.confirmSince = state.now',
    replace: '',
    by: { file: SPREAD, test: 'reads are confirmed by' },
  },
  {
    name: 'late-voter-asked-by-the-next-read',
    file: 'server/paxos/thrifty.ts',
    find: 'thrifty.active = [] // chosen again',
    replace: '// chosen again',
    by: { file: SPREAD, test: 'reads late is not' },
  },
  {
    name: 'confirmed-reads-called-late',
    file: 'server/paxos/reads.ts',
    find: 'leadership.thrifty.confirmSince = Number.POSITIVE_INFINITY',
    replace: '',
    by: { file: SPREAD, test: 'not counted as late' },
  },
  {
    name: 'voters-waited-for-as-long-as-allowed',
    file: 'server/paxos/thrifty.ts',
    find: 'replyTimeout(roundTrip, settings.thriftyTimeoutMin, settings.thriftyTimeout)',
    replace: 'settings.thriftyTimeout',
    by: { file: SPREAD, test: 'all for a while' },
  },
  {
    name: 'late-voters-never-given-up',
    file: 'server/paxos/thrifty.ts',
    find: 'isAgain\n    ? Math.min(2 * thrifty.sendToAllFor, settings.sendToAll)\n    : ',
    replace: '',
    by: { file: SPREAD, test: 'are soon late again' },
  },
  {
    name: 'late-voters-never-trusted-again',
    file: 'server/paxos/thrifty.ts',
    find: 'now < thrifty.sendToAllUntil + 2 * thrifty.sendToAllFor',
    replace: 'thrifty.sendToAllFor > 0',
    by: { file: SPREAD, test: 'are soon late again' },
  },
]
