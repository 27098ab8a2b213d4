// Finds a person's name and role in the provider's claims. `sources` are the claims of the ID token
// and, if they were needed, those of the UserInfo endpoint. The first that has a claim counts.

import { PERSON_ROLES, type Person, personName } from '../../../server/credentials/person-token.ts'
import type { OidcSettings } from './settings.ts'

export type Claims = Readonly<Record<string, unknown>>
export type Identity = Pick<Person, 'name' | 'role'>
/** Why the person gets no access, as a sentence for that person. */
export type Denial = { readonly denial: string; readonly name?: string }

/** A denial lists this many of the person's groups. */
const GROUPS_SHOWN = 10

/** Whether a claim is missing, which some providers give only at the UserInfo endpoint. */
export function lacksClaims(idToken: Claims, settings: OidcSettings): boolean {
  const { oidcNameClaim, oidcGroupsClaim } = settings
  return [oidcNameClaim, oidcGroupsClaim].some(name => claimIn([idToken], name) === undefined)
}

/** Returns the person's name, and the strongest role among their groups. */
export function identityOf(sources: readonly Claims[], settings: OidcSettings): Identity | Denial {
  const { oidcNameClaim, oidcGroupsClaim, oidcRoles } = settings
  const claimed = claimIn(sources, oidcNameClaim)
  if (typeof claimed !== 'string' || claimed.trim() === '')
    return missing(sources, oidcNameClaim, 'SHARDGLASS_OIDC_NAME_CLAIM')
  const name = personName(claimed)
  const listed = claimIn(sources, oidcGroupsClaim)
  if (typeof listed !== 'string' && !Array.isArray(listed))
    return { ...missing(sources, oidcGroupsClaim, 'SHARDGLASS_OIDC_GROUPS_CLAIM'), name }
  const groups = [listed].flat().filter(group => typeof group === 'string')
  const held = oidcRoles.filter(({ group }) => groups.includes(group))
  const role = PERSON_ROLES.find(one => held.some(({ role }) => role === one))
  if (role !== undefined) return { name, role }
  const shown = groups.slice(0, GROUPS_SHOWN).map(group => JSON.stringify(group))
  if (groups.length > GROUPS_SHOWN) shown.push(`and ${groups.length - GROUPS_SHOWN} more`)
  const own = shown.join(', ') || 'none'
  return {
    name,
    denial: `${name} is in no group of SHARDGLASS_OIDC_ROLES. The groups are: ${own}.`,
  }
}

function claimIn(sources: readonly Claims[], name: string): unknown {
  // At many providers people type their own address. Some send the boolean as a string.
  const trusted = sources.filter(one => name !== 'email' || String(one.email_verified) === 'true')
  return trusted.map(claims => valueAt(claims, name)).find(value => value !== undefined)
}

/** A dot either leads into an object or is part of a name, as in `https://example.org/groups`. */
function valueAt(object: unknown, path: string): unknown {
  if (typeof object !== 'object' || object === null) return undefined
  for (const [key, value] of Object.entries(object)) {
    if (key === path) return value ?? undefined
    const inner = path.startsWith(`${key}.`)
      ? valueAt(value, path.slice(key.length + 1))
      : undefined
    if (inner !== undefined) return inner
  }
  return undefined
}

function missing(sources: readonly Claims[], name: string, variable: string): Denial {
  if (name === 'email' && sources.some(({ email }) => typeof email === 'string')) {
    const advice = `Verify it there, or choose another claim with ${variable}.`
    return { denial: `The provider does not say that your e-mail address is verified. ${advice}` }
  }
  // Entra leaves out a list of more than 200 groups, and refers to another service.
  if (claimIn(sources, `_claim_names.${name}`) !== undefined) {
    const advice = 'Have it send only the groups that are assigned to this application.'
    return { denial: `You are in more groups than the provider sends. ${advice}` }
  }
  const names = [...new Set(sources.flatMap(Object.keys))].sort().join(', ')
  return {
    denial: `The provider sent no text in the claim "${name}" (${variable}), so you have no role. Its claims are: ${names}.`,
  }
}
