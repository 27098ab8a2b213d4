// The import rules: the order of the folders of server/ and ops/, what the other top-level folders
// may use, and the files through which each library is imported.

import { dirname, join } from 'node:path'

type Source = { readonly path: string; readonly text: string }

/**
 * What the dashboard shares with the nodes: tokens are judged by the same code, and its pages are
 * served under the same bounds. A second server or judge would have its own mistakes.
 */
const SERVED = [
  ...['exchange', 'gate/auth', 'gate/problem', 'listener', 'server', 'server-flags'],
  ...['tokens/accepted-tokens', 'tokens/token-follower'],
].map(name => `server/http/${name}.ts`)

/** What every process uses, node or not. */
const PROCESS = [
  ...['server/process/', 'server/credentials/', 'server/tls/', 'server/telemetry/'],
  ...['server/storage/atomic-file.ts', 'server/runtime/disk/data-folder.ts'],
]

const LOCAL_DEFAULTS = ['ops/machine/local/defaults.ts', 'ops/machine/local/setup.ts']
/** All that a node loads from `ops/`. */
const NODE_FILES = ['ops/start-shardkv.ts', 'ops/start-shardmaster.ts', ...LOCAL_DEFAULTS]

/** The checks on a change of replicas, which the shardmasters and the dashboard's preview share. */
const MEMBERSHIP = 'server/shardmaster/members/'

/** What every part may stand on. */
const GROUND = ['server/base/', 'server/replica/']

/**
 * Every folder of server/, lowest first. A folder imports only from itself and from earlier ones,
 * types included. ARCHITECTURE.md shows the same order.
 */
export const SERVER_ORDER: readonly string[] = [
  ...['base', 'paxos', 'replica', 'shardmaster', 'shardkv'],
  ...['storage', 'client', 'process', 'network', 'credentials', 'tls'],
  ...['node', 'http', 'telemetry', 'etcd', 'runtime'],
]

/** The same for ops/. Its own files are entry points, which may import from any folder. */
export const OPS_ORDER: readonly string[] = [
  ...['build', 'container', 'archive', 'cluster-state'],
  ...['recovery', 'report', 'backup', 'restore', 'keyspaces'].map(name => `procedures/${name}`),
  ...['promql', 'alerts', 'health', 'generators'].map(name => `monitoring/${name}`),
  ...['local', 'provision', 'agent', 'host', 'dev', 'deploy'].map(name => `machine/${name}`),
  ...['migrations', 'shardctl'],
]

const SERVER_FOLDERS = SERVER_ORDER.map(name => `server/${name}/`)
const OPS_FOLDERS = OPS_ORDER.map(name => `ops/${name}/`)

/** Folder (or file) → prefixes of what it may import from the project. First match counts. */
const ARROWS: readonly (readonly [string, readonly string[]])[] = [
  // These two use less than their place in the order would allow.
  ['server/storage/', ['server/storage/', 'server/base/']],
  ['server/client/', ['server/client/', 'server/shardmaster/', 'server/shardkv/', ...GROUND]],
  ...SERVER_FOLDERS.map((folder, at) => [folder, SERVER_FOLDERS.slice(0, at + 1)] as const),
  ...NODE_FILES.map(file => [file, ['server/', ...LOCAL_DEFAULTS]] as const),
  ...OPS_FOLDERS.map(
    (folder, at) => [folder, ['server/', ...OPS_FOLDERS.slice(0, at + 1)]] as const,
  ),
  ['ops/', ['ops/', 'server/']],
  ['docs/examples/', ['docs/examples/']],
  [
    'dashboard/',
    ['dashboard/', 'ops/', 'server/client/', ...SERVED, ...PROCESS, ...GROUND, MEMBERSHIP],
  ],
  ['test/', ['test/', 'docs/examples/', 'dashboard/', 'ops/', 'server/']],
]

/**
 * Folder → files that it may not import although ARROWS allows their folder. First match counts.
 * Only the list of pages imports a page, so the model cannot reach one through a view either.
 */
const EXCLUDED: readonly (readonly [string, readonly string[]])[] = [
  ['dashboard/pages/', []],
  ['dashboard/pages.ts', []],
  ['dashboard/assembly.ts', ['dashboard/pages/']],
  ['dashboard/model/', ['dashboard/pages/', 'dashboard/pages.ts', 'dashboard/page.ts']],
  ['dashboard/', ['dashboard/pages/', 'dashboard/pages.ts']],
]

/** Library → the files by which all others but tests come in. */
const DOORS: readonly (readonly [string, readonly string[]])[] = [
  ['server/storage/log/', ['log-writer.ts', 'files.ts']],
  ['server/storage/lmdb/', ['lmdb-store.ts']],
  ['server/network/post/', ['posts.ts', 'receiver.ts']],
  ['server/network/front/', ['channels.ts', 'served-channels.ts', 'frames.ts']],
  ['server/network/', ['transport.ts', 'counters.ts', 'vote-history.ts', 'links/report.ts']],
  ['server/http/fast/', ['plain-connections.ts']],
]

export function arrowFindings({ path, text }: Source): readonly string[] {
  if (path.startsWith('server/') && !SERVER_FOLDERS.some(folder => path.startsWith(folder))) {
    return [`${path}: its folder has no place in SERVER_ORDER (test/support/check/import-rules.ts)`]
  }
  if (/^ops\/.+\//.test(path) && !isIn(OPS_FOLDERS, path)) {
    return [`${path}: its folder has no place in OPS_ORDER (test/support/check/import-rules.ts)`]
  }
  const allowed = ARROWS.find(([prefix]) => path.startsWith(prefix))?.[1] ?? []
  const excluded = EXCLUDED.find(([prefix]) => path.startsWith(prefix))?.[1] ?? []
  const targets = importsOf(text)
    .filter(name => name.startsWith('.'))
    .map(name => join(dirname(path), name))
  return [
    ...targets
      .filter(target => !isIn(allowed, target) || isIn(excluded, target))
      .map(target => `${path}: may not import ${target}`),
    ...targets
      .filter(target => !path.startsWith('test/') && isPastDoor(path, target))
      .map(target => `${path}: imports ${target}, which is no door of its library`),
  ]
}

function isIn(prefixes: readonly string[], path: string): boolean {
  return prefixes.some(prefix => path.startsWith(prefix))
}

function isPastDoor(path: string, target: string): boolean {
  const library = DOORS.find(([folder]) => target.startsWith(folder))
  if (library === undefined || path.startsWith(library[0])) return false
  const [folder, doors] = library
  return !doors.includes(target.slice(folder.length))
}

function importsOf(text: string): readonly string[] {
  const forms = [
    /^(?:import|export)\b[^'"=()]*?\bfrom ['"]([^'"]+)['"]/gm,
    /^import ['"]([^'"]+)['"]/gm,
    /\bimport\(['"]([^'"]+)['"]\)/g,
  ]
  return forms.flatMap(form => [...text.matchAll(form)].map(match => match[1] ?? ''))
}
