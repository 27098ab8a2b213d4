// Planted bugs that the simulated machines must find: at least one for each of their checks. Then bugs that they have found.

import type { Mutant } from './mutant.ts'

const FLEET = 'server/shardmaster/fleet'
const run = (test: string) => ({ file: 'test/simulation/machines/machines.test.ts', test })
const model = (test: string) => ({ file: 'test/server/shardmaster/fleet/controller.test.ts', test })

export const MACHINE_MUTANTS: readonly Mutant[] = [
  {
    name: 'machines-moved-replica-lacks-keys',
    file: 'server/paxos/snapshot.ts',
    find: 'target.replacement?.put(entries)',
    replace: 'target.replacement?.put(entries.filter(([key]) => !/[d-g][0-9]$/.test(key)))',
    by: run('no write is lost'),
  },
  {
    name: 'machines-voter-stopped',
    file: `${FLEET}/controller-cleanup.ts`,
    find: 'leader === null || mayVote ||',
    replace: 'leader === null ||',
    by: run('keeps its votes'),
  },
  {
    name: 'machines-deleted-below-full-strength',
    file: `${FLEET}/controller-cleanup.ts`,
    find: "!round.isCurrent(group) || !isAtFullStrength(group)) return 'wait'",
    replace: "!round.isCurrent(group)) return 'wait'",
    by: run('keeps its data'),
  },
  {
    name: 'machines-shardmasters-not-repaired',
    file: `${FLEET}/controller.ts`,
    find: 'if (group.isManaged && !round.changed.has(group.gid))',
    replace: 'if (group.gid > 0 && group.isManaged && !round.changed.has(group.gid))',
    by: run('return to full strength'),
  },
  {
    name: 'machines-evened-out-for-ever',
    file: `${FLEET}/controller-balance.ts`,
    find: 'const from = seat.machine\n',
    replace: 'const from = seat.machine && { ...seat.machine, load: seat.machine.load + 1 }\n',
    by: run('comes to rest'),
  },
  {
    name: 'machines-full-target',
    file: `${FLEET}/placement.ts`,
    find: '!isTaken && hasRoom(machine, bytes)',
    replace: '!isTaken',
    by: run('to a full machine'),
  },
  {
    name: 'machines-seat-ignored',
    file: 'server/paxos/promotion.ts',
    find: 'learner === undefined || !hasSeat(state, replica, learner)',
    replace: 'learner === undefined',
    by: run('reused replica id'),
  },
  {
    name: 'machines-retired-name-joins-again',
    file: `${FLEET}/state.ts`,
    find: 'withBars(settings?.bars ?? this.bars(rules), leaving)',
    replace: 'withBars([], [])',
    by: run('waits for the operator'),
  },
  {
    name: 'machines-repair-too-early',
    file: `${FLEET}/controller-losses.ts`,
    find: 'seenAt + round.repairAfter - round.now',
    replace: 'seenAt + round.repairAfter / 2 - round.now',
    by: run('a short reboot'),
  },
  {
    name: 'machines-drain-ignored',
    file: `${FLEET}/controller-survey.ts`,
    find: 'record.drainedUntil > now.wallMs',
    replace: 'false',
    by: run('a short reboot'),
  },
  {
    name: 'machines-returned-disk-gets-no-seat',
    file: `${FLEET}/controller-repair.ts`,
    find: 'if (returned !== null)',
    replace: 'if (false)',
    by: model('is mounted again'),
  },
  {
    name: 'machines-unseen-seat-counts-as-voter',
    file: `${FLEET}/controller-survey.ts`,
    find: '!entries.some(isMember)',
    replace: 'true',
    by: model('is mounted again'),
  },
  {
    name: 'machines-silent-agent-not-called',
    file: 'server/runtime/discovery/introductions.ts',
    find: 'silentMs >= MACHINE_SILENT_MS',
    replace: 'silentMs < 0',
    by: run('only dead shardmasters'),
  },
  {
    name: 'machines-group-joins-at-version-0',
    file: `${FLEET}/controller-groups.ts`,
    find: 'leader !== null && !isBehind',
    replace: 'leader !== null',
    by: run('before it has the cluster version'),
  },
  {
    name: 'machines-former-shardmaster-deleted',
    file: `${FLEET}/controller-cleanup.ts`,
    find: 'entry.gid === 0 && isRebuilt',
    replace: 'false',
    by: model('before their recovery is kept'),
  },
]
