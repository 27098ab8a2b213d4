// Planted bugs in a machine's agent: what it starts, deletes and forwards.

import type { Mutant } from './mutant.ts'

const PLAN = 'server/shardmaster/fleet/agent-plan.ts'
const PLAN_TEST = 'test/server/shardmaster/fleet/agent-plan.test.ts'
const REFOUND_TEST = 'test/server/shardmaster/fleet/refound.test.ts'

export const AGENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'agent-founds-again',
    file: PLAN,
    find: "state.founding === 'due' ? 'withheld' : state.founding",
    replace: 'state.founding',
    by: { file: PLAN_TEST, test: 'founds nothing' },
  },
  {
    name: 'agent-starts-empty-without-orders',
    file: PLAN,
    find: "order !== 'run' || (isNew && !mayCreate)",
    replace: "order !== 'run'",
    by: { file: PLAN_TEST, test: 'only replicas whose directories exist' },
  },
  {
    name: 'agent-follows-older-epoch',
    file: PLAN,
    find: 'one.epoch === other.epoch ? one.revision < other.revision : one.epoch < other.epoch',
    replace: 'one.revision < other.revision',
    by: { file: PLAN_TEST, test: 'older orders never replace' },
  },
  {
    name: 'agent-starts-earlier-directory',
    file: PLAN,
    find: ' && directory.since === since',
    replace: '',
    by: { file: PLAN_TEST, test: 'never started or deleted' },
  },
  {
    name: 'agent-deletes-from-before-recovery',
    file: PLAN,
    find: 'doomed.filter(directory => directory.epoch >= epoch)',
    replace: 'doomed',
    by: { file: PLAN_TEST, test: 'from before a recovery' },
  },
  {
    name: 'agent-deletes-lost-writes',
    file: 'server/runtime/quarantine.ts',
    find: 'name.startsWith(LOST_WRITES_PREFIX) ||',
    replace: '',
    by: { file: 'test/ops/agent/disk.test.ts', test: 'has quarantined' },
  },
  {
    name: 'agent-forwards-request-twice',
    file: 'ops/agent/forwarder.ts',
    find: 'isSent || outgoing.destroyed',
    replace: 'outgoing.destroyed',
    by: { file: 'test/ops/agent/network.test.ts', test: 'may have arrived' },
  },
  {
    name: 'new-cluster-stays-at-oldest-version',
    file: 'server/shardmaster/fleet/fleet.ts',
    find: 'this.state.history.latestNum === 0',
    replace: 'false',
    by: { file: 'test/server/shardmaster/fleet/admission.test.ts', test: 'has had no group' },
  },
  {
    name: 'refound-creates-any-replica',
    file: 'server/shardmaster/fleet/agent-plan.ts',
    find: 'isConfirmed || (gid === 0 && entry.founders !== null)',
    replace: 'isConfirmed || entries.some(one => one.founders !== null)',
    by: { file: REFOUND_TEST, test: 'and no other replica' },
  },
  {
    name: 'refound-ignores-a-log',
    file: 'server/shardmaster/fleet/refound-group.ts',
    find: 'if (objection !== undefined) return refused(objection)',
    replace: '',
    by: { file: REFOUND_TEST, test: 'may have data' },
  },
  {
    name: 'refound-ignores-polls',
    file: 'server/shardmaster/fleet/fleet.ts',
    find: 'if (alive) return context.reply(id, alive)',
    replace: '',
    by: { file: REFOUND_TEST, test: 'still polls' },
  },
  {
    name: 'refound-seats-the-former-disk',
    file: 'server/shardmaster/fleet/controller-survey.ts',
    find: 'records.find(({ record }) => record.revision > 0)',
    replace: 'records[0]',
    by: { file: REFOUND_TEST, test: 'its former disk gets no seat' },
  },
]
