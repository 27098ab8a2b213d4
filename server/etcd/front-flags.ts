// The flags of `shardglass front`. It takes no tokens file, since only the cluster has keyspace tokens.

import { API_SERVER_FLAGS } from '../http/server-flags.ts'
import { identifier, listKind, parseBaseUrl, path, valueKind } from '../process/flag-values.ts'
import { flag } from '../process/flags.ts'
import { TLS_FLAGS } from '../tls/tls-flags.ts'

const urls = () => listKind('a list of http:// or https:// URLs', parseBaseUrl)

/** The latest patch release of etcd 3.5, since kubeadm raises its minimum from patch to patch. */
export const ETCD_VERSION = '3.5.37'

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
  etcdVersion: flag(
    '<version>',
    'the version of etcd that the front reports, for programs that demand one; it changes nothing else',
    valueKind('a version such as 3.6.5', text =>
      /^3\.\d{1,3}\.\d{1,3}$/.test(text) ? text : null,
    ).default(ETCD_VERSION),
  ),
  servicesFile: flag(
    '<path>',
    'JSON file that names the fronts, and is followed without a restart; overrides --fronts',
    path.optional(),
  ),
}
