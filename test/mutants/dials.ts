// Planted bugs that make work for a slow node, or that let a TLS session outlive its trust.

import type { Mutant } from './mutant.ts'

const POOL = 'server/client/tls-pool.ts'
const SESSIONS = 'server/client/tls-sessions.ts'
const LISTENER = 'server/http/tls-listener.ts'
const slow = (test: string) => ({ by: { file: 'test/server/tls/slow-nodes.test.ts', test } })
const sessions = (test: string) => ({ by: { file: 'test/server/tls/sessions.test.ts', test } })

export const DIAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'dials-handshake-ends-with-its-request',
    file: 'server/client/connections.ts',
    find: 'IS_NODE && usesTls(url, tls, mayBePlain, defaults)',
    replace: 'false',
    ...slow('each handshake begins 2.6 s late'),
  },
  {
    name: 'dials-timeout-closes-the-connection',
    file: POOL,
    find: 'this.lingering.size >= LINGERING_MAX',
    replace: 'true',
    ...slow('a late response keeps'),
  },
  {
    name: 'connection-handed-over-across-cas',
    file: 'server/client/tls-pool.ts',
    find: ' || !wasOpenedWith(socket, settings)',
    replace: '',
    by: { file: 'test/server/tls/slow-nodes.test.ts', test: 'a connection is handed to no Clerk' },
  },
  {
    name: 'dials-without-budget',
    file: 'server/client/dial-budget.ts',
    find: 'this.places > unused && ',
    replace: '',
    ...slow('take turns'),
  },
  {
    name: 'dials-without-patience',
    file: 'server/network/patience.ts',
    find: 'MARGIN * secondLongest',
    replace: '0',
    by: { file: 'test/server/network/patience.test.ts', test: 'two late pongs' },
  },
  {
    name: 'dials-probe-closes-its-connection',
    file: 'server/http/peer-endpoint.ts',
    find: " && request.method !== 'POST'",
    replace: '',
    ...slow('to a dead peer'),
  },
  {
    name: 'dials-kept-probe-vouches',
    file: 'server/network/relay.ts',
    find: 'this.probes.closeIdle(url)',
    replace: '',
    ...slow('does not vouch'),
  },
  {
    name: 'dials-session-outlives-the-ca',
    file: SESSIONS,
    find: 'this.sessions = new Map()',
    replace: '',
    ...sessions('the client drops the CA'),
  },
  {
    name: 'dials-session-outlives-the-server-certificate',
    file: SESSIONS,
    find: 'Math.min(expiresAt, ',
    replace: 'Math.min(',
    ...sessions('a session does not outlive'),
  },
  {
    name: 'dials-session-outlives-the-client-certificate',
    file: LISTENER,
    find: ' && !isExpired',
    replace: '',
    ...sessions('a session does not outlive'),
  },
  {
    name: 'dials-sessions-for-ever',
    file: LISTENER,
    find: 'Math.abs(Date.now() - keyedAt) >= SESSION_MS',
    replace: 'false',
    ...sessions('whatever the client does'),
  },
]
