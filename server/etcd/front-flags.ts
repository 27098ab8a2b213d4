// The flags of `shardglass front`. It takes no tokens file, since only the cluster has keyspace tokens.

import { API_SERVER_FLAGS } from '../http/server-flags.ts'
import { identifier, listKind, parseBaseUrl, path, valueKind } from '../process/flag-values.ts'
import { flag } from '../process/flags.ts'
import { TLS_FLAGS } from '../tls/tls-flags.ts'

const urls = () => listKind('a list of http:// or https:// URLs', parseBaseUrl)

export const FRONT_FLAGS = {
  local: API_SERVER_FLAGS.local,
  listen: API_SERVER_FLAGS.listen,
  data: flag('<dir>', "directory for a copy of the cluster's tokens and addresses", path),
  ...TLS_FLAGS,
  name: { ...API_SERVER_FLAGS.name, schema: identifier.default('front') },
  peerTokenFile: flag('<path>', "the nodes' peer token", path),
  shardmasters: flag('<list>', 'base URLs of the shardmasters', urls()),
  endpoints: {
    ...flag(
      '<list>',
      'base URLs of key/value nodes or API ports, used while the shardmasters are down',
      urls().default([]),
    ),
    // That variable is shardctl's, and may name another cluster.
    hasVariable: false,
  },
  advertise: flag(
    '<url>',
    "this front's base URL for clients (default: from --listen)",
    valueKind('an http:// or https:// URL', parseBaseUrl).optional(),
  ),
  fronts: flag('<list>', 'base URLs of all fronts, for the list of members', urls().default([])),
  servicesFile: flag(
    '<path>',
    'JSON file that names the fronts, and is followed without a restart; overrides --fronts',
    path.optional(),
  ),
}
