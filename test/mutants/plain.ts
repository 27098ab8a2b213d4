// Planted bugs of the HTTP fast path.

import type { Mutant } from './mutant.ts'

const PLAIN = 'test/server/http/fast/plain.test.ts'
const LATE = 'test/server/http/fast/plain-connections.test.ts'
const REQUEST = 'server/http/fast/plain-exchange.ts'
const CONNECTIONS = 'server/http/fast/plain-connections.ts'
const AS_PARSED = 'every kind of request'

export const PLAIN_MUTANTS: readonly Mutant[] = [
  {
    name: 'header-given-twice-taken',
    file: REQUEST,
    find: 'if (fields.has(name) || fields.size === HEADERS_MAX) return null',
    replace: 'if (fields.size === HEADERS_MAX) return null',
    by: { file: PLAIN, test: AS_PARSED },
  },
  {
    name: 'chunked-body-taken-for-none',
    file: REQUEST,
    find: "  'transfer-encoding',\n",
    replace: '',
    by: { file: PLAIN, test: AS_PARSED },
  },
  {
    name: 'bare-line-feed-taken',
    file: REQUEST,
    find: ':[ -~]*\\r\\n)+',
    replace: ':[ -~\\n]*\\r\\n)+',
    by: { file: PLAIN, test: AS_PARSED },
  },
  {
    name: 'other-head-taken-for-the-last-one',
    file: REQUEST,
    find: 'headAt + known.text.length) === known.text',
    replace: "headAt + known.text.length) !== ''",
    by: { file: PLAIN, test: AS_PARSED },
  },
  {
    name: 'bytes-behind-a-request-dropped',
    file: REQUEST,
    find: 'if (bodyAt + head.bodyLength !== bytes.length) return null',
    replace: 'if (bodyAt + head.bodyLength > bytes.length) return null',
    by: { file: PLAIN, test: AS_PARSED },
  },
  {
    name: 'second-request-served-at-once',
    file: CONNECTIONS,
    find: 'if (this.isBusy) {',
    replace: 'if (this.isBusy && this.hasPipelined) {',
    by: { file: LATE, test: 'pipelined request waits for' },
  },
  {
    name: 'connection-cut-at-the-first-check',
    file: CONNECTIONS,
    find: '(this.idleChecks - 1) * checkMs > keepAliveMs',
    replace: 'this.idleChecks * checkMs > 0',
    by: { file: LATE, test: 'not read from' },
  },
  {
    name: 'last-answer-ends-nothing',
    file: CONNECTIONS,
    find: 'if (this.shared.isClosing) this.socket.end()',
    replace: 'if (this.socket.destroyed) this.socket.end()',
    by: { file: LATE, test: 'closing cuts idle' },
  },
  {
    name: 'unread-answers-pile-up',
    file: CONNECTIONS,
    find: 'const isClientReading = !this.socket.writableNeedDrain',
    replace: 'const isClientReading = true',
    by: { file: LATE, test: 'not read from' },
  },
  {
    name: 'plain-body-counted-for-ever',
    file: 'server/http/exchange.ts',
    find: 'this.shared.bodyBytes -= this.heldBytes',
    replace: '',
    by: { file: LATE, test: 'leaves nothing behind' },
  },
  {
    name: 'fast-path-left-after-a-pending-write',
    file: CONNECTIONS,
    find: 'const isClientReading = !this.socket.writableNeedDrain',
    replace: 'const isClientReading = this.socket.writableLength === 0',
    by: {
      file: 'test/server/http/fast/small-responses.test.ts',
      test: 'until its write buffer is full',
    },
  },
  {
    name: 'small-answers-wait-for-more',
    file: CONNECTIONS,
    find: 'else if (count === 1) process.nextTick(sendAll)',
    replace: '',
    by: {
      file: 'test/server/http/fast/small-responses.test.ts',
      test: 'responses are sent together',
    },
  },
]
