// Planted bugs of access checks, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const TOKENS = 'test/server/shardmaster/tokens.test.ts'
const AUTH = 'test/server/http/gate/auth.test.ts'
const KV_LIST = 'test/server/http/routes/kv-list.test.ts'
const SIZES = 'test/server/http/sizes/sizes-route.test.ts'
const RELOADED_FILE = 'test/server/credentials/reloaded-file.test.ts'
const ARCHIVE_ROUTES = 'test/ops/archive/archive-routes.test.ts'
const REMOVED_PEER_TOKEN = 'test/server/credentials/removed-peer-token.test.ts'
const LISTENER = 'test/server/tls/listener.test.ts'
const SLOW_NODES = 'test/server/tls/slow-nodes.test.ts'
const SESSIONS = 'test/server/tls/sessions.test.ts'
const ENCRYPTION = 'test/ops/procedures/backup/encryption.test.ts'
const OLDER_CREDENTIALS = 'test/ops/machine/agent/served/older-credentials.test.ts'
const KEYSPACE_TOKENS = 'test/server/credentials/keyspace-tokens.test.ts'
const KEYSPACE_COMMANDS = 'test/ops/shardctl/keyspaces.test.ts'
const PERSON = 'test/server/credentials/person-token.test.ts'
const SIGN_IN = 'test/dashboard/sign-in-rules.test.ts'
const GATE = 'test/dashboard/gate.test.ts'

