// Flags of shardmaster and shardkv nodes.

import { SHARDS_MAX } from '../base/limits.ts'
import { MIB } from '../base/size.ts'
import { API_SERVER_FLAGS } from '../http/server-flags.ts'
import { lastValue, splitList } from '../process/arguments.ts'
import {
  boolean,
  duration,
  formatHostPort,
  hostPort,
  identifier,
  integer,
  listKind,
  numberWhere,
  oneOf,
  parseBaseUrl,
  parseList,
  path,
  size,
  valueKind,
} from '../process/flag-values.ts'
import {
  checkFlags,
  flag,
  type OptionsOf,
  parseFlags,
  readFlags,
  toggle,
  type Warn,
} from '../process/flags.ts'
import { Refusal } from '../process/lifecycle.ts'
import { MACHINE_ID } from '../shardmaster/config/seats.ts'
import type { TlsRole } from '../tls/tls-context.ts'
import { requiresTls, schemeOf, TLS_FLAGS, type TlsOptions } from '../tls/tls-flags.ts'

const GID_MAX = 2 ** 31 - 1
const REPLICAS_MAX = 9
const URLS = `a list of up to ${REPLICAS_MAX} http:// or https:// URLs`
const URLS_BY_ID = 'a list such as 0=http://…,1=http://… with each id once'

const baseUrl = valueKind('an http:// or https:// URL without a query', parseBaseUrl)
const baseUrls = listKind(URLS, parseBaseUrl, urls => urls.length <= REPLICAS_MAX)

const NODE_FLAGS = {
  ...API_SERVER_FLAGS,
  data: { ...API_SERVER_FLAGS.data, schema: path.optional() },
  cluster: flag('<id>', 'cluster id; nodes of other clusters are rejected', identifier),
  replica: flag(
    '<n>',
    'replica id in the group, 0 to 8; --join can look it up by address',
    integer(0, REPLICAS_MAX - 1),
  ),
  advertise: flag(
    '<url>',
    'base URL at which others reach this node (default: http(s)://LISTEN)',
    baseUrl.optional(),
  ),
  peers: flag(
    '<list>',
    'all replicas of the group, including this one: 0=http://…,1=http://…',
    valueKind(URLS_BY_ID, parseUrlsById),
  ),
  join: flag(
    '<urls>',
    'discover --peers and --shardmasters from these nodes; for a new, moved or replaced replica',
    baseUrls.optional(),
  ),
  machineId: flag(
    '<id>',
    "id of this machine, set by its agent; only the seat's machine gets the vote",
    valueKind('16 hex digits', text => (MACHINE_ID.test(text) ? text : null)).optional(),
  ),
  learner: toggle('with an empty directory, wait for the existing group and never start a new one'),
  joinHosts: flag(
    '<list>',
    'hosts besides loopback on which new replicas are allowed; @FILE reads them from a file',
    // Split only at commas, since the name of a file may contain spaces.
    valueKind('a list of hosts', text => text.split(',').map(host => host.trim())).default([]),
  ),
  storage: flag(
    '<kind>',
    'disk, or memory to keep nothing across restarts (default: disk)',
    oneOf(['disk', 'memory']).default('disk'),
  ),
  diskReserve: flag(
    '<size>',
    'refuse new data when only this much is free; MiB without a unit; 0: never (default: 256MiB, at most 1/4 of the disk)',
    size(
      'a size up to 1024TiB, such as 2GiB, or a number of MiB',
      MIB,
      mib => mib <= 2 ** 30,
    ).optional(),
  ),
  peerTokenFile: flag('<path>', 'token with which nodes authenticate to each other', path),
  reads: flag(
    '<kind>',
    'quorum, or lease if clock drift is bounded (default: quorum)',
    oneOf(['quorum', 'lease']).default('quorum'),
  ),
  spreadLeaders: flag(
    '<kind>',
    'on, or off to leave leadership wherever elections put it (default: on)',
    boolean.default(true),
  ),
  peerTransport: flag(
    '<kind>',
    'channel, or post for one HTTP request per message (default: channel)',
    oneOf(['channel', 'post']).default('channel'),
  ),
  traces: flag(
    '<kind>',
    'on, or off to disable tracing (default: on)',
    boolean.transform((isOn): 'on' | 'off' => (isOn ? 'on' : 'off')).default('on'),
  ),
  archive: flag(
    '<url>',
    'base URL of the trace archive; OTEL_EXPORTER_OTLP_* add a collector',
    baseUrl.optional(),
  ),
  servicesFile: flag(
    '<path>',
    'JSON file that names the archive, and is followed without a restart; overrides --archive',
    path.optional(),
  ),
  traceSample: flag(
    '<ratio>',
    'share of requests to trace, at most 20 per second; 1 traces all (default: 0.01)',
    numberWhere('a number from 0 to 1', ratio => ratio >= 0 && ratio <= 1).default(0.01),
  ),
  traceSlowMs: flag(
    '<duration>',
    'always trace requests slower than this; ms without a unit (default: 250ms)',
    duration('a duration such as 1.5s, or a number of milliseconds', 1e3).default(250),
  ),
  deepTrace: toggle('record a span for every response of this acceptor'),
  metricsListen: flag(
    '<host:port>',
    'also serve /metrics here, without authentication; use a private address',
    hostPort.optional(),
  ),
  holdUpgrade: toggle(
    'raise the cluster version only on `shardctl upgrade finish`, not after an hour',
  ),
}

