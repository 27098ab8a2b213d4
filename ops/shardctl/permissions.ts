// The flags that restrict a new token to some keys. They are named as etcd's types of permission.

import type { Command } from 'commander'
import { ACCESSES, type Permission } from '../../server/base/tokens.ts'
import { warn } from './confirmation.ts'
import type { Session } from './session.ts'

export type PermissionFlags = { readonly [Access in Permission['access']]?: readonly string[] }

const HELP = {
  read: 'allow reading the keys with this prefix, and deny what no such flag allows; repeatable',
  write: 'likewise for writing, which does not include reading',
  readwrite: 'likewise for both',
} as const

export function withPermissions(
  command: Command,
  accesses: readonly Permission['access'][] = ACCESSES,
): Command {
  const append = (prefix: string, earlier: readonly string[] = []): string[] => [...earlier, prefix]
  for (const access of accesses) command.option(`--${access} <prefix>`, HELP[access], append)
  return command
}

/** Undefined if no flag restricts the token. */
export function permissionsOf(
  session: Session,
  flags: PermissionFlags,
): readonly Permission[] | undefined {
  // A native token's first prefix is the default of its lists, so its own keys come first.
  const permissions = ACCESSES.toReversed().flatMap(access =>
    (flags[access] ?? []).map(prefix => ({ access, prefix })),
  )
  for (const { access, prefix } of permissions) {
    if (prefix === '') warn(session, `--${access} is empty, and so applies to all keys`)
    if (prefix.endsWith('*')) warn(session, 'a prefix is no pattern: these keys must contain the *')
  }
  return permissions.length === 0 ? undefined : permissions
}
