// Planted bugs in the permissions of tokens: one for each check.

import type { Mutant } from './mutant.ts'

const ORACLE = { file: 'test/cluster/etcd/permissions.test.ts', test: 'exactly where etcd' }
const NATIVE = { file: 'test/ops/shardctl/tenants.test.ts', test: 'each native route' }
const GUARD = 'test/server/shardkv/keyspaces/lease-guard.test.ts'
const CHECKS = 'server/etcd/permissions.ts'
const METHODS = 'server/etcd/methods.ts'
const LOCKS = 'server/etcd/concurrency/methods.ts'

/** Each row is a name, a file, the text to find, and its replacement. */
const caughtBy = (by: Mutant['by'], rows: readonly (readonly string[])[]): Mutant[] =>
  rows.map(([name, file, find, replace]) => ({ name: `rights-${name}`, file, find, replace, by }))

export const PERMISSION_MUTANTS: readonly Mutant[] = [
  ...caughtBy(ORACLE, [
    ['range-end', 'server/base/rights.ts', ' && end <= to', ''],
    ['range', METHODS, '    mayRead,\n    (rpc', '    anyToken,\n    (rpc'],
    ['put', METHODS, 'mayChange, scoped(put)', 'anyToken, scoped(put)'],
    [
      'delete',
      METHODS,
      'mayChange,\n    scoped(deleteRange)',
      'anyToken,\n    scoped(deleteRange)',
    ],
    ['previous', CHECKS, '!request.prev_kv || ', 'true || '],
    ['compare', CHECKS, 'compare.every(one => mayRead(rights, one))', 'true'],
    ['success', CHECKS, 'success.every(op => mayRunOp(rights, op))', 'true'],
    ['failure', CHECKS, 'failure.every(op => mayRunOp(rights, op))', 'true'],
    ['txn-range', CHECKS, 'read === null', 'true'],
    ['txn-put', CHECKS, 'put === null', 'true'],
    ['txn-delete', CHECKS, 'deletion === null', 'true'],
    ['nested', CHECKS, 'op.request_txn === null', 'true'],
    ['compact', CHECKS, "allows('write', EVERYTHING)", "allows('read', EVERYTHING)"],
    ['root', CHECKS, '() => false', '() => true'],
    ['watch', 'server/etcd/watch/watch-stream.ts', 'rights && !mayRead', 'false && !mayRead'],
    ['lease-keys', 'server/etcd/leases.ts', "('read', key) === false", "('read', key) === null"],
    ['lease', 'server/etcd/scope.ts', 'const sent = rights ?', 'const sent = false ?'],
    ['lease-in-failure', 'server/shardkv/keyspaces/lease-guard.ts', '  failure.forEach(add)\n', ''],
    ['lock-read', CHECKS, 'mayObserve(rights, { name }) &&', ''],
    ['lock-write', CHECKS, 'mayWrite(rights, lease ?', 'mayRead(rights, lease ?'],
    ['unlock', LOCKS, '    mayWrite,\n', '    () => true,\n'],
    ['leader', LOCKS, '    mayObserve,\n    immediate', '    () => true,\n    immediate'],
    ['candidate-read', CHECKS, 'mayRead(rights, leader) && ', ''],
    ['candidate-write', CHECKS, ' && mayWrite(rights, leader)', ''],
  ]),
  ...caughtBy({ ...ORACLE, test: 'adjacent prefixes' }, [
    ['adjacent-prefixes', 'server/base/rights.ts', 'last.to < from', 'last.to <= from'],
  ]),
  ...caughtBy({ ...ORACLE, test: 'Observe needs' }, [
    ['observe', LOCKS, 'rights && !mayObserve', 'false && !mayObserve'],
  ]),
  ...caughtBy({ file: GUARD, test: 'on either side' }, [
    ['last-gap', 'server/base/rights.ts', 'from === NO_END ? gaps', 'true ? gaps'],
    ['revoke', 'server/shardkv/keyspaces/lease-guard.ts', ': [call.lease]', ': []'],
  ]),
  ...caughtBy({ file: GUARD, test: 'many prefixes' }, [
    [
      'skips-a-gap',
      'server/shardkv/keyspaces/lease-guard.ts',
      'span.to <= next',
      'span.from <= next',
    ],
  ]),
  ...caughtBy(NATIVE, [
    ['key', 'server/http/routes/key-routes.ts', "? 'read' : 'write'", "? 'read' : 'read'"],
    ['batch', 'server/http/routes/kv-batch.ts', "? 'read' : 'write'", "? 'read' : 'read'"],
    ['atomic', 'server/http/routes/kv-atomic.ts', "key, 'write')", "key, 'read')"],
    ['delete-prefix', 'server/http/routes/kv-delete-prefix.ts', "MAX, 'write')", 'MAX)'],
  ]),
  ...caughtBy({ file: 'test/server/shardmaster/tokens.test.ts', test: 'version 7 on' }, [
    ['before-version-7', 'server/shardmaster/tokens.ts', 'all.some(hasPermissions)', 'false'],
  ]),
  ...caughtBy({ file: 'test/server/credentials/token-sync.test.ts', test: 'gets no token' }, [
    ['sent-to-0.6.0', 'server/http/tokens/token-routes.ts', 'takesPermissions ||', 'true ||'],
  ]),
]