export const SHARDMASTER_FLAGS = {
  ...NODE_FLAGS,
  shards: flag(
    '<n>',
    'number of shards, fixed when the cluster is created (default: 64)',
    integer(1, SHARDS_MAX).optional(),
  ),
  partitioner: flag(
    '<kind>',
    'hash or first-byte, fixed when the cluster is created (default: hash)',
    oneOf(['hash', 'first-byte']).optional(),
  ),
}

export const SHARDKV_FLAGS = {
  ...NODE_FLAGS,
  gid: flag('<n>', 'group id, 1 or more', integer(1, GID_MAX)),
  shardmasters: flag(
    '<list>',
    'base URLs of the shardmasters in order of replica id, or with ids: 1=http://…,3=http://…',
    valueKind(`${URLS}, or ${URLS_BY_ID}`, text => parseUrls(text) ?? parseUrlsById(text)),
  ),
  autoJoin: toggle('add the group to the cluster, unless it has been a member before'),
  beginEmpty: toggle("accept that the group's data is lost, and serve its shards empty; acts once"),
}

/** What a node needs to discover its group. */
const JOIN_FLAGS = {
  join: { ...NODE_FLAGS.join, schema: baseUrls },
  replica: { ...NODE_FLAGS.replica, schema: NODE_FLAGS.replica.schema.optional() },
  gid: { ...SHARDKV_FLAGS.gid, schema: SHARDKV_FLAGS.gid.schema.default(0) },
  listen: NODE_FLAGS.listen,
  advertise: NODE_FLAGS.advertise,
  data: NODE_FLAGS.data,
  cluster: NODE_FLAGS.cluster,
  peerTokenFile: NODE_FLAGS.peerTokenFile,
  ...TLS_FLAGS,
}

export type ShardmasterOptions = Checked<OptionsOf<typeof SHARDMASTER_FLAGS>>
export type ShardkvOptions = Checked<OptionsOf<typeof SHARDKV_FLAGS>>
export type JoinOptions = OptionsOf<typeof JOIN_FLAGS>
type Checked<T> = T & { readonly name: string; readonly advertise: string }

/**
 * Discards warnings. A node parses its flags more than once, and `joinOptions`, which runs first,
 * has already logged them.
 */
const warnedAlready: Warn = () => {}

