// Flags of `start` and `reset`.

import { integer, path } from '../../../server/process/flag-values.ts'
import { flag, toggle } from '../../../server/process/flags.ts'

export const LOCAL_CLUSTER_FLAGS = {
  data: flag('<dir>', 'directory of the local cluster (default: data)', path.optional()),
}

export const START_FLAGS = {
  ...LOCAL_CLUSTER_FLAGS,
  // SHARDGLASS_BASE_PORT belongs to `shardglass serve`.
  machines: {
    ...flag(
      '<n>',
      'run this many machines under agents, with TLS, to watch them heal',
      integer(3, 9).optional(),
    ),
    hasVariable: false,
  },
  basePort: {
    ...flag(
      '<port>',
      'with --machines: the first port; machine N has 1000 × (N − 1) more (default: 14100)',
      integer(1024, 57_000).optional(),
    ),
    hasVariable: false,
  },
  logs: toggle('print the full logs of all processes; implied by --log-level and --log-format'),
}
