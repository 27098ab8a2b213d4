// Planted bugs in the bounds on responses and reads, and in the check of unread bodies.

import type { Mutant } from './mutant.ts'

const RESPONSES = 'test/server/http/responses.test.ts'
const SCANS = 'test/server/shardkv/kv/list.test.ts'
const BODIES = 'test/server/http/gate/unread-body.test.ts'

export const RESPONSE_MUTANTS: readonly Mutant[] = [
  {
    name: 'responses-without-budget',
    file: 'server/http/responses/budget.ts',
    find: 'if (!this.fits(account, bytes, isBehind)) return false',
    replace: 'void this.fits(account, bytes, isBehind)',
    by: { file: RESPONSES, test: 'without room in time' },
  },
  {
    name: 'waiters-wake-in-one-turn',
    file: 'server/http/responses/budget.ts',
    find: 'WAKE_UPS_PER_TURN = 128',
    replace: 'WAKE_UPS_PER_TURN = 128_000',
    by: { file: RESPONSES, test: '300 pollers' },
  },
  {
    name: 'catch-up-ignores-budget',
    file: 'server/http/watch/catch-up.ts',
    find: 'return this.isLarge && this.feed.budget.isExhausted',
    replace: 'return false',
    by: { file: RESPONSES, test: 'a catch-up takes no large' },
  },
  {
    name: 'batch-reads-beyond-its-response',
    file: 'server/http/routes/batch-run.ts',
    find: 'isLeftOver && isRead && position > 0',
    replace: 'isLeftOver && isRead && position < 0',
    by: { file: RESPONSES, test: 'batches that each exceed' },
  },
  {
    name: 'names-are-listed-without-bound',
    file: 'server/shardkv/kv/list.ts',
    find: 'scan.bytes > readBytesMax',
    replace: 'scan.bytes > 100 * readBytesMax',
    by: { file: SCANS, test: 'the names of large values' },
  },
  {
    name: 'step-reads-without-bound',
    file: 'server/shardkv/kv/step-reads.ts',
    find: 'this.bytes >= STEP',
    replace: 'this.bytes >= 100 * STEP',
    by: { file: SCANS, test: 'a step stops reading' },
  },
  {
    name: 'delete-by-prefix-ignores-its-body',
    file: 'server/http/routes/kv-delete-prefix.ts',
    find: "unreadBody: 'refused'",
    replace: 'unreadBody: []',
    by: { file: BODIES, test: 'a delete by prefix refuses' },
  },
]