export function shardmasterOptions(argv: readonly string[]): ShardmasterOptions {
  return checked(parseFlags('start-shardmaster', SHARDMASTER_FLAGS, argv, warnedAlready))
}

export function shardkvOptions(argv: readonly string[]): ShardkvOptions {
  return checked(parseFlags('start-shardkv', SHARDKV_FLAGS, argv, warnedAlready))
}

/** Returns the options that a node needs to discover its group, or null without --join. */
export function joinOptions(
  kind: 'shardmaster' | 'shardkv',
  argv: readonly string[],
  warn?: Warn,
): JoinOptions | null {
  const given = readFlags(
    `start-${kind}`,
    kind === 'shardkv' ? SHARDKV_FLAGS : SHARDMASTER_FLAGS,
    argv,
    warn,
  )
  if (!given.has('join')) return null
  return checkFlags(
    kind === 'shardkv' ? { ...JOIN_FLAGS, gid: SHARDKV_FLAGS.gid } : JOIN_FLAGS,
    given,
  )
}

/** The base URL at which others reach this node. */
export function advertised(
  options: Pick<JoinOptions, 'advertise' | 'listen'> & TlsOptions,
): string {
  return options.advertise ?? `${schemeOf(options)}://${formatHostPort(options.listen)}`
}

/**
 * Returns what the node's certificate must be valid for: mutual TLS, and the host that its peers
 * connect to.
 */
export function tlsRoleOf(options: JoinOptions | ShardmasterOptions | ShardkvOptions): TlsRole {
  const url = 'peers' in options ? (options.peers[options.replica] ?? '') : advertised(options)
  return { isPeer: true, host: URL.canParse(url) ? new URL(url).hostname : undefined }
}

/** The name for log lines, known before the flags are checked. */
export function nameOf(argv: readonly string[], otherwise: string): string {
  const given = lastValue(argv, '--name') ?? lastValue(argv, '--local')
  return given ?? identifier.safeParse(process.env.SHARDGLASS_NAME).data ?? otherwise
}

function checked<T extends OptionsOf<typeof NODE_FLAGS>>(options: T): Checked<T> {
  const { listen, peers, replica, storage, data } = options
  if (storage === 'disk' && data === undefined) {
    throw new Refusal('--data is required, unless --storage is memory')
  }
  if (options.machineId !== undefined && options.join !== undefined) {
    throw new Refusal('--machine-id excludes --join: a replica under an agent never claims a seat')
  }
  // The list of an existing group may have gaps, where replicas were removed.
  const mayHaveGaps =
    options.join !== undefined || options.machineId !== undefined || options.learner
  if (!mayHaveGaps && peers.includes('')) {
    throw new Refusal('--peers must number the replicas 0, 1, 2 … without a gap')
  }
  if (!peers[replica]) throw new Refusal(`--peers does not name replica ${replica}`)
  // Clients learn these addresses, and would send their tokens there in clear text.
  const published = [advertised(options), ...(options.join === undefined ? peers : [])]
  const plain = published.find(url => /^http:/i.test(url))
  if (requiresTls(options) && plain !== undefined) {
    throw new Refusal(
      `${plain} in --peers or --advertise must be https://, unless --tls-mode is allow`,
    )
  }
  return {
    ...options,
    advertise: advertised(options),
    name: options.name ?? formatHostPort(listen),
  }
}

function parseUrls(text: string): string[] | null {
  const urls = parseList(text, parseBaseUrl)
  return urls !== null && urls.length <= REPLICAS_MAX ? urls : null
}

/** `0=http://…,2=http://…` → URLs by replica id, '' in the gaps. */
function parseUrlsById(text: string): string[] | null {
  const urls: string[] = []
  for (const item of splitList(text)) {
    const [, id, rest = ''] = /^(\d)=(.+)$/.exec(item) ?? []
    const url = parseBaseUrl(rest)
    if (url === null || urls[Number(id)] !== undefined) return null
    urls[Number(id)] = url
  }
  return Array.from(urls, url => url ?? '')
}
