// Planted bugs of machines that change their addresses, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const file = 'test/simulation/machines/relocations.test.ts'
const AGENT_MOVE = 'server/shardmaster/fleet/agent-move.ts'
const AGENT_PLAN = 'server/shardmaster/fleet/agent-plan.ts'
const ADMISSION = 'server/shardmaster/fleet/admission.ts'
const RELOCATION = 'server/shardmaster/fleet/relocation.ts'

export const RELOCATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'relocation-forgotten-by-a-rebuild',
    file: RELOCATION,
    find: 'gid === 0 ? holderOfUnnamed',
    replace: 'gid < 0 ? holderOfUnnamed',
    by: { file, test: 'just before a rebuild' },
  },
  // A machine exists once.
  {
    name: 'relocation-without-the-flag',
    file: AGENT_MOVE,
    find: "? 'move' : 'refuse'",
    replace: "? 'move' : 'move'",
    by: { file, test: 'refused without the flag' },
  },
  {
    name: 'relocation-asks-no-former-address',
    file: AGENT_MOVE,
    find: '!isSamePlace(place, move.to)',
    replace: 'false',
    by: { file, test: 'while its original responds' },
  },
  {
    name: 'relocation-without-a-claim',
    file: ADMISSION,
    find: '[report, ...movedFrom].some(one => isSamePlace(one, known))',
    replace: 'true',
    by: { file, test: 'returns is refused by the shardmasters' },
  },
  {
    name: 'relocation-awaits-no-silence',
    file: ADMISSION,
    find: 'this.silentMs(known.id, now.micros) >= MACHINE_SILENT_MS',
    replace: 'true',
    by: { file, test: 'cannot reach its original' },
  },
  {
    name: 'relocation-runs-before-its-record',
    file: AGENT_PLAN,
    find: '(isMoving && !hasMissedLeader)',
    replace: 'false',
    by: { file, test: 'cannot reach its original' },
  },
  // No replica id votes twice.
  {
    name: 'twin-votes-beside-its-original',
    file: 'server/network/starts.ts',
    find: 'heardAt - known.heardAt < PEER_DUPLICATE_MS',
    replace: 'false',
    by: { file, test: 'reaches only the replicas' },
  },
  {
    name: 'twin-returns-and-votes',
    file: 'server/network/rollback-detection.ts',
    find: 'if (count === 0) return true',
    replace: 'return true',
    by: { file, test: 'refused by its peers' },
  },
  {
    name: 'twin-from-a-snapshot-votes',
    file: 'server/network/vote-history.ts',
    find: 'records < known.records',
    replace: 'false',
    by: { file, test: 'of a stale copy are rebuilt' },
  },
  {
    name: 'twin-returns-as-a-learner',
    file: 'server/runtime/discovery/stray-learners.ts',
    find: "if (message.type !== 'heartbeatReply') return false",
    replace: 'return false',
    by: { file, test: 'refused by its peers' },
  },
  // A move ends, with all data.
  {
    name: 'relocation-takes-an-address-in-use',
    file: RELOCATION,
    find: 'fleet.at(to).every(holder => moves.some(other => other.id === holder.id))',
    replace: 'true',
    by: { file, test: 'swap addresses' },
  },
  {
    name: 'relocation-one-at-a-time',
    file: ADMISSION,
    find: 'possibleMoves(withDisks, this.fleet)',
    replace: 'possibleMoves(withDisks.filter(move => move.id === id), this.fleet)',
    by: { file, test: 'swap addresses' },
  },
  {
    name: 'relocation-leaves-a-former-disk',
    file: ADMISSION,
    find: '[move, ...this.formerDisksOf(move, micros)]',
    replace: '[move]',
    by: { file, test: 'with its former disk' },
  },
  {
    name: 'relocation-forgets-an-earlier-address',
    file: AGENT_MOVE,
    find: '[...earlier, placeOf(saved)]',
    replace: '[placeOf(saved)]',
    by: { file, test: 'moves on, or back' },
  },
  {
    name: 'relocation-not-followed',
    file: 'server/shardmaster/fleet/controller.ts',
    find: 'followMoves(round, gid, entries)',
    replace: 'void [gid, entries]',
    by: { file, test: 'all machines change' },
  },
  {
    name: 'relocation-without-the-join-list',
    file: AGENT_MOVE,
    find: 'listed.find(({ replica }) => replica === id)?.url ?? ',
    replace: '',
    by: { file, test: 'all machines change' },
  },
  {
    name: 'relocation-ignores-new-shardmasters',
    file: AGENT_MOVE,
    find: 'id < GROUP_SERVERS_MAX',
    replace: 'id < known.length',
    by: { file, test: 'added while it was away' },
  },
  {
    name: 'relocation-untold-to-processes',
    file: 'server/runtime/discovery/addresses.ts',
    find: '[found[id], shardmasters[id]]',
    replace: '[shardmasters[id]]',
    by: { file, test: 'all machines change' },
  },
  {
    name: 'relocation-waits-for-a-leader',
    file: AGENT_PLAN,
    find: '(isMoving && !hasMissedLeader)',
    replace: 'isMoving',
    by: { file, test: 'all machines change' },
  },
  {
    name: 'relocation-gives-away-a-seat',
    file: 'server/shardmaster/fleet/controller-survey.ts',
    find: 'entries.some(hasArrived)',
    replace: 'false',
    by: { file, test: 'keeps its seat through a recovery' },
  },
  {
    name: 'relocation-keeps-the-founders',
    file: RELOCATION,
    find: 'withFounders(moved, fleet), settings',
    replace: '[...moved.values()], settings',
    by: { file, test: 'is founded although' },
  },
  {
    name: 'relocation-starts-a-founder-early',
    file: AGENT_PLAN,
    find: 'isMoving && gid !== 0 && entry.founders !== null',
    replace: 'false',
    by: { file, test: 'is founded although' },
  },
]
