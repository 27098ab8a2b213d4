// Flags of the `shardglass` commands that write a deployment's folder.

import { isIP } from 'node:net'
import { DAY } from '../../server/base/duration.ts'
import { GROUP_SERVERS_MAX, SHARDS_MAX } from '../../server/base/limits.ts'
import { TOKEN_NAME } from '../../server/base/tokens.ts'
import {
  duration,
  identifier,
  integer,
  listKind,
  oneOf,
  parseBaseUrl,
  path,
  valueKind,
} from '../../server/process/flag-values.ts'
import { flag, type OptionsOf, repeated, toggle } from '../../server/process/flags.ts'
import { ZONE_CHARS_MAX } from '../../server/shardmaster/fleet/limits.ts'
import { GROUP_PORTS } from '../../server/shardmaster/fleet/ports.ts'
import {
  aliases,
  BASE_PORT,
  basePort,
  host,
  isFolderName,
  joinNames,
  machineList,
  parseHost,
} from './flag-kinds.ts'
import { CA_DAYS } from './x509.ts'

/** `zone` is '' if none was given. */
export type HostInZone = { readonly host: string; readonly zone: string }

const ZONE = `an optional @ZONE of up to ${ZONE_CHARS_MAX} characters of A-Z a-z 0-9 . _ -`
const hostInZone = valueKind(
  `a host name or IP address, without a port and with ${ZONE}`,
  parseHostInZone,
)
const hosts = listKind(
  `a list of different host names or IP addresses, without ports and each with ${ZONE}`,
  parseHostInZone,
  items => areDistinct(items.map(({ host }) => host)),
)
const gids = listKind(
  'a list of different group ids',
  item => (/^\d+$/.test(item) ? Number(item) : null),
  areDistinct,
)
const groupCount = integer(1, GROUP_PORTS).optional()
const days = duration(
  `1 to ${CA_DAYS} whole days, such as 90, 90d or 1y`,
  DAY,
  count => Number.isInteger(count) && count >= 1 && count <= CA_DAYS,
)
/** The default validity of certificates. */
export const DAYS = 365

const out = flag('<dir>', "the deployment's folder", path)
const machines = repeated(
  'all',
  flag('<list>', 'names or addresses of the new machines, each as HOST or HOST@ZONE', hosts),
)
const replicas = flag(
  '<n>',
  'replicas per new group (default: 3)',
  integer(1, GROUP_SERVERS_MAX).default(3),
)

export const INIT_FLAGS = {
  machines,
  out,
  groups: flag('<n>', 'number of groups (default: 2, or one per three machines)', groupCount),
  replicas,
  shards: flag(
    '<n>',
    'number of shards, fixed for good (default: 64)',
    integer(1, SHARDS_MAX).optional(),
  ),
  basePort: flag(
    '<port>',
    'ports follow it, up to + 300 (default: 4100)',
    basePort.default(BASE_PORT),
  ),
  bind: flag(
    '<ip>',
    "address to listen on (default: the machine's IP address, or all IPv4 and IPv6 addresses for a name)",
    valueKind('an IP address', text => (isIP(text) === 0 ? null : text))
      .nullable()
      .default(null),
  ),
  cluster: flag('<id>', 'cluster id (default: a random one)', identifier.optional()),
  days: flag(
    '<duration>',
    'validity of the certificates; days without a unit (default: 365d)',
    days.default(DAYS),
  ),
  reuse: {
    ...flag(
      '<dir>',
      "keep this deployment's CA and client tokens, to restore its backup",
      path.optional(),
    ),
    hasVariable: false,
  },
}

export const ADD_FLAGS = {
  machines,
  out,
  groups: flag('<n>', 'create this many new groups on the machines', groupCount),
  replicas,
  extend: repeated(
    'all',
    flag(
      '<gids>',
      'or add a replica to these groups; 0: the shardmasters (default: all)',
      gids.optional(),
    ),
  ),
  spare: toggle('or let the cluster move replicas to the machines'),
}

export const REMOVE_FLAGS = {
  machine: repeated('refused', flag('<host>', 'the machine to take out', host)),
  out,
}

export const REPLACE_FLAGS = {
  ...REMOVE_FLAGS,
  with: repeated(
    'refused',
    flag('<host>', 'its successor, as HOST or HOST@ZONE; may have the same address', hostInZone),
  ),
}

export const ADOPT_FLAGS = {
  out: flag('<dir>', 'the folder that shardglass init wrote, or its admin/', path),
}

export const REFRESH_FLAGS = { out }
export const CONVERT_FLAGS = { out }

