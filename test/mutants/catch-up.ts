// Planted bugs of the retained log, and of a running replica's store copy.

import type { Mutant } from './mutant.ts'

const PAXOS = 'test/server/paxos/retained-log.test.ts'
const FILES = 'test/server/storage/retained-log.test.ts'

export const CATCH_UP_MUTANTS: readonly Mutant[] = [
  {
    name: 'retains-undecided',
    file: 'server/paxos/log-stream.ts',
    find: 'slot <= applied; slot++',
    replace: 'slot <= log.highest; slot++',
    by: { file: PAXOS, test: 'superseded accept is not served' },
  },
  {
    name: 'stream-without-window',
    file: 'server/paxos/log-stream.ts',
    find: ' || stream.ends.length >= window',
    replace: '',
    by: { file: PAXOS, test: 'within the window' },
  },
  {
    name: 'stream-pins-nothing',
    file: 'server/paxos/log-stream.ts',
    find: 'else pinned = Math.min(pinned, wanted)',
    replace: '',
    by: { file: PAXOS, test: 'until it falls silent' },
  },
  {
    name: 'copy-pins-nothing',
    file: 'server/paxos/peer.ts',
    find: 'retainApplied(state, viewSlot)',
    replace: 'retainApplied(state, null)',
    by: { file: PAXOS, test: 'keeps the writes during a copy' },
  },
  {
    name: 'copy-before-marker',
    file: 'server/paxos/store-copy.ts',
    find: ' || !isMarkerDurable(state, store.rules)',
    replace: '',
    by: { file: PAXOS, test: 'version marker' },
  },
  {
    name: 'aborted-copy-installed',
    file: 'server/paxos/store-copy.ts',
    find: 'target?.copy !== copy',
    replace: 'target === null',
    by: { file: PAXOS, test: 'its late result' },
  },
  {
    name: 'copy-forgets-accepts',
    file: 'server/paxos/log.ts',
    find: 'if (held <= slot) this.remove(held)',
    replace: 'this.remove(held)',
    by: { file: PAXOS, test: 'keeps its promise' },
  },
  {
    name: 'unconfirmed-becomes-decided',
    file: 'server/paxos/recovery.ts',
    find: 'isAhead ? applied : 0',
    replace: '0',
    by: { file: PAXOS, test: 'a crash between' },
  },
  {
    name: 'catch-up-outruns-the-store',
    file: 'server/paxos/catch-up.ts',
    find: ' && store.isFlushBehind === true',
    replace: ' && false',
    by: { file: 'test/server/paxos/apply-lag.test.ts', test: 'waits for an overdue flush' },
  },
  {
    name: 'snapshot-unpaced',
    file: 'server/paxos/snapshot.ts',
    find: 'if (transfer.sendAt <= state.now) ',
    replace: '',
    by: { file: 'test/server/paxos/snapshot-chunks.test.ts', test: 'waits for the pacer' },
  },
  {
    name: 'retained-unchecked',
    file: 'server/storage/retained/blocks.ts',
    find: 'if (rest.readUInt32LE(0) !== crc32(rest.subarray(4, needed))) return',
    replace: '',
    by: { file: FILES, test: 'a flipped bit' },
  },
  {
    name: 'retained-beyond-store',
    file: 'server/storage/retained/files.ts',
    find: 'file.last = Math.min(file.last, applied)',
    replace: '',
    by: { file: FILES, test: 'beyond the store' },
  },
  {
    name: 'retained-of-other-incarnation',
    file: 'server/storage/retained/files.ts',
    find: 'owner !== incarnation',
    replace: 'owner === undefined',
    by: { file: FILES, test: 'another incarnation' },
  },
]