export const ACCESS_MUTANTS: readonly Mutant[] = [
  // A client cannot choose the address under which its invalid tokens are counted.
  {
    name: 'client-address-believed-unsigned',
    file: 'server/http/gate/auth.ts',
    find: 'peerTokens().some(isSignedBy) ? address : null',
    replace: 'address',
    by: { file: 'test/ops/machine/host/api-port.test.ts', test: 'only from a signed header' },
  },

  // A person has only the name and the role that the provider has vouched for.
  {
    name: 'person-token-unsigned',
    file: 'server/credentials/person-token.ts',
    find: 'if (!peerTokens.some(isSignedBy)) return null',
    replace: '',
    by: { file: PERSON, test: 'no part of it' },
  },
  {
    name: 'person-token-never-expires',
    file: 'server/http/gate/auth.ts',
    find: 'if (expiresAt <= nowMs)',
    replace: 'if (expiresAt <= 0)',
    by: { file: PERSON, test: 'an expired one' },
  },
  {
    name: 'person-token-without-certificate',
    file: 'server/http/gate/gate.ts',
    find: ' || grant.isPerson === true',
    replace: '',
    by: { file: LISTENER, test: 'the peer token counts only with a certif' },
  },
  {
    name: 'person-named-like-a-token',
    file: 'server/credentials/person-token.ts',
    find: 'NAME_PREFIX + encoded',
    replace: 'encoded',
    by: { file: PERSON, test: 'any name fits' },
  },
  {
    name: 'person-in-any-group',
    file: 'dashboard/auth/oidc/claims.ts',
    find: 'groups.includes(group)',
    replace: 'groups.join().includes(group)',
    by: { file: SIGN_IN, test: 'nobody has a role' },
  },
  {
    name: 'person-with-unverified-address',
    file: 'dashboard/auth/oidc/claims.ts',
    find: "String(one.email_verified) === 'true'",
    replace: 'one.email_verified !== false',
    by: { file: SIGN_IN, test: 'an e-mail address' },
  },
  {
    name: 'person-callback-without-cookie',
    file: 'dashboard/routes/login.tsx',
    find: 'key === null ? null : resumedAttempt(key,',
    replace: "resumedAttempt(key ?? '',",
    by: { file: SIGN_IN, test: 'without the cookie' },
  },

  // A relay adds no rights, and repeats no write.
  {
    name: 'relay-dials-any-address',
    file: 'ops/machine/host/api-nodes.ts',
    find: 'return found ?? null',
    replace: "return found ?? 'https://' + host",
    by: { file: 'test/ops/machine/host/api-port.test.ts', test: 'that the cluster lists' },
  },
  {
    name: 'relay-lends-its-certificate',
    file: 'ops/machine/agent/client-proxy.ts',
    find: 'hop.path === undefined && ',
    replace: '',
    by: { file: 'test/ops/machine/host/api-port.test.ts', test: 'and no certificate' },
  },
  {
    name: 'relay-passes-peer-routes',
    file: 'ops/machine/host/api-relay.ts',
    find: 'path.startsWith(PEER_PREFIX)',
    replace: 'false',
    by: { file: 'test/ops/machine/host/api-port.test.ts', test: 'nor a second hop' },
  },
  {
    name: 'client-takes-any-relay',
    file: 'server/client/relay/relays.ts',
    find: ' && this.entries.includes(base)',
    replace: '',
    by: { file: 'test/server/client/relays.test.ts', test: 'may offer to relay' },
  },
  {
    name: 'client-relays-write-twice',
    file: 'server/client/relay/relays.ts',
    find: '(answer.isDefinite || isRead)',
    replace: 'true',
    by: { file: 'test/server/client/relays.test.ts', test: 'no second way' },
  },

  // A revoked token never returns.
  {
    name: 'old-copy-undoes-a-revocation',
    file: 'server/base/tokens.ts',
    find: 'own.revoked === undefined && revoked !== undefined',
    replace: '(own.revoked === undefined) !== (revoked === undefined)',
    by: { file: TOKENS, test: 'no old copy' },
  },
  {
    name: 'forgotten-token-returns',
    file: 'server/base/tokens.ts',
    find: 'created.at > known.forgottenUpTo',
    replace: 'true',
    by: { file: TOKENS, test: 'no old copy' },
  },
  {
    name: 'revoked-admin-counts-as-remaining',
    file: 'server/shardmaster/tokens.ts',
    find: 'withFileTokens(this.list().entries, action.fileAdmins)',
    replace: '[...this.list().entries, ...action.fileAdmins]',
    by: { file: TOKENS, test: 'the last admin' },
  },
  {
    name: 'plain-backup-follows-encrypted',
    file: 'ops/procedures/backup/settings.ts',
    find: '!isPlainSince && (await isEncrypted(path))',
    replace: 'false',
    by: {
      file: 'test/ops/procedures/backup/guards.test.ts',
      test: 'nothing from encrypted backups',
    },
  },
  {
    name: 'restore-revives-token',
    file: 'ops/procedures/backup/lineage.ts',
    find: '[chosen, ...successors]',
    replace: '[chosen]',
    by: { file: 'test/ops/procedures/backup/guards.test.ts', test: 'comes with the revocations' },
  },
  {
    name: 'bucket-write-is-unconditional',
    file: 'ops/procedures/backup/s3/writes.ts',
    find: ', ...condition }',
    replace: ' }',
    by: {
      file: 'test/ops/procedures/backup/s3/client.test.ts',
      test: 'a writer whose request is lost',
    },
  },
  {
    name: 'bucket-writer-does-not-look-again',
    file: 'ops/procedures/backup/s3/bucket-storage.ts',
    find: 'throw changedMeanwhile(path)',
    replace: 'return',
    by: {
      file: 'test/ops/procedures/backup/s3/servers.test.ts',
      test: 'replaces only the examined object',
    },
  },
  {
    name: 'bucket-writer-claims-any-object',
    file: 'ops/procedures/backup/s3/writes.ts',
    find: 'found?.writeId === writeId',
    replace: 'found !== null',
    by: {
      file: 'test/ops/procedures/backup/s3/client.test.ts',
      test: 'a writer whose request is lost',
    },
  },
  {
    name: 'replaced-token-goes-on',
    file: 'server/http/gate/auth.ts',
    find: 'verified = new WeakMap()\n',
    replace: '\n',
    by: { file: AUTH, test: 'a replaced token' },
  },
  {
    name: 'half-typed-address-gets-the-token',
    file: 'dashboard/pages/reconfigure.tsx',
    find: 'return change.servers.every(url => known.has(url))',
    replace: 'return known.size > 0',
    by: { file: 'test/dashboard/changes.test.ts', test: 'still being typed' },
  },
  {
    name: 'preview-confirms-other-effects',
    file: 'dashboard/model/shown-plan.ts',
    find: 'form.get(SHOWN_FIELD) !== digestOf(effects)',
    replace: "form.get(SHOWN_FIELD) === ''",
    by: { file: 'test/dashboard/changes.test.ts', test: 'the effects that it showed' },
  },
  {
    name: 'stream-outlives-its-token',
    file: 'server/http/exchange.ts',
    find: 'if (grant === null) return true',
    replace: 'if (grant !== undefined) return true',
    by: { file: 'test/server/http/streams.test.ts', test: 'a stream sends nothing more' },
  },
  {
    name: 'tokens-file-not-followed',
    file: 'server/credentials/tokens-file.ts',
    find: 'auth.replaceTokens(tokens)',
    replace: '',
    by: {
      file: 'test/server/credentials/tokens-file.test.ts',
      test: 'takes effect on connections',
    },
  },

  // Roles and prefixes.
  {
    name: 'dot-segments-let-in',
    file: 'server/http/gate/target.ts',
    find: 'mayHaveDots && DOT_SEGMENT',
    replace: '!mayHaveDots && DOT_SEGMENT',
    by: {
      file: 'test/server/http/gate/target.test.ts',
      test: 'targets that proxies would rewrite',
    },
  },
  {
    name: 'readers-may-write',
    file: 'server/http/gate/auth.ts',
    find: 'includesRole(grant.role, role)',
    replace: 'includesRole(role, grant.role)',
    by: { file: AUTH, test: 'roles include' },
  },
  {
    name: 'prefix-anywhere-in-the-key',
    file: 'server/base/rights.ts',
    find: 'from <= key && key < to',
    replace: 'key.includes(from)',
    by: { file: AUTH, test: 'roles include' },
  },
  {
    name: 'list-for-any-token',
    file: 'server/http/routes/list-query.ts',
    find: 'if (denied !== null) return denied',
    replace: '',
    by: { file: KV_LIST, test: 'a token of a prefix' },
  },
  {
    name: 'sizes-for-any-token',
    file: 'server/http/sizes/sizes-route.ts',
    find: 'pageRequestOf(exchange,',
    replace: 'pageRequestOf({ ...exchange, grant: null },',
    by: { file: SIZES, test: 'a token of a prefix' },
  },
  {
    name: 'sizes-total-leaves-its-prefix',
    file: 'server/shardkv/kv/list-sizes.ts',
    find: 'nativeRange(shard, from, to)',
    replace: "nativeRange(shard, from, '')",
    by: { file: SIZES, test: 'a token of a prefix' },
  },
  {
    name: 'range-leaves-its-prefix',
    file: 'server/http/routes/key-pages.ts',
    find: 'ends.sort().at(0)',
    replace: 'ends.at(0)',
    by: { file: KV_LIST, test: 'a range begins' },
  },
  {
    name: 'reader-changes-keys-atomically',
    file: 'server/http/routes/kv-atomic.ts',
    find: "roleProblem(grant, 'writer')",
    replace: 'null',
    by: { file: 'test/server/http/routes/kv-atomic.test.ts', test: 'a reader may check' },
  },
  {
    name: 'monitor-reads-keys',
    file: 'server/base/tokens.ts',
    find: 'monitor: [],',
    replace: "monitor: ['reader'],",
    by: { file: AUTH, test: 'roles include' },
  },
  {
    name: 'client-keeps-its-first-token',
    file: 'server/client/connection/client-access.ts',
    find: 'if (check(next) === null) value = next',
    replace: '',
    by: { file: RELOADED_FILE, test: 'a client follows' },
  },
  {
    name: 'anybody-takes-the-leadership',
    file: 'server/http/routes/leader-routes.ts',
    find: "role: 'admin',",
    replace: "role: 'writer',",
    by: {
      file: 'test/server/http/routes/leader-routes.test.ts',
      test: 'other roles cannot transfer',
    },
  },
  {
    name: 'top-names-keys-of-other-tenants',
    file: 'server/telemetry/keys/top-route.ts',
    find: 'grant?.rights ?? null',
    replace: 'null',
    by: { file: 'test/server/telemetry/keys.test.ts', test: 'names only the keys' },
  },
  {
    name: 'peers-read-the-archive',
    file: 'ops/archive/archive-routes.ts',
    find: "const READ = { method: 'GET',",
    replace: "const READ = { isForPeers: true, method: 'GET',",
    by: { file: ARCHIVE_ROUTES, test: 'each route admits only' },
  },

  // A keyspace token reaches its keyspaces, and nothing else.
  {
    name: 'keyspace-token-is-native',
    file: 'server/http/tokens/accepted-tokens.ts',
    find: 'valid.filter(isNative)',
    replace: 'valid',
    by: { file: KEYSPACE_TOKENS, test: 'no native port' },
  },
  {
    name: 'native-token-reaches-the-front',
    file: 'server/http/tokens/accepted-tokens.ts',
    find: 'entry === undefined || isNative(entry)',
    replace: 'entry === undefined',
    by: { file: KEYSPACE_TOKENS, test: 'only valid keyspace tokens' },
  },
  {
    name: 'ended-token-reaches-the-front',
    file: 'server/http/tokens/accepted-tokens.ts',
    find: "tokenState(entry, Date.now()) !== 'valid'",
    replace: 'false',
    by: { file: KEYSPACE_TOKENS, test: 'only valid keyspace tokens' },
  },
  {
    name: 'token-lists-the-catalog',
    file: 'server/credentials/token-sync.ts',
    find: 'z.int().min(1).max(KEYSPACE_ID_MAX)',
    replace: 'z.int().min(0)',
    by: { file: KEYSPACE_TOKENS, test: 'the catalog' },
  },
  {
    name: 'tokens-outlive-their-keyspace',
    file: 'server/client/keyspaces/catalog.ts',
    find: 'keyspaces?.some(reaches)',
    replace: 'keyspaces?.every(reaches)',
    by: { file: KEYSPACE_COMMANDS, test: 'delete revokes' },
  },

  // Peer credentials.
  {
    name: 'any-token-opens-the-peer-door',
    file: 'server/http/gate/auth.ts',
    find: 'if (isPeer(caller)) return null',
    replace: 'if (bearerToken(caller.authorization) !== null) return null',
    by: { file: AUTH, test: 'credential' },
  },
  {
    name: 'reply-from-whom-was-not-asked',
    file: 'server/network/identity.ts',
    find: 'if (target === null || addressKey(target) === addressKey(sender.from)) return sender',
    replace: 'if (target === null || addressKey(target) !== 0) return sender',
    by: { file: 'test/server/network/transport.test.ts', test: 'a listener that is no replica' },
  },
  {
    name: 'shared-connection-outlives-token',
    file: 'server/network/shared/network.ts',
    find: '!this.accepts(authorization)',
    replace: 'false',
    by: { file: 'test/server/network/shared-connections.test.ts', test: 'whose port is gone' },
  },
  {
    name: 'token-poll-outlasts-a-silent-shardmaster',
    file: 'server/http/tokens/token-follower.ts',
    find: '      silenceMs: SYNC_HOLD_MS + RESPONSE_MS,\n',
    replace: '',
    by: { file: 'test/server/credentials/token-sync.test.ts', test: 'falls silent' },
  },
  {
    name: 'stream-to-any-process',
    file: 'server/network/shared/locator.ts',
    find: 'old?.isSound ? old : this.connect(dialled, lane)',
    replace: '[...this.connections.values()][0] ?? this.connect(dialled, lane)',
    by: {
      file: 'test/server/network/shared-connections.test.ts',
      test: 'moves to another process',
    },
  },
  {
    name: 'second-path-to-any-address',
    file: 'server/network/relay.ts',
    find: ' && this.isMember(url)',
    replace: '',
    by: { file: 'test/server/network/relay.test.ts', test: 'only to nodes of its cluster' },
  },
  {
    name: 'replaced-peer-token-applied-unasked',
    file: 'server/credentials/peer-tokens.ts',
    find: '!isRequested && !next.some(token => tokens.includes(token))',
    replace: 'false',
    by: { file: RELOADED_FILE, test: 'waits for SIGHUP' },
  },
  {
    name: 'channel-outlives-its-peer-token',
    file: 'server/http/peer-endpoint.ts',
    find: 'closeWithToken(endpoint.shared, request, socket)',
    replace: '',
    by: { file: REMOVED_PEER_TOKEN, test: 'channels, relays' },
  },
  {
    name: 'removed-peer-token-unannounced',
    file: 'server/credentials/peer-tokens.ts',
    find: 'if (isRemoval)',
    replace: 'if (!isRemoval)',
    by: { file: REMOVED_PEER_TOKEN, test: 'channels, relays' },
  },
  {
    name: 'writer-span-passes-for-a-nodes',
    file: 'ops/archive/sender.ts',
    find: '!mayForward && NODE_NAMES.has(span.name)',
    replace: 'false',
    by: { file: ARCHIVE_ROUTES, test: 'no span from a writer token' },
  },

  // TLS verification.
  {
    name: 'tls-handshake-outlives-its-ca',
    file: 'server/http/tls-listener.ts',
    find: 'fault === null && tls.hasLostCaOf(loaded)',
    replace: 'false',
    by: { file: LISTENER, test: 'began before its CA was removed' },
  },
  {
    name: 'tls-peer-without-certificate',
    file: 'server/http/peer-endpoint.ts',
    find: 'peerCertificateProblem(request.socket) ??',
    replace: '',
    by: { file: LISTENER, test: 'counts only with a certificate' },
  },
  {
    name: 'tls-peer-route-without-certificate',
    file: 'server/http/gate/gate.ts',
    find: 'peerCertificateProblem(exchange.connection) ??',
    replace: '',
    by: { file: LISTENER, test: 'counts only with a certificate' },
  },
  {
    name: 'tls-resumed-session-trusted',
    file: 'server/http/tls-listener.ts',
    find: 'socket.authorized && !socket.isSessionReused()',
    replace: 'socket.authorized || socket.isSessionReused()',
    by: { file: LISTENER, test: 'resuming a session' },
  },
  {
    name: 'tls-plain-always-served',
    file: 'server/http/tls-listener.ts',
    find: '!isTls && requiresTls(tls.options)',
    replace: 'false',
    by: { file: LISTENER, test: 'only in the mode allow' },
  },
  {
    name: 'tls-removed-ca-keeps-connections',
    file: 'server/tls/tls-context.ts',
    find: 'if (hasLostCa)',
    replace: 'if (false)',
    by: { file: LISTENER, test: 'removing a CA' },
  },
  {
    name: 'connection-handed-over-across-cas',
    file: 'server/client/connection/tls-pool.ts',
    find: ' || !wasOpenedWith(socket, settings)',
    replace: '',
    by: { file: SLOW_NODES, test: 'a connection is handed to no Clerk' },
  },
  {
    name: 'dials-kept-probe-vouches',
    file: 'server/network/relay.ts',
    find: 'this.probes.closeIdle(url)',
    replace: '',
    by: { file: SLOW_NODES, test: 'does not vouch' },
  },
  {
    name: 'dials-session-outlives-the-ca',
    file: 'server/client/connection/tls-sessions.ts',
    find: 'this.sessions = new Map()',
    replace: '',
    by: { file: SESSIONS, test: 'the client drops the CA' },
  },
  {
    name: 'dials-session-outlives-the-server-certificate',
    file: 'server/client/connection/tls-sessions.ts',
    find: 'Math.min(expiresAt, ',
    replace: 'Math.min(',
    by: { file: SESSIONS, test: 'a session does not outlive' },
  },
  {
    name: 'dials-session-outlives-the-client-certificate',
    file: 'server/http/tls-listener.ts',
    find: ' && !isExpired',
    replace: '',
    by: { file: SESSIONS, test: 'a session does not outlive' },
  },
  {
    name: 'dials-sessions-for-ever',
    file: 'server/http/tls-listener.ts',
    find: 'Math.abs(Date.now() - keyedAt) >= SESSION_MS',
    replace: 'false',
    by: { file: SESSIONS, test: 'whatever the client does' },
  },
  {
    name: 'learnt-address-lowers-the-scheme',
    file: 'server/client/connection/connect.ts',
    find: '(processRule ?? mayBePlain)(address)',
    replace: 'true',
    by: { file: 'test/server/tls/learnt-addresses.test.ts', test: 'the error names the option' },
  },
  {
    name: 'tls-certificate-untried-as-client',
    file: 'server/tls/tls-context.ts',
    find: 'isPeer && asClient !== null',
    replace: 'false',
    by: { file: LISTENER, test: 'a bad file is named' },
  },

  // Encrypted backups.
  {
    name: 'encrypted-backup-read-as-empty',
    file: 'ops/procedures/backup/file-reader.ts',
    find: 'summary === null || reading.acceptsSummary !== true',
    replace: 'summary === null',
    by: { file: ENCRYPTION, test: 'never read as an empty one' },
  },
  {
    name: 'encrypted-backup-summary-trusted',
    file: 'ops/procedures/backup/file-reader.ts',
    find: '!isDeepStrictEqual({ ...summary, ...found }, summary)',
    replace: 'false',
    by: { file: ENCRYPTION, test: 'does not describe the content' },
  },
  {
    name: 'encrypted-backup-payload-unchecked',
    file: 'ops/procedures/backup/encryption/decrypt.ts',
    find: "hash.digest('hex') === summary.payloadSha256",
    replace: 'true',
    by: { file: ENCRYPTION, test: 'found without the key' },
  },

  // The dashboard's forms and logins.
  {
    name: 'dashboard-takes-forms-of-other-sites',
    file: 'dashboard/auth/gate.ts',
    find: "if (site !== null && site !== 'same-origin' && site !== 'none') return FOREIGN",
    replace: "if (site === 'cross-site') return FOREIGN",
    by: { file: GATE, test: 'requests of other sites' },
  },
  {
    name: 'dashboard-takes-forms-of-other-sessions',
    file: 'dashboard/auth/gate.ts',
    find: "if (isSameSecret(form.get('csrf') ?? '', session.csrf)) return null",
    replace: "if (form.has('csrf')) return null",
    by: { file: GATE, test: 'forms of other sessions' },
  },
  {
    name: 'dashboard-serves-under-any-name',
    file: 'dashboard/auth/gate.ts',
    find: 'if (own.has(name) || isLoopback',
    replace: 'if (own.size > 0 || isLoopback',
    by: { file: GATE, test: 'DNS rebinding' },
  },
  {
    name: 'prefix-token-sees-the-cluster',
    file: 'dashboard/auth/gate.ts',
    find: "if (grant.rights !== null && wanted.scope !== 'key') {",
    replace: "if (grant.rights !== null && wanted.scope === 'node') {",
    by: { file: GATE, test: 'a token of one prefix' },
  },
  {
    name: 'session-outlives-its-token',
    file: 'dashboard/auth/session.ts',
    find: "if (!('role' in grant)) return false",
    replace: "if (!('role' in grant)) return true",
    by: { file: GATE, test: 'and with its token' },
  },
  {
    name: 'copied-login-undoes-logout',
    file: 'dashboard/auth/session.ts',
    find: 'if (known?.sealed === null) continue',
    replace: '',
    by: { file: 'test/dashboard/standby.test.ts', test: 'a logout prevails' },
  },
  {
    name: 'dashboard-copies-for-anyone',
    file: 'dashboard/standby/routes.ts',
    find: 'app.use(COPY_PATH, only(partnerToken))',
    replace: '',
    by: { file: 'test/dashboard/standby.test.ts', test: 'only a dashboard may copy' },
  },
  {
    name: 'login-link-works-twice',
    file: 'dashboard/auth/login-link.ts',
    find: 'if (!isSameSecret(code, this.code)) return null\n    this.renew()',
    replace: 'if (!isSameSecret(code, this.code)) return null',
    by: { file: GATE, test: 'logs in once' },
  },
  {
    name: 'login-leads-elsewhere',
    file: 'dashboard/exchange.ts',
    find: "return to !== null && /^\\/(?![/\\\\])[\\x21-\\x7e]*$/.test(to) ? to : '/'",
    replace: "return to ?? '/'",
    by: { file: GATE, test: 'page that they wanted' },
  },
  {
    name: 'host-batch-takes-any-route',
    file: 'server/http/host-reads.ts',
    find: 'refine(isHostRead,',
    replace: 'refine(() => true,',
    by: { file: 'test/dashboard/host-batches.test.ts', test: 'reads that could stream or wait' },
  },
  {
    name: 'form-result-goes-to-another-login',
    file: 'dashboard/routes/submissions.ts',
    find: "hash('sha256', ",
    replace: "hash('sha256', form.get(FORM_ID_FIELD) ?? ",
    by: { file: 'test/dashboard/forms.test.ts', test: 'neither to another login' },
  },
  {
    name: 'reloaded-form-acts-again',
    file: 'dashboard/routes/submissions.ts',
    find: 'if (ended !== undefined) return responseOf(ended)',
    replace: '',
    by: { file: 'test/dashboard/forms.test.ts', test: 'with the same content acts again' },
  },
  {
    name: 'stream-outlives-its-session',
    file: 'dashboard/live.ts',
    find: '!sessions.isValid(context.session) ||',
    replace: '',
    by: { file: 'test/dashboard/live.test.ts', test: 'a stream ends with its token' },
  },
  {
    name: 'adoption-brings-back-a-removed-token',
    file: 'ops/migrations/machine-folder.ts',
    find: '[...one, ...other].filter',
    replace: 'one.filter',
    by: { file: 'test/ops/migrations/adoption.test.ts', test: 'drop or bring back' },
  },
  {
    name: 'rotation-keeps-the-old-ca',
    file: 'ops/machine/agent/served/cluster-secret.ts',
    find: "{ ca: 'drop', key: 'add' }",
    replace: "{ key: 'add' }",
    by: {
      file: 'test/ops/machine/agent/served/credentials.test.ts',
      test: 'machines one step apart',
    },
  },
  {
    name: 'volume-takes-any-secret',
    file: 'ops/machine/agent/served/derived-credentials.ts',
    find: '!inUse || derived.includes(inUse)',
    replace: 'true',
    by: { file: 'test/ops/machine/agent/served/credentials.test.ts', test: 'a volume that missed' },
  },
  {
    name: 'volume-takes-a-lower-revision',
    file: 'ops/machine/agent/served/derived-credentials.ts',
    find: 'revision < this.record.revision && ',
    replace: 'false && ',
    by: { file: OLDER_CREDENTIALS, test: 'any earlier secret' },
  },
  {
    name: 'volume-takes-a-retired-key',
    file: 'ops/machine/agent/served/derived-credentials.ts',
    find: 'if (hasTokenIn(FILES.peerToken + RETIRED_SUFFIX)) return true',
    replace: '',
    by: { file: OLDER_CREDENTIALS, test: 'a volume of 0.6.0' },
  },
  {
    name: 'machine-ignores-the-others-revision',
    file: 'ops/machine/agent/served/derived-credentials.ts',
    find: 'given.revision < this.clusterRevision',
    replace: 'false',
    by: { file: OLDER_CREDENTIALS, test: 'an empty volume' },
  },
  {
    name: 'removed-ca-returns',
    file: 'ops/machine/agent/served/secret-record.ts',
    find: 'removal !== undefined && ',
    replace: 'false && ',
    by: { file: OLDER_CREDENTIALS, test: 'a CA in --tls-dir' },
  },
  {
    name: 'retired-peer-token-returns',
    file: 'server/credentials/peer-tokens.ts',
    find: '!retired.includes(token)',
    replace: 'true',
    by: { file: OLDER_CREDENTIALS, test: 'a peer token file' },
  },
  {
    name: 'token-copy-is-replaced-after-leaving',
    file: 'server/http/tokens/accepted-tokens.ts',
    find: '{ reserveIn: folder, check }',
    replace: '{ reserveIn: folder }',
    by: { file: 'test/ops/stalled-disk.test.ts', test: 'leaves its directory' },
  },
  {
    name: 'top-shows-keyspaces-to-a-reader',
    file: 'server/telemetry/keys/top-route.ts',
    find: "grant?.role !== 'admin'",
    replace: 'false',
    by: { file: 'test/server/etcd/visibility.test.ts', test: 'top and du show keyspaces' },
  },

  // Only admins read the audit log, and nobody forges or floods it.
  {
    name: 'admin-writes-the-audit-log',
    file: 'server/http/acts/routes.ts',
    find: 'exchange.grant !== PEER_GRANT',
    replace: 'false',
    by: { file: 'test/cluster/audit-log.test.ts', test: 'an admin cannot write a line' },
  },
  {
    name: 'any-token-exports-the-audit-log',
    file: 'dashboard/routes/audit-log.ts',
    find: "caller, 'admin')",
    replace: "caller, 'reader')",
    by: { file: 'test/dashboard/audit-log.test.ts', test: 'only an admin exports' },
  },
  {
    name: 'any-session-exports-the-audit-log',
    file: 'dashboard/routes/audit-log.ts',
    find: "{ role: 'admin' }",
    replace: "{ role: 'reader' }",
    by: { file: 'test/dashboard/audit-log.test.ts', test: 'only an admin exports' },
  },
  {
    name: 'visitor-address-believed-unsigned',
    file: 'dashboard/routes/audit-log.ts',
    find: 'forwarders.signedAddress(signed)',
    replace: "signed.split(' ')[0]",
    by: { file: 'test/dashboard/audit-log.test.ts', test: 'with a signed address' },
  },
  {
    name: 'token-floods-the-audit-log',
    file: 'server/http/acts/recorder.ts',
    find: "standing !== 'admin' &&",
    replace: 'false &&',
    by: { file: 'test/cluster/audit-log.test.ts', test: 'cannot flood the log' },
  },
]
