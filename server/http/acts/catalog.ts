// What the audit log says about each route that needs the role admin or backup, and is no GET. The
// routes of all processes are here, so that one file shows what is logged. An entry names only the
// fields that its row selects: the others may hold keys or secrets.

import { DONE } from '../../process/act-line.ts'
import type { Route } from '../route.ts'
import { fleetFields, fleetWords } from './fleet-words.ts'
import type { Act } from './recorder.ts'

/** A request's query parameters, and the members of its JSON body. */
export type Input = Readonly<Record<string, unknown>>

export type Row = Act & {
  /** More exact words than `what`, if the request has them. */
  readonly words?: (input: Input) => string | null
  readonly fields?: (input: Input) => Input
  /** It concerns only the process that takes the request, which the entry then names. */
  readonly isLocal?: boolean
  /** The handler tells which requests are acts. The row then describes only refused ones. */
  readonly isByHandler?: boolean
}

const VALUE_CHARS_MAX = 300

const all = (input: Input): Input => input
const only =
  (...names: readonly string[]) =>
  (input: Input): Input =>
    Object.fromEntries(names.map(name => [name, input[name]]))

const BACKUP: Act = { what: 'back up the cluster', isBulk: true }
const BACKUP_REPORT: Act = {
  what: 'record a backup',
  isBulk: true,
  subject: BACKUP.what,
  result: DONE,
}
export const RESTORE_KEYS: Act = { what: 'restore keys from a backup', isBulk: true }
export const DELETE_PREFIX: Act = { what: 'delete the keys with a prefix', isBulk: true }
export const CREATE_CLUSTER: Act = { what: 'create the cluster', isBulk: true }
export const WRITE_LOG: Act = { what: 'write the audit log' }
export const IMPORT_TOKENS: Act = { what: 'import tokens', isBulk: true }

/** `METHOD path` → its row; null if it is never an act. Nor is a request with the cluster's own tokens. */
export const CATALOG: Readonly<Record<string, Row | null>> = {
  'POST /v1/config/join': { what: 'join a group', fields: all },
  'POST /v1/config/leave': { what: 'let a group leave', fields: all },
  'POST /v1/config/move': { what: 'move a shard', fields: all },
  'POST /v1/config/moves': { what: 'move shards', fields: all },
  'POST /v1/config/address': { what: "change a group's members", fields: all },
  'POST /v1/config/cancel': { what: 'cancel moves', fields: all },
  'POST /v1/config/reopen': { what: 'reopen lost shards', fields: all },
  'POST /v1/config/abandon': { what: 'abandon a group', fields: all },
  'POST /v1/config/recover': { what: "accept a group's data", fields: all },
  'POST /v1/config/restore': { what: 'restore the cluster', fields: all },
  'POST /v1/rebuild': { what: 'rebuild the shardmasters', fields: all },
  'POST /v1/upgrade/finish': { what: 'finish the upgrade', fields: all },
  'POST /v1/machines': {
    what: 'change machines, groups or scheduled backups',
    words: fleetWords,
    fields: fleetFields,
  },
  'POST /v1/tokens': { what: 'create a token', fields: tokenFields },
  'POST /v1/tokens/revoke': { what: 'revoke a token', fields: only('name', 'force') },
  'POST /v1/tokens/import': IMPORT_TOKENS,
  'POST /v1/tokens/sync': { ...IMPORT_TOKENS, isByHandler: true },
  'POST /v1/limits': { what: 'change limits', fields: limitFields },

  'POST /v1/backup/step': BACKUP,
  'POST /v1/tokens/export': BACKUP,
  'POST /v1/last-backup': BACKUP_REPORT,
  'POST /v1/backup-jobs': { ...BACKUP_REPORT, fields: only('job') },
  'POST /v1/backup-jobs/retire': { what: 'retire a backup job', fields: only('job') },
  'POST /v1/restore': { ...RESTORE_KEYS, isByHandler: true },
  'POST /v1/keyspace-calls': { what: 'use a keyspace', isByHandler: true },

  'POST /v1/leader/step-down': { what: 'step down as leader', isLocal: true },
  'POST /v1/leader/transfer': { what: 'transfer leadership', fields: only('to'), isLocal: true },
  'POST /v1/drain': { what: 'drain a replica', isLocal: true },
  'POST /v1/drain/undo': { what: 'end the drain of a replica', isLocal: true },
  'POST /v1/defrag': { what: 'defragment a replica', isLocal: true },
  'POST /v1/recover': { what: 'force a recovery', fields: only('reason'), isLocal: true },
  'POST /v1/deep-trace': { what: 'trace deeply', fields: only('seconds'), isLocal: true },
  'POST /v1/trace-pause': { what: 'pause tracing', fields: only('seconds'), isLocal: true },

  'POST /v1/cluster': CREATE_CLUSTER,
  // The machine that takes `shardctl create` sends these to the others, with the admin's token.
  'PUT /v1/agent/founding': null,
  'PUT /v1/agent/shardmasters': { what: 'refound the shardmasters', fields: all, isLocal: true },
  'POST /v1/agent/override': { what: 'override readiness', fields: only('for'), isLocal: true },
  'POST /v1/audit/acknowledge': { what: 'acknowledge a violation', fields: only('id') },

  // These are meant for the cluster's own processes, but open to an admin.
  'POST /v1/machines/report': { what: 'report as an agent', isBulk: true },
  'POST /v1/agent/shardmaster': { what: 'name a shardmaster to an agent', isLocal: true },
  'POST /v1/keyspace-usage': { what: 'report as a front', isBulk: true },
  'POST /v1/archive/writes': { what: 'add to the history of keys', isBulk: true },
  'POST /v1/acts': { ...WRITE_LOG, isByHandler: true },
}

