// Planted bugs of roles, learnt addresses, rotated credentials and the origin of spans.

import type { Mutant } from './mutant.ts'

const LEARNT = 'test/server/tls/learnt-addresses.test.ts'

export const ACCESS_MUTANTS: readonly Mutant[] = [
  {
    name: 'monitor-reads-keys',
    file: 'server/base/tokens.ts',
    find: 'monitor: [],',
    replace: "monitor: ['reader'],",
    by: { file: 'test/server/http/gate/auth.test.ts', test: 'roles include' },
  },
  {
    name: 'job-roles-before-their-version',
    file: 'server/shardmaster/tokens.ts',
    find: '!rules.hasJobRoles && named.some(hasJobRole)',
    replace: 'false',
    by: { file: 'test/server/shardmaster/tokens.test.ts', test: 'only from cluster version 4' },
  },
  {
    name: 'learnt-address-lowers-the-scheme',
    file: 'server/client/connect.ts',
    find: '(processRule ?? mayBePlain)(address)',
    replace: 'true',
    by: { file: LEARNT, test: 'the error names the option' },
  },
  {
    name: 'client-keeps-its-first-token',
    file: 'server/client/client-access.ts',
    find: 'if (check(next) === null) value = next',
    replace: '',
    by: { file: 'test/server/credentials/reloaded-file.test.ts', test: 'a client follows' },
  },
  {
    name: 'replaced-peer-token-applied-unasked',
    file: 'server/credentials/peer-tokens.ts',
    find: '!isRequested && !next.some(token => tokens.includes(token))',
    replace: 'false',
    by: { file: 'test/server/credentials/reloaded-file.test.ts', test: 'waits for SIGHUP' },
  },
  {
    name: 'channel-outlives-its-peer-token',
    file: 'server/http/peer-endpoint.ts',
    find: 'closeWithToken(endpoint.shared, request, socket)',
    replace: '',
    by: { file: 'test/server/credentials/removed-peer-token.test.ts', test: 'channels, relays' },
  },
  {
    name: 'removed-peer-token-unannounced',
    file: 'server/credentials/peer-tokens.ts',
    find: 'if (isRemoval)',
    replace: 'if (!isRemoval)',
    by: { file: 'test/server/credentials/removed-peer-token.test.ts', test: 'channels, relays' },
  },
  {
    name: 'tls-certificate-untried-as-client',
    file: 'server/tls/tls-context.ts',
    find: 'isPeer && asClient !== null',
    replace: 'false',
    by: { file: 'test/server/tls/listener.test.ts', test: 'a bad file is named' },
  },
  {
    name: 'writer-span-passes-for-a-nodes',
    file: 'ops/archive/sender.ts',
    find: '!mayForward && NODE_NAMES.has(span.name)',
    replace: 'false',
    by: { file: 'test/ops/archive/archive-routes.test.ts', test: 'no span from a writer token' },
  },
]
