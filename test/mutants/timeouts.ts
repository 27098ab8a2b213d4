// Planted bugs by which a slow group stops working, or a cut-off leader holds on to its callers.

import type { Mutant } from './mutant.ts'

const TIMEOUTS = 'test/server/paxos/leader-timeout.test.ts'
const LOST = 'test/server/paxos/lost-messages.test.ts'
const ADMISSION = 'test/server/node/admission/admission.test.ts'
const OVERLOAD = 'test/server/node/admission/overload.test.ts'

export const TIMEOUT_MUTANTS: readonly Mutant[] = [
  {
    name: 'timeout-ignores-a-late-leader',
    file: 'server/paxos/learner.ts',
    find: ' else if (!wasCutOff) noteWait(state, state.leaderContactAt)',
    replace: '',
    by: { file: TIMEOUTS, test: 'a leader that was late' },
  },
  {
    name: 'partition-lengthens-timeout',
    file: 'server/paxos/learner.ts',
    find: 'if (!wasCutOff) ',
    replace: '',
    by: { file: TIMEOUTS, test: 'was cut off from a working leader' },
  },
  {
    name: 'timeout-ignores-needless-elections',
    file: 'server/paxos/timeouts.ts',
    find: 'noteWait(state, state.replacedLeader.heardAt)',
    replace: '',
    by: { file: TIMEOUTS, test: 'needless elections' },
  },
  {
    name: 'timeout-ignores-failed-elections',
    file: 'server/paxos/state.ts',
    find: 'noteWait(state, state.promisedAt)',
    replace: '',
    by: { file: TIMEOUTS, test: 'an election that fails' },
  },
  {
    name: 'timeout-learns-from-an-outage',
    file: 'server/paxos/timeouts.ts',
    find: 'if (now - since <= settings.electionLongest) ',
    replace: '',
    by: { file: TIMEOUTS, test: 'an outage' },
  },
  {
    name: 'timeout-counts-own-stall',
    file: 'server/paxos/timeouts.ts',
    find: 'leadership.quorumHeardAt + micros',
    replace: 'leadership.quorumHeardAt',
    by: { file: TIMEOUTS, test: 'a stall of all replicas' },
  },
  {
    name: 'timeout-excused-forever',
    file: 'server/paxos/timeouts.ts',
    find: ' || state.excusedAt > state.leaderContactAt',
    replace: '',
    by: { file: TIMEOUTS, test: 'followers that keep stalling' },
  },
  {
    name: 'timeout-resends-late-accepts',
    file: 'server/paxos/resend.ts',
    find: '2 * decidingRoundTrip',
    replace: '0',
    by: { file: LOST, test: 'only late' },
  },
  {
    name: 'timeout-keeps-callers-of-a-cut-off-leader',
    file: 'server/node/driver.ts',
    find: 'this.waiters.answerEarly(output.cutOffReply)',
    replace: '',
    by: { file: ADMISSION, test: 'a leader that is cut off' },
  },
  {
    name: 'timeout-fills-an-overflowed-queue',
    file: 'server/node/admission/admission.ts',
    find: 'return timeout / 4',
    replace: 'return 0.9 * timeout',
    by: { file: OVERLOAD, test: 'leaves no backlog' },
  },
  {
    name: 'timeout-of-a-renewal-behind-a-flood',
    file: 'server/node/admission/fair-queue.ts',
    find: ' + 2 * Number(isRenewal)',
    replace: '',
    by: { file: OVERLOAD, test: 'delays no renewal' },
  },
]
