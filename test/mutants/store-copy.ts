// Planted bugs in the copy of a store's file to a new replica.

import type { Mutant } from './mutant.ts'

const image = {
  file: 'test/server/storage/lmdb/image.test.ts',
  test: 'none of the later ones',
}
const lent = (test: string) => ({ file: 'test/server/paxos/copied-store-log.test.ts', test })
const copier = (test: string) => ({ file: 'test/server/runtime/store-copy/copier.test.ts', test })
const STORE = 'server/storage/lmdb/lmdb-store.ts'
const SNAPSHOT = 'server/paxos/snapshot.ts'
const LENDER = 'server/runtime/store-copy/donor.ts'

export const STORE_COPY_MUTANTS: readonly Mutant[] = [
  {
    name: 'image-with-a-later-head',
    file: 'server/storage/lmdb/image.ts',
    find: 'piece.set(this.head.subarray(at, at + piece.length))',
    replace: '',
    by: image,
  },
  {
    name: 'image-of-pages-that-are-used-again',
    file: STORE,
    find: 'const { release } = holdFile(file)',
    replace: 'const release = () => {}',
    by: image,
  },
  {
    name: 'image-before-the-flush',
    file: STORE,
    find: 'Promise<FileImage> {\n    await this.flush()',
    replace: 'Promise<FileImage> {',
    by: image,
  },
  {
    name: 'log-behind-a-copy-is-let-go',
    file: SNAPSHOT,
    find: 'source.usedAt = state.now\n  if (!source.transfer',
    replace: 'if (!source.transfer',
    by: lent('the donor keeps its log'),
  },
  {
    name: 'log-behind-a-copy-sought-elsewhere',
    file: SNAPSHOT,
    find: '  noteDecided(state, from, decided)\n',
    replace: '',
    by: lent('log is fetched from'),
  },
  {
    name: 'copy-brings-a-promise',
    file: LENDER,
    find: ".filter(({ type }) => type !== 'promise')",
    replace: '',
    by: copier('members and the version'),
  },
  {
    name: 'copy-of-two-loans',
    file: LENDER,
    find: ' || session.id !== request.loan',
    replace: '',
    by: copier('served for the latest'),
  },
  {
    name: 'piece-of-another-place',
    file: 'server/runtime/store-copy/protocol.ts',
    find: 'crc32(chunk, crc32(String(at)))',
    replace: 'crc32(chunk)',
    by: copier('lost, or from another'),
  },
  {
    name: 'copy-is-never-synced',
    file: 'server/runtime/store-copy/part-file.ts',
    find: 'await this.file.datasync()',
    replace: '',
    by: copier('is synced before'),
  },
  {
    name: 'image-before-the-log-is-kept',
    file: 'server/node/host.ts',
    find: 'await nextTurn()',
    replace: '',
    by: { file: 'test/server/node/host-order.test.ts', test: 'learns of a store' },
  },
  {
    name: 'copy-over-a-log',
    file: 'server/runtime/store-copy/part-file.ts',
    find: 'fs.readdirSync(logDir).length === 0 && ',
    replace: '',
    by: copier('is left as it is'),
  },
]
