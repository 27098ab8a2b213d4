// Flags of `start` and `reset`.

import { path } from '../../server/process/flag-values.ts'
import { flag } from '../../server/process/flags.ts'

export const LOCAL_CLUSTER_FLAGS = {
  data: flag('<dir>', 'directory of the local cluster (default: data)', path.optional()),
}
