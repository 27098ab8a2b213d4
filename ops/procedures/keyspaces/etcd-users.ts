// Reads the users of an etcd, and turns their roles into the permissions of tokens. A token has only
// prefixes, so a permission on one key or on another range is left out: it is never widened.

import { isUtf8 } from 'node:buffer'
import { type ByteString, textOf } from '../../../server/base/bytes.ts'
import { ACCESSES, type Permission } from '../../../server/base/tokens.ts'
import { type MessageOf, message } from '../../../server/etcd/wire/descriptor.ts'
import { EMPTY, HEADER } from '../../../server/etcd/wire/messages.ts'
import { spanOfPrefix } from '../../../server/shardkv/keyspaces/calls.ts'
import type { EtcdConnection } from './etcd-connection.ts'

export type EtcdUser = {
  readonly name: string
  /** Null for the role `root`, which may do everything. */
  readonly permissions: readonly Permission[] | null
  /** The permissions that are no prefix in UTF-8. */
  readonly others: readonly EtcdPermission[]
}

export type EtcdPermission = MessageOf<typeof PERMISSION>
/** As etcd stores them. */
export type Accounts = {
  readonly users: readonly MessageOf<typeof STORED_USER>[]
  readonly roles: readonly MessageOf<typeof STORED_ROLE>[]
}

const NAME = message({ name: [1, 'string'] })
const NAMES = message({ header: [1, HEADER], names: [2, 'string', 'repeated'] })
/** `type` is an index in ACCESSES. */
const PERMISSION = message({ type: [1, 'int'], key: [2, 'key'], end: [3, 'key'] })
const ROLE = message({ header: [1, HEADER], permissions: [2, PERMISSION, 'repeated'] })

export const STORED_USER = message({ name: [1, 'string'], roles: [3, 'string', 'repeated'] })
export const STORED_ROLE = message({
  name: [1, 'string'],
  permissions: [2, PERMISSION, 'repeated'],
})

/** Needs the role `root`, or an etcd without authentication. */
export async function readAccounts(etcd: EtcdConnection): Promise<Accounts> {
  const users: MessageOf<typeof STORED_USER>[] = []
  for (const name of (await etcd.call(['Auth/UserList', EMPTY, NAMES], {})).names)
    users.push({ name, roles: (await etcd.call(['Auth/UserGet', NAME, NAMES], { name })).names })
  const roles: MessageOf<typeof STORED_ROLE>[] = []
  for (const name of new Set(users.flatMap(user => user.roles)).difference(new Set(['root']))) {
    const { permissions } = await etcd.call(['Auth/RoleGet', NAME, ROLE], { name })
    roles.push({ name, permissions })
  }
  return { users, roles }
}

export function usersOf({ users, roles }: Accounts): readonly EtcdUser[] {
  const byRole = new Map(roles.map(({ name, permissions }) => [name, permissions]))
  return users.map(({ name, roles: own }) => {
    if (own.includes('root')) return { name, permissions: null, others: [] }
    const all = own.flatMap(role => byRole.get(role) ?? [])
    const permissions = all.flatMap(one => permissionOf(one) ?? [])
    return { name, permissions, others: all.filter(one => permissionOf(one) === null) }
  })
}

function permissionOf({ type, key, end }: EtcdPermission): Permission | null {
  const access = ACCESSES[type]
  const isEverything = end === '\0' && key <= '\0'
  if (access === undefined || !(isEverything || isPrefix(key, end))) return null
  return { access, prefix: isEverything ? '' : textOf(key) }
}

/** No argument of a command can have a zero byte, and shardctl takes `*` for all keys. */
function isPrefix(key: ByteString, end: ByteString): boolean {
  const isText = isUtf8(Buffer.from(key, 'latin1')) && !key.includes('\0')
  return isText && key !== '' && key !== '*' && end === spanOfPrefix(key).to
}
