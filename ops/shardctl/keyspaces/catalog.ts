// The catalog and the clients of keyspaces, over a command's connections.

import type { NamedKeyspace } from '../../../server/base/tokens.ts'
import { Catalog } from '../../../server/client/keyspaces/catalog.ts'
import { REAL_ENVIRONMENT as environment } from '../../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import type { Session } from '../session.ts'

export function catalogOf({ clerk, shardmasters, timeoutMs }: Session): Catalog {
  return new Catalog({ link: linkOf(clerk), shardmasters, environment, timeoutMs })
}

export function clientOf({ clerk }: Session, { id, name }: NamedKeyspace): KeyspaceClient {
  return new KeyspaceClient({ id, name, caller: null, link: linkOf(clerk), environment })
}
