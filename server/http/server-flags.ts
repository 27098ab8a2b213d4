// The flags that nodes, the archive and the dashboard have in common.

import { hostPort, identifier, listKind, path } from '../process/flag-values.ts'
import { flag, repeated } from '../process/flags.ts'
import { TLS_FLAGS } from '../tls/tls-flags.ts'

const origins = listKind('a list of origins such as https://app.example.org, or *', item =>
  item === '*' || (URL.canParse(item) && new URL(item).origin === item) ? item : null,
)

/** The flags of every program that serves HTTP. */
export const SERVER_FLAGS = {
  listen: flag('<host:port>', 'address to listen on', hostPort),
  data: flag('<dir>', 'data directory, created if missing (mode 0700)', path),
  tokensFile: flag('<path>', 'client tokens: a JSON array of {name, role, hash}', path),
  ...TLS_FLAGS,
}

/** The flags of nodes and the archive. */
export const API_SERVER_FLAGS = {
  // The entry points expand `--local` before flags are parsed. It is listed here for --help.
  local: repeated('refused', {
    ...flag(
      '<name>',
      'run as part of the local cluster: sm1 … sm3, kv1a … kv3c, archive, front',
      identifier.optional(),
    ),
    hasVariable: false,
  }),
  ...SERVER_FLAGS,
  corsOrigin: flag(
    '<list>',
    'origins that browsers may call from, such as https://app.example.org; * for any',
    origins.optional(),
  ),
  name: flag('<name>', 'name in log lines', identifier.optional()),
}
