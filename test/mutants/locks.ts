// Planted bugs in locks: their queue, their cleanup and their lease, and in requests that wait.

import type { Mutant } from './mutant.ts'

const file = 'test/server/client/lock.test.ts'
const routes = 'test/server/http/locks/lock-routes.test.ts'
const leases = 'test/server/http/locks/leases.test.ts'
const extension = 'test/server/shardkv/kv/extension.test.ts'
const waits = 'test/server/http/watch/waiting.test.ts'

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'lock-renewal-behind-bulk-work',
    file: 'server/client/attempts.ts',
    find: 'call.lane = lane',
    replace: '',
    by: { file: 'test/server/client/lanes.test.ts', test: 'a lock passes the keep-alives' },
  },
  {
    name: 'lock-dead-waiter-passes-turn',
    file: 'server/client/lock-waiter.ts',
    find: '!event.isExpired && ',
    replace: '',
    by: { file, test: 'when a waiter gives up' },
  },
  {
    name: 'lock-waits-for-who-is-gone',
    file: 'server/client/lock-waiter.ts',
    find: "if (event.type === 'reset') value = null",
    replace: '',
    by: { file, test: 'a release that a watch missed' },
  },
  {
    name: 'lock-newcomer-jumps-queue',
    file: 'server/client/lock-waiter.ts',
    find: 'last === null ? await',
    replace: 'last !== undefined ? await',
    by: { file, test: 'a newcomer does not take' },
  },
  {
    name: 'lock-waiter-inherits-turn',
    file: 'server/client/lock-waiter.ts',
    find: ' && value !== CANCELLED',
    replace: '',
    by: { file, test: 'when a waiter gives up' },
  },
  {
    name: 'lock-aborted-key-stays',
    file: 'server/client/lock-waiter.ts',
    find: 'await deleteKey(this.store, leased, { ...this.persistently, timeoutMs })',
    replace: '',
    by: { file, test: 'a call that is aborted during a write' },
  },
  {
    name: 'lock-pending-write-denied',
    file: 'server/client/lock.ts',
    find: 'waiter.written.size > 0',
    replace: 'false',
    by: { file, test: 'a write without a response' },
  },
  {
    name: 'lock-ignores-suspend',
    file: 'server/client/lock-lease.ts',
    find: 'Date.now() - wall',
    replace: '0',
    by: { file, test: 'a holder that was blocked' },
  },
  {
    name: 'lock-retry-adopts-any-holder',
    file: 'server/http/locks/acquisition.ts',
    find: ' || holder.value.toString() !== value',
    replace: '',
    by: { file: routes, test: 'a retried acquire' },
  },
  {
    name: 'lock-attempt-deletes-granted-lock',
    file: 'server/http/locks/acquisition.ts',
    find: 'key === request.name && request.isRetryable',
    replace: 'false',
    by: { file: routes, test: 'an attempt that ends during' },
  },
  {
    name: 'lease-shortened-by-late-renewal',
    file: 'server/shardkv/kv/write.ts',
    find: 'Math.max(current.dueAt, dueAt)',
    replace: 'dueAt',
    by: { file: leases, test: 'no lease ends early or never' },
  },
  {
    name: 'lease-renewed-by-plain-touch',
    file: 'server/http/locks/gateway-keys.ts',
    find: 'ttlMs: Math.max(extendMs, held.ttlMs ?? 0), extendMs }',
    replace: 'ttlMs: extendMs }',
    by: { file: leases, test: 'no lease ends early or never' },
  },
  {
    name: 'lease-shortened-below-version-5',
    file: 'server/http/locks/gateway-keys.ts',
    find: 'Math.max(extendMs, held.ttlMs ?? 0)',
    replace: 'extendMs',
    by: { file: leases, test: 'shortens no lease at version' },
  },
  {
    name: 'lease-shortened-by-slow-acquire',
    file: 'server/http/locks/acquisition.ts',
    find: 'if (key !== this.request.name) return this.keys.touch',
    replace: 'if (true) return this.keys.touch',
    by: { file: leases, test: 'shortens no lease at version' },
  },
  {
    name: 'lease-extension-logged-below-version-5',
    file: 'server/shardkv/requests.ts',
    find: 'rules.current.extendsLeases ? request : withoutExtension(request)',
    replace: 'request',
    by: { file: extension, test: 'turns a TTL of' },
  },
  {
    name: 'wait-trusts-starting-feed',
    file: 'server/http/watch/key-listener.ts',
    find: 'this.isFed && !this.wasFed',
    replace: 'false',
    by: { file: waits, test: 'a key is read again' },
  },
]
