// The flags of `shardglass serve`.

import { isIP } from 'node:net'
import { FRONT_FLAGS } from '../../../../server/etcd/front-flags.ts'
import { path, valueKind } from '../../../../server/process/flag-values.ts'
import { flag, type OptionsOf, repeated } from '../../../../server/process/flags.ts'
import { ZONE_CHARS_MAX } from '../../../../server/shardmaster/fleet/limits.ts'
import { advertisedUrl } from '../../../monitoring/generators/dashboard-url.ts'
import { aliases, basePort, host, joinName, joinNames } from '../../provision/flag-kinds.ts'

export const SERVE_FLAGS = {
  join: repeated(
    'all',
    flag(
      '<list>',
      'the machines on which shardctl create founds the cluster, each as HOST or HOST:BASE_PORT',
      joinNames,
    ),
  ),
  data: flag('<dir>', 'the only folder that is written; created if missing', path),
  secretFile: flag('<path>', 'the cluster.secret of shardglass secret', path),
  tlsDir: flag(
    '<dir>',
    'folder with tls.crt, tls.key and ca.crt (default: issue certificates from the secret)',
    path.optional(),
  ),
  host: flag(
    '<host>',
    'name at which others reach this machine (default: its name in --join)',
    host.optional(),
  ),
  basePort: flag(
    '<port>',
    'ports follow it, up to + 300 (default: as in --join, or 4100)',
    basePort.optional(),
  ),
  movedFrom: flag(
    '<host>',
    'former address of this machine and its data, as HOST or HOST:BASE_PORT; ignored after the move',
    joinName.optional(),
  ),
  bind: flag(
    '<ip>',
    "address to listen on (default: the machine's IP address, or all IPv4 and IPv6 addresses for a name)",
    valueKind('an IP address', text => (isIP(text) === 0 ? null : text))
      .nullable()
      .default(null),
  ),
  zone: flag(
    '<zone>',
    'machines that fail together have the same zone',
    valueKind(`up to ${ZONE_CHARS_MAX} characters of A-Z a-z 0-9 . _ -`, text =>
      /^[\w.-]*$/.test(text) && text.length <= ZONE_CHARS_MAX ? text : null,
    ).default(''),
  ),
  advertise: flag(
    '<url>',
    "base URL at which browsers reach the dashboard through a proxy (default: each machine's own)",
    advertisedUrl.optional(),
  ),
  aliases: repeated(
    'all',
    flag(
      '<list>',
      "further names or addresses in the certificate that it issues, such as a load balancer's",
      aliases.default([]),
    ),
  ),
  etcdVersion: FRONT_FLAGS.etcdVersion,
}

export type ServeOptions = OptionsOf<typeof SERVE_FLAGS>
