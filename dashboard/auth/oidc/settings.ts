// The flags of the sign-in with OpenID Connect. A mistake in them switches off only the sign-in, so
// they are checked apart from the dashboard's other flags.

import * as z from 'zod'
import { PERSON_ROLES, type Person } from '../../../server/credentials/person-token.ts'
import { readSecret } from '../../../server/credentials/secrets.ts'
import { duration, listKind, path, valueKind } from '../../../server/process/flag-values.ts'
import { checkFlags, flag, type GivenFlags, type OptionsOf } from '../../../server/process/flags.ts'
import { describe, Refusal } from '../../../server/process/lifecycle.ts'
import { isLoopback } from '../gate.ts'
import { SESSION_BOUNDS } from '../session.ts'

export type GroupRole = { readonly role: Person['role']; readonly group: string }
export type OidcSettings = OptionsOf<typeof OIDC_FLAGS>
/** Null while the sign-in is not configured. */
export type OidcSetup = OidcSettings | { readonly mistake: string } | null

const word = z.string().trim()

export const OIDC_FLAGS = {
  oidcIssuer: flag(
    '<url>',
    'issuer of the OpenID Connect provider at which people sign in',
    valueKind('an https:// URL without a query', parseIssuer),
  ),
  oidcClientId: flag('<id>', "the dashboard's client id at the provider", word),
  oidcClientSecretFile: flag('<path>', "file with that client's secret", path),
  oidcRoles: flag(
    '<roles>',
    'the groups that have a role: admin=ops,reader=dev,reader=support',
    valueKind(`ROLE=GROUP,ROLE=GROUP with the roles ${PERSON_ROLES.join(', ')}`, parseRoles),
  ),
  oidcGroupsClaim: flag(
    '<claim>',
    "claim with a person's groups; a.b is nested (default: groups)",
    word.default('groups'),
  ),
  oidcNameClaim: flag(
    '<claim>',
    "claim with a person's name (default: email, which must be verified)",
    word.default('email'),
  ),
  oidcScopes: flag(
    '<list>',
    'scopes besides openid (default: email, profile, and groups if the provider lists it)',
    listKind('a list of scopes', scope => scope || null).optional(),
  ),
  oidcLoginFor: flag(
    '<duration>',
    'how long a sign-in lasts, and so how long a removed person keeps access (default: 1h)',
    duration(
      'a duration from 1min to 24h, or a number of milliseconds',
      1_000,
      ms => ms >= 60_000 && ms <= SESSION_BOUNDS.ageMs,
    ).default(3_600_000),
  ),
}

export function oidcSetup(given: GivenFlags): OidcSetup {
  if (!Object.keys(OIDC_FLAGS).some(name => given.has(name))) return null
  if (!given.has('advertise'))
    return { mistake: 'SHARDGLASS_ADVERTISE is required: the provider sends people back there' }
  if (!given.has('peerTokenFile')) return { mistake: '--peer-token-file is required' }
  try {
    return checkFlags(OIDC_FLAGS, given)
  } catch (error) {
    if (!(error instanceof Refusal)) throw error
    // The path may be the secret itself by mistake.
    const quoted = JSON.stringify(given.get('oidcClientSecretFile')?.text ?? '')
    return { mistake: error.message.replace(`, not ${quoted}`, '') }
  }
}

/** Reads the file, or throws a Refusal that does not have its path. */
export function clientSecretOf({ oidcClientSecretFile: file }: OidcSettings): string {
  try {
    return readSecret(file)
  } catch (error) {
    const reason = describe(error).replaceAll(file, 'FILE')
    throw new Refusal(`the file of SHARDGLASS_OIDC_CLIENT_SECRET_FILE cannot be used: ${reason}`)
  }
}

/** A trailing slash is part of an issuer. Plain HTTP would disclose the client's secret. */
function parseIssuer(text: string): URL | null {
  const url = URL.parse(text)
  if (url === null || url.search !== '' || url.hash !== '') return null
  const isLocal = url.protocol === 'http:' && isLoopback(url.host)
  return url.protocol === 'https:' || isLocal ? url : null
}

/** A group may contain spaces and `=`, and `\,` for a comma, as the names of LDAP do. */
function parseRoles(text: string): readonly GroupRole[] | null {
  const roles: GroupRole[] = []
  for (const item of text
    .trim()
    .replace(/,$/, '')
    .split(/(?<!\\),/)) {
    const [, name, group] = /^(\w+)\s*=\s*(.+)$/.exec(item.trim()) ?? []
    const role = PERSON_ROLES.find(one => one === name)
    if (role === undefined || group === undefined) return null
    roles.push({ role, group: group.replaceAll('\\,', ',') })
  }
  return roles
}