export function isAdministrative({ role, method }: Pick<Route, 'role' | 'method'>): boolean {
  return (role === 'admin' || role === 'backup') && method !== 'GET'
}

/** A route that the catalog lacks is logged by its path. */
export function rowOf(route: Pick<Route, 'role' | 'method' | 'path'>): Row | null {
  if (!isAdministrative(route)) return null
  const name = `${route.method} ${route.path}`
  const row = CATALOG[name]
  return row === undefined ? { what: name } : row
}

/** Such as `move a shard: shard=3 gid=2`. Fields without a value are left out. */
export function withFields(what: string, fields: Input): string {
  const pairs = Object.entries(fields)
    .filter(([, value]) => value !== undefined && value !== null && value !== '')
    .map(([name, value]) => `${name}=${valueText(value)}`)
  return pairs.length === 0 ? what : `${what}: ${pairs.join(' ')}`
}

function valueText(value: unknown): string {
  const json = JSON.stringify(value, (_, part) =>
    typeof part === 'string' ? part.replace(/(?<=:\/\/)\S+/g, withoutSecrets) : part,
  )
  const text = /^"[^\s"\\]+"$/.test(json) ? json.slice(1, -1) : json
  return text.length > VALUE_CHARS_MAX ? `${text.slice(0, VALUE_CHARS_MAX)}…` : text
}

/** Takes a URL after its scheme. People do not always escape a `/`, `?` or `@` in a secret. */
function withoutSecrets(url: string): string {
  const start = url.lastIndexOf('@') + 1
  const end = url.search(/[?#]|$/)
  return url.slice(start, end)
}

function tokenFields({ name, role, keyspaces, prefix, permissions, ttlMs }: Input): Input {
  const names = Array.isArray(keyspaces) ? keyspaces.map(one => one.name).join() : null
  return { name, role, keyspaces: names, restricted: prefix || permissions ? true : null, ttlMs }
}

/** The name of a prefix is part of keys. */
function limitFields(limits: Input): Input {
  return limits.kind === 'prefix' ? { ...limits, name: null } : limits
}
