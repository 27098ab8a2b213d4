// Flags of `shardglass init`, `add`, `replace`, `remove` and `renew`.

import { isIP } from 'node:net'
import { SHARDS_MAX } from '../../server/base/limits.ts'
import {
  identifier,
  integer,
  listKind,
  oneOf,
  path,
  valueKind,
} from '../../server/process/flag-values.ts'
import { flag, repeated, toggle } from '../../server/process/flags.ts'
import { CA_DAYS } from './openssl.ts'
import { GROUPS_MAX, parseHost, REPLICAS_MAX } from './plan.ts'

const host = valueKind('a host name or IP address, without a port', parseHost)
const hosts = listKind(
  'a list of different host names or IP addresses, without ports',
  parseHost,
  areDistinct,
)
const gids = listKind(
  'a list of different group ids',
  item => (/^\d+$/.test(item) ? Number(item) : null),
  areDistinct,
)
const groupCount = integer(1, GROUPS_MAX).optional()
const days = integer(1, CA_DAYS)

const out = flag('<dir>', "the deployment's folder", path)
const machines = repeated(
  'all',
  flag('<list>', 'names or addresses at which the new machines are reached', hosts),
)
const replicas = flag(
  '<n>',
  'replicas per new group (default: 3)',
  integer(1, REPLICAS_MAX).default(3),
)

export const INIT_FLAGS = {
  machines,
  out,
  groups: flag('<n>', 'number of groups (default: 2, or one per three machines)', groupCount),
  replicas,
  shards: flag(
    '<n>',
    'number of shards, fixed for good (default: 64)',
    integer(1, SHARDS_MAX).default(64),
  ),
  basePort: flag(
    '<port>',
    'ports follow it, up to + 300 (default: 4100)',
    integer(1024, 65_200).default(4100),
  ),
  bind: flag(
    '<ip>',
    "address to listen on (default: the machine's IP address, or 0.0.0.0 for a name)",
    valueKind('an IP address', text => (isIP(text) === 0 ? null : text))
      .nullable()
      .default(null),
  ),
  cluster: flag('<id>', 'cluster id (default: a random one)', identifier.optional()),
  days: flag('<n>', 'validity of the certificates (default: 365)', days.default(365)),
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
}

export const REMOVE_FLAGS = {
  machine: repeated('refused', flag('<host>', 'the machine that goes', host)),
  out,
}

export const REPLACE_FLAGS = {
  ...REMOVE_FLAGS,
  with: repeated('refused', flag('<host>', 'its successor, which may have the same address', host)),
}

// Only the command line can ask for a secret to be replaced.
export const RENEW_FLAGS = {
  out,
  days: flag('<n>', 'validity of the certificates (default: as before)', days.optional()),
  newKeys: { ...toggle("replace the machines' private keys too"), hasVariable: false },
  ca: repeated('refused', {
    ...flag(
      '<step>',
      'replace the CA and its key: add, then switch, then drop',
      oneOf(['add', 'switch', 'drop']).optional(),
    ),
    hasVariable: false,
  }),
}

function areDistinct(items: readonly unknown[]): boolean {
  return new Set(items).size === items.length
}
