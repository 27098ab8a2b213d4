// After an import: the commands that give each of etcd's users the same rights in the keyspace.

import { textOf } from '../../../server/base/bytes.ts'
import { ACCESSES, ALL_KEYS, TOKEN_NAME } from '../../../server/base/tokens.ts'
import { escaped } from '../../../server/process/log.ts'
import { type Accounts, type EtcdUser, usersOf } from '../../procedures/keyspaces/etcd-users.ts'
import { quoted } from './credentials.ts'

/** Lines for a shell, in which what cannot be matched is a comment. */
export function credentialCommands(accounts: Accounts | null, keyspace: string): readonly string[] {
  if (accounts === null) return ["# etcd's users could not be read: that needs its role root"]
  return usersOf(accounts).flatMap(user => linesOf(user, keyspace))
}

function linesOf({ name, permissions, others }: EtcdUser, keyspace: string): readonly string[] {
  const comments = others.map(({ type, key, end }) => {
    const keys = end === '' ? `the key ${textOf(key)}` : `[${textOf(key)}, ${textOf(end)})`
    return escaped(`# ${name} also has ${ACCESSES[type]} on ${keys}, which is no prefix`)
  })
  // Without a flag, the token would reach every key.
  if (permissions?.length === 0) return [...comments, escaped(`# ${name} has no prefix`)]
  const user = TOKEN_NAME.test(name) ? name : name.replace(/[^\w.@-]/g, '-').slice(0, 64)
  const flags = (permissions ?? []).map(
    ({ access, prefix }) => `--${access}=${quoted(prefix || ALL_KEYS)}`,
  )
  const command = ['shardctl keyspace credentials', keyspace, `--user=${user}`, ...new Set(flags)]
  const line = command.join(' ')
  // A prefix with a control character would be printed as another one.
  return [...comments, escaped(line) === line ? line : `# ${escaped(line)}`]
}
