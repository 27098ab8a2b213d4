// Flags of `start` and `reset`.

import { path } from '../../server/process/flag-values.ts'
import { flag, toggle } from '../../server/process/flags.ts'

export const LOCAL_CLUSTER_FLAGS = {
  data: flag('<dir>', 'directory of the local cluster (default: data)', path.optional()),
}

export const START_FLAGS = {
  ...LOCAL_CLUSTER_FLAGS,
  logs: toggle('print the full logs of all processes; implied by --log-level and --log-format'),
}
