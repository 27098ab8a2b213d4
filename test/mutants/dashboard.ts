// Planted bugs of the dashboard: its gate, and what it shows.

import type { Mutant } from './mutant.ts'

const GATE = 'test/dashboard/gate.test.ts'
const KEYS = 'test/dashboard/keys.test.ts'
const PAGES = 'test/dashboard/pages.test.ts'
const LIVE = 'test/dashboard/live.test.ts'
const PARTS = 'test/dashboard/parts.test.ts'
const TOKENS = 'test/server/credentials/tokens-file.test.ts'
const LEADER = 'test/server/http/routes/leader-routes.test.ts'

export const DASHBOARD_MUTANTS: readonly Mutant[] = [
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
    name: 'dashboard-sends-keys-as-they-are',
    file: 'dashboard/model/key-form.ts',
    find: "['key', encodeURIComponent(key)],",
    replace: "['key', key],",
    by: { file: KEYS, test: 'the key that was opened' },
  },
  {
    name: 'prefix-token-sees-the-cluster',
    file: 'dashboard/auth/gate.ts',
    find: "if (grant.keyPrefix !== '' && wanted.scope !== 'key') {",
    replace: "if (grant.keyPrefix !== '' && wanted.scope === 'node') {",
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
    name: 'last-name-is-made-twice',
    file: 'dashboard/model/token-store.ts',
    find: 'if (readTokens(file).some(token => token.name === name))',
    replace: 'if (readTokens(file).length > 99)',
    by: { file: GATE, test: 'the last admin token cannot' },
  },
  {
    name: 'hidden-signs-reorder-a-page',
    file: 'dashboard/views/html.ts',
    find: "if (isMultiline && (character === '\\n' || character === '\\t')) return character",
    replace: "if (character !== '\\0') return character",
    by: { file: PAGES, test: 'untrusted input is rendered' },
  },
  {
    name: 'progress-goes-back',
    file: 'dashboard/model/handoff-tracker.ts',
    find: 'const sentBytes = Math.max(found.sentBytes, known?.sentBytes ?? 0)',
    replace: 'const sentBytes = found.sentBytes',
    by: { file: PAGES, test: 'a shard on its way' },
  },
  {
    name: 'left-stream-is-closed-twice',
    file: 'dashboard/live.ts',
    find: 'cancel: () => void release(),',
    replace: 'cancel: () => stop(),',
    by: { file: LIVE, test: 'that leaves is forgotten' },
  },
  {
    name: 'stream-outlives-its-session',
    file: 'dashboard/live.ts',
    find: '!sessions.isValid(context.session) ||',
    replace: '',
    by: { file: LIVE, test: 'a stream ends with its token' },
  },
  {
    name: 'quorum-told-too-early',
    file: 'dashboard/model/replay.ts',
    find: 'const events = [...found].sort((one, other) => one.at - other.at)',
    replace: 'const events = found',
    by: { file: PARTS, test: 'a span becomes steps' },
  },
  {
    name: 'tokens-file-not-followed',
    file: 'server/credentials/tokens-file.ts',
    find: 'auth.replaceTokens(tokens)',
    replace: '',
    by: { file: TOKENS, test: 'takes effect on connections' },
  },
  {
    name: 'anybody-takes-the-leadership',
    file: 'server/http/routes/leader-routes.ts',
    find: "role: 'admin',",
    replace: "role: 'writer',",
    by: { file: LEADER, test: 'other roles cannot transfer' },
  },
  {
    name: 'dashboard-knows-only-frozen-shards',
    file: 'dashboard/model/handoff-tracker.ts',
    find: "(phase === 'serving' || phase === 'leaving')",
    replace: "phase === 'leaving'",
    by: { file: 'test/dashboard/health.test.ts', test: 'a long move shows' },
  },
  {
    name: 'dashboard-counts-learners',
    file: 'dashboard/model/groups.ts',
    find: 'Math.min(members, replicas.length)',
    replace: 'replicas.length',
    by: { file: 'test/dashboard/health.test.ts', test: 'failures are counted among' },
  },
  {
    name: 'map-ignores-lost-quorum',
    file: 'dashboard/model/shard-outages.ts',
    find: 'voting < majority',
    replace: 'voting < 0',
    by: { file: 'test/dashboard/shard-map.test.ts', test: 'the majority lost' },
  },
  {
    name: 'nodes-not-worst-first',
    file: 'dashboard/model/node-ranking.ts',
    find: 'one.rank - other.rank',
    replace: 'other.rank - one.rank',
    by: { file: 'test/dashboard/nodes.test.ts', test: 'a dead group comes before' },
  },
]
