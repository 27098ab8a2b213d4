// The kinds of values that the flags of `shardglass serve` share with the deployment commands.

import { integer, listKind, valueKind } from '../../server/process/flag-values.ts'
import { parseHost } from './plan.ts'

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

function parseJoinName(text: string): JoinName | null {
  const [, name = text, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(text) ?? []
  const host = parseHost(name)
  const parsed = port === undefined ? null : basePort.safeParse(port).data
  return host === null || parsed === undefined ? null : { host, basePort: parsed }
}
