// Planted bugs of TLS: who counts as a peer, what stays in clear text, and reloads.

import type { Mutant } from './mutant.ts'

const LISTENER = 'server/http/tls-listener.ts'
const by = (test: string) => ({
  by: { file: 'test/server/tls/listener.test.ts', test },
})

export const TLS_MUTANTS: readonly Mutant[] = [
  {
    name: 'tls-abandoned-handshake',
    file: LISTENER,
    find: 'setImmediate(() => setImmediate(proceed))',
    replace: 'proceed()',
    ...by('abandoned in the accept queue'),
  },
  {
    name: 'tls-handshake-outlives-its-ca',
    file: LISTENER,
    find: 'fault === null && tls.hasLostCaOf(loaded)',
    replace: 'false',
    ...by('began before its CA was removed'),
  },
  {
    name: 'tls-peer-without-certificate',
    file: 'server/http/peer-endpoint.ts',
    find: 'peerCertificateProblem(request.socket) ??',
    replace: '',
    ...by('counts only with a certificate'),
  },
  {
    name: 'tls-peer-route-without-certificate',
    file: 'server/http/app.ts',
    find: 'peerCertificateProblem(exchange.connection) ??',
    replace: '',
    ...by('counts only with a certificate'),
  },
  {
    name: 'tls-resumed-session-trusted',
    file: LISTENER,
    find: 'socket.getPeerCertificate()?.raw === undefined',
    replace: 'false',
    ...by('resuming a session'),
  },
  {
    name: 'tls-plain-always-served',
    file: LISTENER,
    find: '!isTls && requiresTls(tls.options)',
    replace: 'false',
    ...by('only in the mode allow'),
  },
  {
    name: 'tls-removed-ca-keeps-connections',
    file: 'server/tls/tls-context.ts',
    find: 'if (hasLostCa)',
    replace: 'if (false)',
    ...by('removing a CA'),
  },
  {
    name: 'tls-handshakes-repeated',
    file: 'server/network/dial.ts',
    find: "if ('encrypted' in socket)",
    replace: 'if (false)',
    ...by('slow to shake hands'),
  },
]
