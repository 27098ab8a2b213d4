// Flags of the dashboard. As with the nodes, each has an environment variable of the same name
// (`--tokens-file`: SHARDGLASS_TOKENS_FILE), and a flag wins.

import { join } from 'node:path'
import { localCluster } from '../ops/machine/local/defaults.ts'
import { ensureSecrets } from '../ops/machine/local/setup.ts'
import { advertisedUrl } from '../ops/monitoring/generators/dashboard-url.ts'
import { SERVER_FLAGS } from '../server/http/server-flags.ts'
import {
  formatHostPort,
  identifier,
  listKind,
  parseUrl,
  path,
  valueKind,
} from '../server/process/flag-values.ts'
import { checkFlags, flag, readFlags, toggle, type Warn } from '../server/process/flags.ts'
import { Refusal } from '../server/process/lifecycle.ts'
import { schemeOf, type TlsOptions } from '../server/tls/tls-flags.ts'
import { OIDC_FLAGS, type OidcSetup, oidcSetup } from './auth/oidc/settings.ts'
import type { KnownNode } from './model/cluster-reader.ts'

export type Options = TlsOptions & {
  readonly listen: { readonly host: string; readonly port: number }
  /** The base URL at which browsers reach the dashboard. */
  readonly advertise: string
  /** The base URL under which the services file lists this dashboard. */
  readonly peerUrl: string | null
  readonly cluster: string | null
  readonly shardmasters: readonly string[]
  readonly nodes: readonly KnownNode[]
  readonly archive: string | null
  readonly servicesFile: string | null
  readonly grafana: string | null
  /** Folder for the recorded history, the audit log and the login link. */
  readonly data: string
  readonly tokensFile: string
  readonly peerTokenFile: string | null
  /** The token to poll with; null derives one from the peer token. */
  readonly readerTokenFile: string | null
  /** The token for the one-time login link; null disables the link. */
  readonly linkTokenFile: string | null
  readonly linkFile: string
  readonly oidc: OidcSetup
}

const optionalUrl = valueKind('an http:// or https:// URL', parseUrl).nullable().default(null)

const OWN_FLAGS = {
  local: { ...toggle('serve the local cluster; replaces all other flags'), hasVariable: false },
  ...SERVER_FLAGS,
  advertise: flag(
    '<url>',
    'base URL at which browsers reach the dashboard (default: --peer-url, or http(s)://LISTEN)',
    advertisedUrl.optional(),
  ),
  peerUrl: flag(
    '<url>',
    'its own base URL in --services-file, to share logins and history with the others there',
    optionalUrl,
  ),
  cluster: flag('<id>', 'cluster id; names the login cookie', identifier.nullable().default(null)),
  shardmasters: flag(
    '<list>',
    'base URLs of the shardmasters',
    listKind('a list of http:// or https:// URLs', parseUrl),
  ),
  nodes: flag(
    '<list>',
    'nodes to show besides those in the configuration: name=url,name=url',
    valueKind('name=url,name=url', parseNodes).default([]),
  ),
  archive: flag('<url>', 'base URL of the trace archive', optionalUrl),
  servicesFile: flag(
    '<path>',
    'JSON file that names the archive, and is followed without a restart; overrides --archive',
    path.nullable().default(null),
  ),
  grafana: flag('<url>', 'base URL of Grafana, for links', optionalUrl),
  peerTokenFile: flag(
    '<path>',
    "the nodes' token, to record and to follow the cluster's tokens while nobody is logged in",
    path.nullable().default(null),
  ),
  readerTokenFile: flag(
    '<path>',
    'a reader token to record with (default: derived from the peer token)',
    path.nullable().default(null),
  ),
  linkTokenFile: flag(
    '<path>',
    'write a one-time login link for the token in this file',
    path.nullable().default(null),
  ),
}

export const DASHBOARD_FLAGS = { ...OWN_FLAGS, ...OIDC_FLAGS }

export function dashboardOptions(argv: readonly string[], warn: Warn = console.error): Options {
  const given = readFlags('dashboard', DASHBOARD_FLAGS, argv, warn)
  if (given.has('local')) {
    for (const [name, { source }] of given) {
      const isIgnored = name !== 'local' && name in DASHBOARD_FLAGS && source !== 'SHARDGLASS_DATA'
      if (isIgnored) warn(`${source} has no effect together with --local`)
    }
    return local()
  }
  const options = checkFlags(OWN_FLAGS, given)
  if (options.peerUrl && !(options.cluster && options.servicesFile && options.peerTokenFile))
    throw new Refusal('--peer-url needs --cluster, --services-file and --peer-token-file')
  const advertise =
    options.advertise ??
    options.peerUrl ??
    new URL(`${schemeOf(options)}://${formatHostPort(options.listen)}`).origin
  return {
    ...options,
    advertise,
    linkFile: join(options.data, 'login.link'),
    oidc: oidcSetup(given),
  }
}

function local(): Options {
  const cluster = localCluster()
  ensureSecrets(cluster)
  const { ports, folder, files, nodes, shardmasters } = cluster
  return {
    listen: { host: '127.0.0.1', port: ports.dashboard },
    advertise: `http://127.0.0.1:${ports.dashboard}`,
    peerUrl: null,
    cluster: null,
    shardmasters,
    nodes: nodes.map(({ name, url }) => ({ name, url })),
    archive: `http://127.0.0.1:${ports.archive}`,
    servicesFile: null,
    grafana: null,
    data: join(folder, 'dashboard'),
    tokensFile: files.tokens,
    peerTokenFile: files.peerToken,
    readerTokenFile: null,
    linkTokenFile: files.adminToken,
    linkFile: cluster.loginLink,
    oidc: null,
  }
}

function parseNodes(text: string): KnownNode[] | null {
  const nodes: KnownNode[] = []
  for (const item of text.split(',').filter(Boolean)) {
    const [, name = '', rest = ''] = /^([^=]+)=(.+)$/.exec(item.trim()) ?? []
    const url = parseUrl(rest)
    if (url === null) return null
    nodes.push({ name, url })
  }
  return nodes
}
