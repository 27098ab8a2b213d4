// The kinds of values that the flags of `shardglass serve` share with the deployment commands.

import { isIPv6 } from 'node:net'
import {
  formatHostPort,
  integer,
  listKind,
  valueKind,
} from '../../../server/process/flag-values.ts'
import { parseBaseUrl } from '../../../server/shardmaster/config/base-url.ts'

/** An item of --join. Without a port it has that of --base-port. */
export type JoinName = { readonly host: string; readonly basePort: number | null }

/** A machine without a cluster keeps asking all of them. Later machines need not be listed. */
const JOIN_NAMES_MAX = 99
const ALIASES_MAX = 32
export const BASE_PORT = 4100

export const basePort = integer(1024, 65_200)
export const host = valueKind('a host name or IP address, without a port', parseHost)
export const aliases = listKind(
  `a list of up to ${ALIASES_MAX} host names or IP addresses, without ports`,
  parseHost,
  items => items.length <= ALIASES_MAX,
)
export const joinName = valueKind(
  'a host name or IP address, with an optional :BASE_PORT',
  parseJoinName,
)
export const joinNames = listKind(
  `a list of up to ${JOIN_NAMES_MAX} host names or IP addresses, each with an optional :BASE_PORT`,
  parseJoinName,
  names => names.length <= JOIN_NAMES_MAX,
)

export const machineList = listKind(
  'a list of host names or IP addresses, each with an optional :BASE_PORT',
  parseJoinName,
)

/** Returns the canonical spelling of a host, without brackets; null if no replica may be there. */
export function parseHost(text: string): string | null {
  const bare = text.replace(/^\[(.*)\]$/, '$1')
  if (!isIPv6(bare) && !/^[\w.-]+$/.test(bare)) return null
  const url = `https://${formatHostPort({ host: bare, port: 1 })}`
  if (parseBaseUrl(url) === null || !URL.canParse(url)) return null
  return new URL(url).hostname.replace(/^\[|\]$/g, '')
}

function parseJoinName(text: string): JoinName | null {
  const [, name = text, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(text) ?? []
  const host = parseHost(name)
  const parsed = port === undefined ? null : basePort.safeParse(port).data
  return host === null || parsed === undefined ? null : { host, basePort: parsed }
}
