// Planted bugs of seats and the deletion of data, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const SEATS = 'test/server/paxos/seats.test.ts'
const MEMBERS = 'test/server/shardkv/config/members-config.test.ts'
const ADMISSION = 'test/server/shardmaster/fleet/admission.test.ts'
const READINESS = 'test/ops/machine/agent/readiness.test.ts'
const PORTS = 'test/server/shardmaster/fleet/ports.test.ts'
const CONTROLLER = 'test/server/shardmaster/fleet/controller.test.ts'
const SERVICES = 'test/server/shardmaster/fleet/services.test.ts'
const MACHINES = 'test/simulation/machines/machines.test.ts'
const AGENT_PLAN = 'test/server/shardmaster/fleet/agent-plan.test.ts'
const COMPARED_SHARDS = 'test/server/shardkv/handoff/compared-shards.test.ts'
const OWNERSHIP = 'test/server/shardkv/handoff/ownership.test.ts'
const CHANGE = 'test/server/shardmaster/change.test.ts'

export const MACHINES_MUTANTS: readonly Mutant[] = [
  // A replica is repaired only once it has been down for `repair after`.
  {
    name: 'rest-counts-as-downtime',
    file: 'server/shardmaster/fleet/fleet.ts',
    find: 'this.runRound(context)\n      this.endRest(context.now)',
    replace: 'this.endRest(context.now)',
    by: { file: 'test/server/shardmaster/fleet/rest.test.ts', test: 'has its full time' },
  },
  // A rollout passes a machine only when its groups can spare the next one.
  {
    name: 'ready-between-two-copies',
    file: 'ops/machine/agent/readiness/decision.ts',
    find: 'assignment.awaited ?? []',
    replace: '[]',
    by: { file: READINESS, test: 'is to get back' },
  },
  {
    name: 'ready-before-full-strength',
    file: 'server/shardmaster/fleet/assignment.ts',
    find: "order !== 'delete'",
    replace: "order === 'run'",
    by: { file: ADMISSION, test: 'still lack the lost replicas' },
  },
  {
    name: 'ready-by-an-outdated-override',
    file: 'ops/machine/agent/readiness/decision.ts',
    find: 'one.type === other.type && ',
    replace: '',
    by: { file: READINESS, test: 'once it learns of them' },
  },
  // No two groups have one port on a machine.
  {
    name: 'port-given-to-two-groups',
    file: 'server/shardmaster/fleet/ports.ts',
    find: '!taken.has(index) && ',
    replace: '',
    by: { file: PORTS, test: 'a port of its own' },
  },
  {
    name: 'port-recorded-at-version-4',
    file: 'server/shardmaster/fleet/step-effects.ts',
    find: 'gid > GROUP_PORTS && !rules.recordsPorts',
    replace: 'false',
    by: { file: PORTS, test: 'below cluster version 5' },
  },
  // A change of members waits for no move, and is never reverted.
  {
    name: 'members-wait-for-a-move',
    file: 'server/shardkv/config/tracker.ts',
    find: 'return this.proposeMembers(context)',
    replace: 'return',
    by: { file: MACHINES, test: 'both groups of a stalled move' },
  },
  {
    name: 'members-unseen-by-the-controller',
    file: 'server/shardmaster/fleet/controller-survey.ts',
    find: 'observed?.membersConfig ?? ',
    replace: '',
    by: { file: MACHINES, test: 'emptied and retired during' },
  },
  {
    name: 'members-fixed-after-a-leave',
    file: 'server/shardmaster/fleet/controller-survey.ts',
    find: ', ...departing]',
    replace: ']',
    by: { file: MACHINES, test: 'has left is repaired' },
  },
  {
    name: 'members-reverted-by-adoption',
    file: 'server/shardkv/state.ts',
    find: 'config.num >= ahead.num',
    replace: 'true',
    by: { file: MEMBERS, test: 'none reverts the members' },
  },
  {
    name: 'members-not-stored',
    file: 'server/shardkv/state.ts',
    find: 'transaction.put(MEMBERS_CONFIG_KEY, encodeConfig(config))',
    replace: '',
    by: { file: MEMBERS, test: 'the store has the members' },
  },
  {
    name: 'members-outlive-a-rebuild',
    file: 'server/shardkv/state.ts',
    find: " || config.cause.op === 'rebuild'",
    replace: '',
    by: { file: MEMBERS, test: 'a rebuilt configuration replaces' },
  },
  {
    name: 'members-of-a-reused-gid',
    file: 'server/shardkv/state.ts',
    find: 'if (!mayBeReused) ',
    replace: '',
    by: { file: MEMBERS, test: 'joins again on other servers' },
  },
  {
    name: 'members-from-a-late-command',
    file: 'server/shardkv/config/members-config.ts',
    find: ' && config.num > membersConfig.num',
    replace: ' && config.num !== membersConfig.num',
    by: { file: MEMBERS, test: 'a late or repeated command' },
  },
  {
    name: 'members-logged-at-version-4',
    file: 'server/shardkv/config/members-config.ts',
    find: '!rules.separatesMembers || ',
    replace: '',
    by: { file: MEMBERS, test: 'version 4 logs no members' },
  },
  {
    name: 'members-taken-by-a-replaced-log',
    file: 'server/shardkv/config/members-config.ts',
    find: 'isNewRecovery(state, next)',
    replace: 'false',
    by: { file: MEMBERS, test: 'a recovery has replaced' },
  },
  {
    name: 'members-unreported-to-a-rebuild',
    file: 'server/shardkv/config/reporter.ts',
    find: '? membersConfig : received',
    replace: '? received : received',
    by: { file: MEMBERS, test: 'reports its members' },
  },
  // Only the assigned machine takes a seat.
  {
    name: 'seat-taken-by-any-replacement',
    file: 'server/paxos/promotion.ts',
    find: 'learner === undefined || !hasSeat(state, replica, learner)',
    replace: 'learner === undefined',
    by: { file: SEATS, test: 'does not get its vote back' },
  },
  {
    name: 'seat-taken-by-any-addition',
    file: 'server/paxos/promotion.ts',
    find: '&& hasSeat(state, replica, learner)',
    replace: '',
    by: { file: SEATS, test: 'a learner ' },
  },
  {
    name: 'seat-kept-at-another-address',
    file: 'server/shardmaster/config/seats.ts',
    find: 'places[replica] === urls[replica]',
    replace: 'true',
    by: { file: 'test/server/shardmaster/seats.test.ts', test: 'keeps those of unchanged URLs' },
  },
  {
    name: 'seat-connection-taken-by-stray',
    file: 'server/network/starts.ts',
    find: "if (answer === 'there') done('occupied')",
    replace: "if (false) done('occupied')",
    by: { file: 'test/server/network/duplicate-processes.test.ts', test: 'does not displace' },
  },
  {
    name: 'seat-claimed-by-replaced-directory',
    file: 'server/runtime/discovery/join.ts',
    find: 'formerUrl: isReplaced ? null : other',
    replace: 'formerUrl: other',
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'does not claim the seat again' },
  },
  {
    name: 'registry-applies-a-barred-admission',
    file: 'server/shardmaster/fleet/admit.ts',
    find: 'if (fleet.barOn(machine, rules) !== undefined) return null',
    replace: '',
    by: { file: 'test/server/shardmaster/fleet/bars.test.ts', test: 'in flight' },
  },
  {
    name: 'registry-admits-a-copied-folder',
    file: 'server/shardmaster/fleet/admission.ts',
    find: 'id === report.id && boot === report.boot',
    replace: 'id === report.id',
    by: { file: ADMISSION, test: 'copy of a running folder' },
  },
  {
    name: 'registry-lets-a-first-start-take-a-seat',
    file: 'server/shardmaster/fleet/admit.ts',
    find: 'const isOwn = !isTaken && ',
    replace: 'const isOwn = ',
    by: { file: ADMISSION, test: 'claim to its seat' },
  },
  {
    name: 'machines-seat-ignored',
    file: 'server/paxos/promotion.ts',
    find: 'learner === undefined || !hasSeat(state, replica, learner)',
    replace: 'learner === undefined',
    by: { file: MACHINES, test: 'reused replica id' },
  },

  // No data is deleted that a group needs.
  {
    name: 'machines-voter-stopped',
    file: 'server/shardmaster/fleet/controller-cleanup.ts',
    find: 'leader === null || mayVote ||',
    replace: 'leader === null ||',
    by: { file: MACHINES, test: 'keeps its votes' },
  },
  {
    name: 'machines-deleted-below-full-strength',
    file: 'server/shardmaster/fleet/controller-cleanup.ts',
    find: "!round.isCurrent(group) || !isAtFullStrength(group)) return 'wait'",
    replace: "!round.isCurrent(group)) return 'wait'",
    by: { file: MACHINES, test: 'keeps its data' },
  },
  {
    name: 'machines-former-shardmaster-deleted',
    file: 'server/shardmaster/fleet/controller-cleanup.ts',
    find: 'entry.gid === 0 && isRebuilt',
    replace: 'false',
    by: {
      file: 'test/server/shardmaster/fleet/controller.test.ts',
      test: 'before their recovery is kept',
    },
  },
  {
    name: 'agent-founds-again',
    file: 'server/shardmaster/fleet/agent-plan.ts',
    find: "state.founding === 'due' ? 'withheld' : state.founding",
    replace: 'state.founding',
    by: { file: AGENT_PLAN, test: 'founds nothing' },
  },
  {
    name: 'agent-starts-empty-without-orders',
    file: 'server/shardmaster/fleet/agent-plan.ts',
    find: "order !== 'run' || (isNew && !mayCreate)",
    replace: "order !== 'run'",
    by: { file: AGENT_PLAN, test: 'only replicas whose directories exist' },
  },
  {
    name: 'agent-deletes-from-before-recovery',
    file: 'server/shardmaster/fleet/agent-plan.ts',
    find: 'doomed.filter(directory => directory.epoch >= epoch)',
    replace: 'doomed',
    by: { file: AGENT_PLAN, test: 'from before a recovery' },
  },
  {
    name: 'agent-deletes-lost-writes',
    file: 'server/runtime/quarantine.ts',
    find: 'name.startsWith(LOST_WRITES_PREFIX) ||',
    replace: '',
    by: { file: 'test/ops/machine/agent/disk.test.ts', test: 'has quarantined' },
  },
  {
    name: 'refound-ignores-a-log',
    file: 'server/shardmaster/fleet/refound-group.ts',
    find: 'if (objection !== undefined) return refused(objection)',
    replace: '',
    by: { file: 'test/server/shardmaster/fleet/refound.test.ts', test: 'may have data' },
  },
  {
    name: 'registry-applies-an-outdated-batch',
    file: 'server/shardmaster/fleet/apply.ts',
    find: 'command.revision === fleet.settings.revision && ',
    replace: '',
    by: { file: 'test/server/shardmaster/fleet/registry.test.ts', test: 'a batch is void' },
  },
  {
    name: 'moved-shard-not-compared',
    file: 'server/shardkv/handoff/departures.ts',
    find: 'const isEqual = remote === departure.sum.value',
    replace: 'const isEqual = remote >= 0',
    by: { file: COMPARED_SHARDS, test: 'a shard that differs stays' },
  },
  {
    name: 'moved-shard-deleted-although-it-differs',
    file: 'server/shardkv/handoff/moves.ts',
    find: "this.state.setShard(shard, { ...state, phase: 'kept' })",
    replace: "this.state.setShard(shard, { ...state, phase: 'absent' })",
    by: { file: COMPARED_SHARDS, test: 'a shard that differs stays' },
  },
  {
    name: 'deleted-while-leaving',
    file: 'server/shardkv/handoff/moves.ts',
    find: 'this.changeOwner(shard, kind, { before, next, applied }, context)',
    replace:
      "this.changeOwner(shard, kind, { before, next, applied }, context)\n      if (kind === 'leave') for (const [key] of [...transaction.range(shardRangeAfter(shard, ''))]) transaction.delete(key)",
    by: { file: OWNERSHIP, test: 'nothing is deleted before' },
  },
  {
    name: 'late-release-of-another-config',
    file: 'server/shardkv/handoff/moves.ts',
    find: "state.phase !== 'leaving' || state.config !== config",
    replace: "state.phase !== 'leaving'",
    by: { file: OWNERSHIP, test: 'releases of an earlier move' },
  },
  {
    name: 'data-without-a-group-forgotten',
    file: 'server/shardmaster/changes/change.ts',
    find: '(former[shard] ?? 0)',
    replace: '0',
    by: { file: CHANGE, test: 'last holder of a shard' },
  },
  {
    name: 'last-group-leaves-with-data',
    file: 'server/shardmaster/changes/change.ts',
    find: 'gids.length === 0 && keys > 0',
    replace: 'gids.length === 0 && keys < 0',
    by: { file: CHANGE, test: 'the last group cannot leave' },
  },
  {
    name: 'upgrade-skips-a-leaving-voter',
    file: 'server/shardmaster/upgrade.ts',
    find: ' || members.some(({ replica }) => replica === id)',
    replace: '',
    by: { file: 'test/server/shardmaster/upgrade.test.ts', test: 'only while it votes' },
  },

  // Evening out skips only the seats that no machine would improve.
  {
    name: 'machines-lighter-zone-skipped',
    file: 'server/shardmaster/fleet/controller-balance.ts',
    find: 'sharing(zone, staying) > shared',
    replace: 'sharing(zone, staying) >= shared',
    by: { file: 'test/server/shardmaster/fleet/controller.test.ts', test: 'a spare is filled' },
  },
  // A standstill ends only for machines that an operator has given up, and deletes nothing.
  {
    name: 'standstill-counts-machines-given-up',
    file: 'server/shardmaster/fleet/controller-silence.ts',
    find: '!disks.every(isGivenUp)',
    replace: 'disks.length > 0',
    by: { file: 'test/ops/procedures/recovery/full-strength.test.ts', test: 'after every loss' },
  },
  {
    name: 'standstill-ended-by-any-decommission',
    file: 'server/shardmaster/fleet/controller-silence.ts',
    find: 'silent.length === 0 ||',
    replace: 'silent.length === 0 || counted.length < addresses.size ||',
    by: { file: CONTROLLER, test: 'stops counting once it is decommissioned' },
  },
  {
    name: 'standstill-without-a-stand-in',
    file: 'server/shardmaster/fleet/controller.ts',
    find: '} else addStandIns(round)',
    replace: '}',
    by: { file: SERVICES, test: 'stands in for two lost copies' },
  },
  {
    name: 'standstill-removes-lost-copies',
    file: 'server/shardmaster/fleet/controller-services.ts',
    find: '[target, ...hosts]',
    replace: '[target]',
    by: { file: SERVICES, test: 'stands in for two lost copies' },
  },
  {
    name: 'departed-group-waits-in-silence',
    file: 'server/shardmaster/fleet/controller-cleanup.ts',
    find: 'leader === null && !isAbandoned',
    replace: 'false',
    by: { file: 'test/ops/monitoring/health/controller.test.ts', test: 'has left, and then lost' },
  },
  // A recovery loses no more than it must.
  {
    name: 'merge-takes-older-preferences',
    file: 'server/shardmaster/fleet/preferences.ts',
    find: 'revision > (fleet.settings.preferredAt ?? 0)',
    replace: 'true',
    by: { file: 'test/server/shardmaster/fleet/merge.test.ts', test: 'as they were last set' },
  },
  {
    name: 'silent-former-group-taken-for-empty',
    file: 'ops/procedures/recovery/former-groups.ts',
    find: 'silent.length === 0',
    replace: 'true',
    by: {
      file: 'test/ops/procedures/recovery/cluster-recovery.test.ts',
      test: 'a silent former group',
    },
  },
]
