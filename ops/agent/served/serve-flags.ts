// The flags of `shardglass serve`.

import { listKind, path, valueKind } from '../../../server/process/flag-values.ts'
import { flag, type OptionsOf, repeated } from '../../../server/process/flags.ts'
import { ZONE_CHARS_MAX } from '../../../server/shardmaster/fleet/limits.ts'
import { aliases, basePort, host, INIT_FLAGS } from '../../deploy/deploy-flags.ts'
import { parseHost } from '../../deploy/plan.ts'

/** An item of --join. Without a port it has that of --base-port. */
export type JoinName = { readonly host: string; readonly basePort: number | null }

/** A machine without a cluster keeps asking all of them. Later machines need not be listed. */
const JOIN_NAMES_MAX = 99

export const SERVE_FLAGS = {
  join: repeated(
    'all',
    flag(
      '<list>',
      'the machines on which shardctl create founds the cluster, each as HOST or HOST:BASE_PORT',
      listKind(
        `a list of up to ${JOIN_NAMES_MAX} host names or IP addresses, each with an optional :BASE_PORT`,
        parseJoinName,
        names => names.length <= JOIN_NAMES_MAX,
      ),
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
  bind: INIT_FLAGS.bind,
  zone: flag(
    '<zone>',
    'machines that fail together have the same zone',
    valueKind(`up to ${ZONE_CHARS_MAX} characters of A-Z a-z 0-9 . _ -`, text =>
      /^[\w.-]*$/.test(text) && text.length <= ZONE_CHARS_MAX ? text : null,
    ).default(''),
  ),
  aliases: repeated(
    'all',
    flag(
      '<list>',
      "further names or addresses in the certificate that it issues, such as a load balancer's",
      aliases.default([]),
    ),
  ),
}

export type ServeOptions = OptionsOf<typeof SERVE_FLAGS>

function parseJoinName(text: string): JoinName | null {
  const [, name = text, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(text) ?? []
  const host = parseHost(name)
  const parsed = port === undefined ? null : basePort.safeParse(port).data
  return host === null || parsed === undefined ? null : { host, basePort: parsed }
}
