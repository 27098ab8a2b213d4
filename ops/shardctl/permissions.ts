// The flags that restrict a new token to some keys. They are named as etcd's types of permission.

import type { Command } from 'commander'
import { ACCESSES, ALL_KEYS, type Permission } from '../../server/base/tokens.ts'
import { warn } from './confirmation.ts'
import { type Session, UsageError } from './session.ts'

export type PermissionFlags = { readonly [Access in Permission['access']]?: readonly string[] }

const HELP = {
  read: 'allow reading the keys with this prefix (* for all), and deny what no such flag allows; repeatable',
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
    (flags[access] ?? []).map(text => ({ access, prefix: prefixOf(session, access, text) })),
  )
  return permissions.length === 0 ? undefined : permissions
}

function prefixOf(session: Session, access: Permission['access'], text: string): string {
  if (text === '')
    throw new UsageError(`--${access} is empty: give '${ALL_KEYS}' to allow all keys`)
  if (text === ALL_KEYS) return ''
  if (text.endsWith('*')) warn(session, 'a prefix is no pattern: these keys must contain the *')
  if (text.includes('/,')) warn(session, `this is one prefix: repeat --${access} for several`)
  return text
}