export const REFOUND_FLAGS = {
  out: flag('<dir>', "the deployment's folder, for a cluster from init", path.optional()),
  join: repeated('all', {
    ...flag(
      '<list>',
      'or all machines of shardglass serve, each as HOST or HOST:BASE_PORT',
      joinNames.optional(),
    ),
    hasVariable: false,
  }),
  tokenFile: flag('<path>', 'with --join: file with an admin token', path.optional()),
  tlsCa: flag('<path>', "with --join: the CA's certificate", path.optional()),
  machines: repeated('all', {
    ...flag(
      '<list>',
      "the new shardmasters' machines (default: the former ones that respond, and others)",
      hosts.optional(),
    ),
    hasVariable: false,
  }),
  yes: { ...toggle('do it; without it, only print the plan'), hasVariable: false },
}

export const SCALE_CHECK_FLAGS = {
  keep: repeated(
    'all',
    flag('<list>', 'the machines that stay, each as HOST or HOST:BASE_PORT', machineList),
  ),
  within: flag(
    '<suffix>',
    'consider only the machines whose host ends with this',
    valueKind('the end of a host name', text => text.toLowerCase()).default(''),
  ),
  secretFile: flag('<path>', 'the cluster.secret of shardglass secret', path),
  tlsDir: flag('<dir>', "the machines' --tls-dir, if they have one", path.optional()),
}

export const REBUILD_ADMIN_FLAGS = {
  out,
  from: flag('<host>', 'a machine that is running', host),
  basePort: { ...INIT_FLAGS.basePort, help: "that machine's base port (default: 4100)" },
  tokenFile: flag('<path>', 'file with an admin token', path),
  tlsCa: flag('<path>', "the CA's certificate: tls/ca.crt of any machine", path),
  caKey: flag('<path>', "the CA's key; without it, a new CA must follow", path.optional()),
}

export type AddOptions = OptionsOf<typeof ADD_FLAGS>
export type ReplaceOptions = OptionsOf<typeof REPLACE_FLAGS>

// Only the command line can ask for a secret to be replaced.
export const RENEW_FLAGS = {
  out,
  aliases: repeated(
    'all',
    flag(
      '<list>',
      "further names or addresses in all certificates, such as a load balancer's; or none",
      aliases.optional(),
    ),
  ),
  days: flag(
    '<duration>',
    'validity of the certificates; days without a unit (default: as before)',
    days.optional(),
  ),
  newKeys: { ...toggle("replace the machines' private keys too"), hasVariable: false },
  filesOnly: {
    ...toggle('only write the files, to be copied by hand; asks and checks no machine'),
    hasVariable: false,
  },
  ca: repeated('refused', {
    ...flag(
      '<step>',
      "replace the CA and the machines' keys: add, then switch, then drop",
      oneOf(['add', 'switch', 'drop']).optional(),
    ),
    hasVariable: false,
  }),
  peerToken: { ...toggle('replace the peer token instead'), hasVariable: false },
}

export const EVICT_FLAGS = {
  out,
  machines: repeated('all', {
    ...flag(
      '<list>',
      'the machines to lock out',
      listKind(
        'a list of different names of machines',
        item => parseHost(item) ?? (isFolderName(item) ? item : null),
        areDistinct,
      ),
    ),
    hasVariable: false,
  }),
  keepTokens: repeated('all', {
    ...flag(
      '<list>',
      'tokens that stay valid; no admin token can (default: none)',
      listKind('a list of token names', item => (TOKEN_NAME.test(item) ? item : null)).default([]),
    ),
    hasVariable: false,
  }),
  yes: REFOUND_FLAGS.yes,
}

export const SECRET_FLAGS = {
  out: flag('<dir>', 'folder for cluster.secret, admin.token and ca.crt', path),
  rotate: repeated('refused', {
    ...flag(
      '<step>',
      'replace the secret, its CA and the admin token: steps 1 to 6',
      integer(1, 6).optional(),
    ),
    hasVariable: false,
  }),
  shardmasters: flag(
    '<list>',
    "the cluster's address, to check that all machines have the step before",
    listKind('a list of URLs', parseBaseUrl).optional(),
  ),
  tlsCa: {
    ...flag(
      '<path>',
      'the CAs of machines with --tls-dir (default: ca.crt in --out)',
      path.optional(),
    ),
    hasVariable: false,
  },
  without: {
    ...EVICT_FLAGS.machines,
    help: 'stolen or dead machines, which are not checked',
    schema: EVICT_FLAGS.machines.schema.default([]),
  },
  filesOnly: { ...toggle('take one of steps 1 to 5 without any check'), hasVariable: false },
  revokeTokens: {
    ...toggle('in step 6, revoke all tokens but the new admin token'),
    hasVariable: false,
  },
  keepTokens: EVICT_FLAGS.keepTokens,
}

function parseHostInZone(text: string): HostInZone | null {
  const [, hostText = '', zone = ''] = /^([^@]+)(?:@([\w.-]+))?$/.exec(text) ?? []
  const host = parseHost(hostText)
  return host === null || zone.length > ZONE_CHARS_MAX ? null : { host, zone }
}

function areDistinct(items: readonly unknown[]): boolean {
  return new Set(items).size === items.length
}
