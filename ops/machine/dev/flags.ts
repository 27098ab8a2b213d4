// Flags of `shardglass dev`. None has a variable: SHARDGLASS_TOKEN, for example, may hold the token
// of a real cluster, which must not be printed.

import { hostPort, integer, valueKind } from '../../../server/process/flag-values.ts'
import { type Flag, flag, toggle } from '../../../server/process/flags.ts'

const token = valueKind('up to 512 letters, digits and -._~', text =>
  /^[\w.~-]{1,512}$/.test(text) ? text : null,
)

export const DEV_FLAGS = {
  port: withoutVariable(
    flag('<port>', 'port of the printed URL (default: a free one)', integer(0, 65_535).optional()),
  ),
  listen: withoutVariable(
    flag(
      '<host:port>',
      'serve the whole API here, such as 0.0.0.0:4200 in a container',
      hostPort.optional(),
    ),
  ),
  etcdPort: withoutVariable(
    flag(
      '<port>',
      "also serve etcd's protocol on this port of loopback, without credentials; 0 for a free one",
      integer(0, 65_535).optional(),
    ),
  ),
  token: withoutVariable(flag('<token>', 'admin token (default: a random one)', token.optional())),
  groups: withoutVariable(flag('<n>', 'groups, 1 to 9 (default: 2)', integer(1, 9).optional())),
  replicas: withoutVariable(
    flag('<n>', 'replicas per group, 1 to 5 (default: 1)', integer(1, 5).optional()),
  ),
  json: withoutVariable(toggle('when ready, print one line of JSON instead of shell variables')),
  untilStdinCloses: withoutVariable(
    toggle('exit when standard input closes, and so with the program that holds its other end'),
  ),
}

function withoutVariable<Value>(one: Flag<Value>): Flag<Value> {
  return { ...one, hasVariable: false }
}
