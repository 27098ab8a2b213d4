// Planted bugs of reading and writing sockets past Node's streams.

import type { Mutant } from './mutant.ts'

const WRITE = 'server/sockets/direct.ts'
const WRITING = 'test/server/sockets/direct-write.test.ts'
const READ = 'server/sockets/direct.ts'
const READING = 'test/server/sockets/shared-read.test.ts'

export const SOCKET_MUTANTS: readonly Mutant[] = [
  {
    name: 'written-past-what-the-stream-has',
    file: WRITE,
    find: 'if (handle === null || socket.writableLength > 0)',
    replace: 'if (handle === null)',
    by: { file: WRITING, test: 'data that a client' },
  },
  {
    name: 'half-a-write-taken-for-all',
    file: WRITE,
    find: 'if (handle.writeQueueSize === 0) return true',
    replace: 'return true',
    by: { file: WRITING, test: 'data that a client' },
  },
  {
    name: 'socket-open-after-a-failed-write',
    file: WRITE,
    find: 'if (status < 0) socket.destroy()',
    replace: 'if (status > 0) socket.destroy()',
    by: { file: WRITING, test: 'a client that leaves ends' },
  },
  {
    name: 'bytes-counted-with-the-ones-before',
    file: READ,
    find: 'seen += count',
    replace: 'seen += 0',
    by: { file: READING, test: 'is delivered at once' },
  },
  {
    name: 'end-of-a-socket-unheard',
    file: READ,
    find: 'if (count === 0) return onread.apply(handle, given)',
    replace: 'if (count === 0) return',
    by: { file: READING, test: 'stream is an event' },
  },
  {
    name: 'socket-never-given-back',
    file: READ,
    find: 'handle.onread = onread\n',
    replace: '\n',
    by: { file: READING, test: 'switch back to events' },
  },
  {
    name: 'stalled-trial-is-a-verdict',
    file: 'server/sockets/trial.ts',
    find: "if (!hasPassed) return { type: 'undecided' }",
    replace: "if (!hasPassed) return { type: 'failed', why: 'timeout' }",
    by: { file: 'test/server/sockets/stalled-self-test.test.ts', test: 'is no verdict' },
  },
  {
    name: 'switch-for-documented-sockets-ignored',
    file: 'server/sockets/trial.ts',
    find: "if (!isWanted) return { type: 'off' }",
    replace: '',
    by: { file: 'test/server/sockets/self-test.test.ts', test: 'a switch turns off all' },
  },
  {
    name: 'insides-used-without-a-trial',
    file: WRITE,
    find: 'isTrusted && makeWriteRequest !== null ?',
    replace: 'makeWriteRequest !== null ?',
    by: { file: WRITING, test: '(as documented)' },
  },
]
