// The catalog of keyspaces, over a command's connections.

import { Catalog } from '../../../server/client/keyspaces/catalog.ts'
import { REAL_ENVIRONMENT as environment } from '../../../server/client/keyspaces/environment.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import type { Session } from '../session.ts'

export function catalogOf({ clerk, shardmasters, timeoutMs }: Session): Catalog {
  return new Catalog({ link: linkOf(clerk), shardmasters, environment, timeoutMs })
}
