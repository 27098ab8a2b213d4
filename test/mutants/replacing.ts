// Planted bugs that clients would meet while machines are replaced: leaders that go, and snapshots that are written.

import type { Mutant } from './mutant.ts'

const SUCCESSION = 'test/server/node/succession.test.ts'
const APPEND = 'test/server/storage/lmdb/append.test.ts'

export const REPLACING_MUTANTS: readonly Mutant[] = [
  {
    name: 'refused-while-members-change',
    file: 'server/node/succession.ts',
    find: " || event.reason === 'members'",
    replace: '',
    by: { file: SUCCESSION, test: 'no request is refused' },
  },
  {
    name: 'cut-off-leader-keeps-requests',
    file: 'server/node/succession.ts',
    find: "event.reason === 'handedOver'",
    replace: "event.reason !== 'ballot'",
    by: { file: SUCCESSION, test: 'keeps no request waiting' },
  },
  {
    name: 'other-groups-keys-wait-too',
    file: 'server/http/gateway/forwarder.ts',
    find: "decision.type === 'group' ? null : ",
    replace: '',
    by: { file: SUCCESSION, test: 'a key of another group' },
  },
  {
    name: 'successor-goes-unnoticed',
    file: 'server/node/succession.ts',
    find: "if (event.type === 'leaderChanged') this.end?.()",
    replace: '',
    by: { file: SUCCESSION, test: 'no request is refused' },
  },
  {
    name: 'stopped-node-says-overloaded',
    file: 'server/node/host.ts',
    find: 'this.stoppedReply ?? ',
    replace: '',
    by: { file: SUCCESSION, test: 'names its successor' },
  },
  {
    name: 'leader-stops-before-the-election',
    file: 'server/node/host.ts',
    find: 'await this.nextLeader',
    replace: '',
    by: { file: SUCCESSION, test: 'names its successor' },
  },
  {
    name: 'last-requests-left-unanswered',
    file: 'server/node/host.ts',
    find: 'this.waiters.take(input.id)?.(stoppedReply)',
    replace: 'continue',
    by: { file: SUCCESSION, test: 'names its successor' },
  },
  {
    name: 'named-leader-lost-with-new-config',
    file: 'server/client/router.ts',
    find: 'if (problem.leader !== null) this.follow',
    replace: 'if (problem.leader !== null && problem.config === known) this.follow',
    by: { file: 'test/server/client/router.test.ts', test: 'at its new address' },
  },
  {
    name: 'snapshot-round-at-one-go',
    file: 'server/storage/lmdb/writer.ts',
    find: 'portionsOf(packedChanges(changesOfState))',
    replace: '[packedChanges(changesOfState)]',
    by: { file: APPEND, test: 'outruns the disk' },
  },
  {
    name: 'half-a-snapshot-is-the-state',
    file: 'server/storage/lmdb/writer.ts',
    find: 'merger.filled(portion))) return false',
    replace: 'merger.filled(portion))) break',
    by: { file: 'test/server/storage/lmdb/full-disk.test.ts', test: 'a snapshot that fits' },
  },
  {
    name: 'zeros-left-to-the-commit',
    file: 'server/storage/lmdb/reserve-space.ts',
    find: 'fs.fdatasyncSync(this.fd)',
    replace: '',
    by: { file: APPEND, test: 'a few MB at a time' },
  },
]
